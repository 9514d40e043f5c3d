package consensus

import (
	"testing"

	"grapevine/kv"
)

func TestIsOutdated(t *testing.T) {
	entry := encodeEntry(kv.Commit{ID: "request", Rev: kv.Rev{Epoch: 1, Rev: 5}})
	for rev, want := range map[uint64]bool{4: false, 5: true, 6: true} {
		if got := isOutdated(entry, kv.Head{Rev: kv.Rev{Epoch: 1, Rev: rev}}); got != want {
			t.Errorf("with the store at revision %d: got %v, want %v", rev, got, want)
		}
	}
	for _, unreadable := range [][]byte{nil, entry[:20], append([]byte{99}, entry[1:]...), append([]byte{kindCommit, 99}, entry[2:]...)} {
		if isOutdated(unreadable, kv.Head{Rev: kv.Rev{Epoch: 1, Rev: 6}}) {
			t.Errorf("%x is skipped, but must stop the machine", unreadable)
		}
	}
}
