package consensus

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/progress"
)

// transport returns a node's transport without raft.
func (g *rig) transport(node string) *transport {
	o := g.options(node)
	tr := newTransport(newStreams(o.Listener, o.Address, o.Dial, func() string { return node }), new(diskwatch.Watchdog), nil, o.Logger)
	g.Cleanup(tr.end)
	return tr
}

// respondAfter responds to the next call. The network takes another 2 ms.
func respondAfter(tr *transport, d time.Duration, response any) {
	call := <-tr.NetworkTransport.Consumer()
	drain(call)
	time.Sleep(d)
	call.Respond(response, nil)
}

func TestSlowLinks(t *testing.T) {
	withRig(t, "a silence of under four heartbeats is excused for 30 s", func(t *testing.T, _ *rig) {
		excuses := func(slow, last time.Duration) bool {
			return contact{slow: time.Now().Add(-slow), last: time.Now().Add(-last)}.excusesSilence(time.Second)
		}
		got := []bool{excuses(30*time.Second-1, 4*time.Second-1), excuses(30*time.Second, 0), excuses(0, 4*time.Second)}
		same(t, "excused", got, []bool{true, false, false})
	})
	withRig(t, "a follower takes a gap within one term for a slow link", func(t *testing.T, _ *rig) {
		for _, row := range []struct {
			gap  time.Duration
			term uint64
			slow bool
		}{{400 * time.Millisecond, 1, false}, {401 * time.Millisecond, 1, true}, {4*time.Second - 1, 1, true}, {4 * time.Second, 1, false}, {time.Second, 2, false}} {
			l := new(leaderLink)
			l.accepted(&raft.AppendEntriesRequest{Term: 1}, time.Second)
			elapse(row.gap)
			l.accepted(&raft.AppendEntriesRequest{Term: row.term}, time.Second)
			same(t, fmt.Sprint(row), l.contact.excusesSilence(time.Second), row.slow)
		}
	})
	withRig(t, "a follower repeats the last heartbeat", func(t *testing.T, g *rig) {
		tr := g.transport("b")
		i := &instance{calls: make(chan raft.RPC, 100), ending: make(chan struct{}), ended: make(chan struct{})}
		close(i.ended)
		defer close(i.ending)
		go tr.forward(i)
		tr.leader.receiving()
		elapse(5 * time.Second)
		same(t, "calls without a leader", len(i.calls), 0)
		tr.leader.accepted(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 9}, time.Second)
		elapse(10 * time.Second)
		same(t, "calls in under four seconds", len(i.calls), 7)
		same[any](t, "call", (<-i.calls).Command, &raft.AppendEntriesRequest{Term: 3})
	})
	withRig(t, "a leader responds to its own late heartbeats", func(t *testing.T, g *rig) {
		a, b := g.transport("a"), g.transport("b")
		beat := func() (response raft.AppendEntriesResponse) {
			must(t, a.AppendEntries("b", "10.0.0.2:1", &raft.AppendEntriesRequest{Term: 3}, &response))
			return response
		}
		actual := raft.AppendEntriesResponse{Term: 3, LastLog: 7, Success: true}
		for _, delay := range []time.Duration{0, 98 * time.Millisecond, time.Second} {
			go respondAfter(b, delay, &actual)
			same(t, "on a fast link", beat(), actual)
		}
		go respondAfter(b, time.Second, &raft.AppendEntriesResponse{Term: 4})
		same(t, "on a slow link", beat(), raft.AppendEntriesResponse{Term: 3, Success: true})
		same(t, "again", beat(), raft.AppendEntriesResponse{Term: 3, Success: true})
		elapse(time.Second)
		same(t, "sent and confirmed calls", []uint64{a.sent.Load(), a.peers.get("b").confirmedCall}, []uint64{4, 3})
	})
	withRig(t, "a large call is a sign of life, and a former leader aborts it", func(t *testing.T, g *rig) {
		a, b := g.transport("a"), g.transport("b")
		send := func(size int) error {
			request := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, size)}}}
			return a.AppendEntries("b", "10.0.0.2:1", request, &raft.AppendEntriesResponse{})
		}
		slow := func() []bool {
			b.leader.mu.Lock()
			defer b.leader.mu.Unlock()
			return []bool{a.peers.get("b").contact.excusesSilence(time.Second), b.leader.contact.excusesSilence(time.Second)}
		}
		for _, size := range []int{progress.Step * 3 / 4, progress.Step * 3 / 4, 3 * progress.Step} {
			go respondAfter(b, 0, &raft.AppendEntriesResponse{})
			must(t, send(size))
			same(t, "slow", slow(), []bool{size > progress.Step, size > progress.Step})
		}
		for _, size := range []int{1, 3 * progress.Step} {
			go respondAfter(b, time.Second, &raft.AppendEntriesResponse{})
			time.AfterFunc(time.Second/2, a.streams.abortTransfers)
			same(t, "aborted", send(size) != nil, size > 1)
		}
		elapse(time.Second)
	})
}

func TestSilenceIgnoresHeartbeats(t *testing.T) {
	withRig(t, "follower", func(t *testing.T, g *rig) {
		r := g.open("b")
		silence := func(what string, replication, entries time.Duration) {
			t.Helper()
			got, gotEntries := r.Silence()
			same(t, what, []time.Duration{got, gotEntries}, []time.Duration{replication, entries})
		}
		forever := time.Since(time.Time{})
		silence("after a start", forever, forever)
		r.transport.leader.receiving()
		for n, call := range []*raft.AppendEntriesRequest{{PrevLogEntry: 1}, {LeaderCommitIndex: 1}} {
			elapse(time.Second)
			r.transport.leader.accepted(call, time.Hour)
			silence("a call without entries", 0, time.Duration(n+1)*time.Second)
		}
		r.transport.leader.accepted(&raft.AppendEntriesRequest{Entries: []*raft.Log{{}}}, time.Hour)
		elapse(time.Second)
		r.transport.leader.accepted(&raft.AppendEntriesRequest{}, time.Hour)
		silence("entries, then a heartbeat", time.Second, time.Second)
		r.transport.leader.receiving()
		silence("a large call", 0, 0)
		r = g.leader()
		elapse(time.Second)
		silence("the leader", 0, 0)
	})
}

