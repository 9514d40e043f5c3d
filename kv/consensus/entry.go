package consensus

import (
	"errors"

	"grapevine/kv"
)

// The data of a log entry is one byte for its kind, then its content. A later format gets the next number.
const kindCommit = 1 // a commit encoded by kv.AppendCommit, with index 0

func encodeEntry(c kv.Commit) []byte { return kv.AppendCommit([]byte{kindCommit}, c) }

// decodeEntry reverses encodeEntry. A node that can't read an entry must not continue with the next one, because
// other nodes may have applied it.
func decodeEntry(data []byte) (kv.Commit, error) {
	if len(data) == 0 {
		return kv.Commit{}, errors.New("it is empty")
	}
	if data[0] > kindCommit {
		return kv.Commit{}, &kv.NewerError{What: "it", Format: int(data[0]), Known: kindCommit}
	}
	if data[0] != kindCommit {
		return kv.Commit{}, errors.New("it has no valid kind")
	}
	return kv.DecodeCommit(data[1:])
}

// isOutdated reports whether an entry has a commit whose revision the store has reached. Such an entry is skipped, so
// it need not be decoded. After a restart, raft applies all entries since its last snapshot again.
func isOutdated(data []byte, head kv.Head) bool {
	if len(data) == 0 || data[0] != kindCommit {
		return false
	}
	rev, ok := kv.CommitRev(data[1:])
	return ok && rev.Compare(head.Rev) <= 0
}
