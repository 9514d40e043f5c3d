package consensus

import "github.com/hashicorp/raft"

// notifyCommit notifies every other server that the entry with this index and term is committed. It does not
// wait. A server that has not responded to the previous notification is skipped: raft will notify it.
//
// Raft itself notifies followers with its next call. Without further writes, that call comes one to two CommitTimeouts of
// 50 ms later. A shorter timeout would make raft send calls all the time, even without writes.
//
// The notification is a normal raft call without entries. A follower that lacks the entry, or has another one, rejects it,
// and raft sends what is missing as usual.
func (r *Raft) notifyCommit(i *instance, index, term uint64) {
	for _, server := range i.servers() {
		if string(server.ID) == r.server() {
			continue
		}
		if _, pending := r.notifying.LoadOrStore(server.ID, true); !pending {
			r.tasks.Go(func() {
				defer r.notifying.Delete(server.ID)
				r.notifyServer(server, index, term)
			})
		}
	}
}

func (r *Raft) notifyServer(to raft.Server, index, term uint64) {
	call := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(r.server()),
			Addr:            r.transport.EncodePeer(raft.ServerID(r.server()), raft.ServerAddress(r.o.Address)),
		},
		Term: term, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
	}
	// An error doesn't matter, because raft repeats the notification.
	_ = r.transport.AppendEntries(to.ID, to.Address, call, &raft.AppendEntriesResponse{})
}