func TestTransportCalls(t *testing.T) {
	withRig(t, "the outcome of a snapshot is recorded", func(t *testing.T, g *rig) {
		a, b := g.transport("a"), g.transport("b")
		for _, success := range []bool{false, true} {
			go respondAfter(b, 0, &raft.InstallSnapshotResponse{Success: success})
			must(t, a.InstallSnapshot("b", "10.0.0.2:1", &raft.InstallSnapshotRequest{}, &raft.InstallSnapshotResponse{}, strings.NewReader("")))
			same(t, "sent and heard", []bool{a.peers.get("b").unsent == nil, a.peers.get("b").heard.Equal(time.Now())}, []bool{success, true})
		}
		err := a.InstallSnapshot("c", "10.0.0.2:1", &raft.InstallSnapshotRequest{}, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
		same(t, "another server's connection is closed", err != nil, true)
		same(t, "unsent and heard", []any{a.peers.get("c").unsent, a.peers.get("c").heard.IsZero()}, []any{err, true})
		for _, row := range []struct{ entries, accepted bool }{{false, true}, {true, false}, {true, true}} {
			a.peers.snapshotSent("b", errInjected)
			request := &raft.AppendEntriesRequest{PrevLogEntry: 1}
			if row.entries {
				request.Entries = []*raft.Log{{}}
			}
			go respondAfter(b, 0, &raft.AppendEntriesResponse{Success: row.accepted})
			must(t, a.AppendEntries("b", "10.0.0.2:1", request, &raft.AppendEntriesResponse{}))
			same(t, "needs no snapshot", a.peers.get("b").unsent == nil, row.entries && row.accepted)
		}
	})
	withRig(t, "nothing is sent after the disk has hung for 3 s", func(t *testing.T, g *rig) {
		a := g.transport("a")
		defer a.watch.Enter()()
		elapse(3 * time.Second)
		same(t, "hangs", a.watch.Hangs(), false)
		elapse(1)
		wantIs(t, "entries", a.AppendEntries("b", "10.0.0.2:1", &raft.AppendEntriesRequest{}, nil), errHangs)
		wantIs(t, "snapshot", a.InstallSnapshot("b", "10.0.0.2:1", nil, nil, nil), errHangs)
	})
	withRig(t, "a request for votes ends connections to a former address", func(t *testing.T, g *rig) {
		a := g.transport("a")
		g.transport("b")
		a.resolve = func(server string) (string, bool) { return "10.0.0.3:1", server == "b" }
		same(t, "addresses", []raft.ServerAddress{a.to("b", "old"), a.to("c", "old")}, []raft.ServerAddress{"b@10.0.0.3:1", "c@old"})
		for _, row := range []struct {
			server string
			votes  bool
		}{{"b", false}, {"c", true}, {"b", true}} {
			conn, err := a.streams.Dial(addressOf(raft.ServerID(row.server), "10.0.0.2:1"), time.Second)
			must(t, err)
			header := raft.RPCHeader{ID: []byte(row.server)}
			a.follow(&raft.AppendEntriesRequest{RPCHeader: header})
			if row.votes {
				a.follow(&raft.RequestPreVoteRequest{RPCHeader: header})
			}
			n, err := conn.Write([]byte{0})
			closed := row.votes && row.server == "b"
			same(t, fmt.Sprint(row), []bool{err != nil, n == 1}, []bool{closed, !closed})
			conn.Close()
		}
		same(t, "tracked connections and dials", len(a.streams.open)+len(a.streams.dials), 0)
	})
	withRig(t, "a dial needs a server id of at most 255 bytes", func(t *testing.T, g *rig) {
		a := g.transport("a")
		g.transport("b")
		dial := func(to string) error { return errOf(a.streams.Dial(raft.ServerAddress(to), time.Second)) }
		must(t, dial(strings.Repeat("x", 255)+"@10.0.0.2:1"))
		wantText(t, dial(strings.Repeat("x", 256)+"@10.0.0.2:1"), "is not a server id")
		wantText(t, dial("10.0.0.2:1"), "is not a server id")
		a.cut()
		wantIs(t, "after cut", dial("b@10.0.0.2:1"), net.ErrClosed)
		ours, theirs := net.Pipe()
		wantIs(t, "a late connection", errOf(a.streams.track(&stream{Conn: ours})), net.ErrClosed)
		wantIs(t, "its other end", errOf(theirs.Read([]byte{0})), io.EOF)
		a.resume()
		must(t, dial("b@10.0.0.2:1"))
	})
	withRig(t, "only a read that stalls for 10 s is stopped", func(t *testing.T, _ *rig) {
		from, to := io.Pipe()
		r := newTimeoutReader(from, func() { from.Close() })
		elapse(2 * time.Hour)
		go to.Write([]byte{1})
		must(t, errOf(r.Read([]byte{0})))
		elapse(time.Minute)
		began := time.Now()
		wantIs(t, "read", errOf(r.Read([]byte{0})), io.ErrClosedPipe)
		same(t, "time", time.Since(began), 10*time.Second)
	})
}
