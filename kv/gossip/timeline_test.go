package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/kv"
)

func revision(n uint64) kv.Rev { return kv.Rev{Epoch: 1, Rev: n} }

// However many revisions follow, a revision never seems newer than it is, and only a little older.
func TestTimelineKeepsTheAgeOfOldRevisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, pause = 50_000, 10 * time.Millisecond
		var line timeline
		for n := range uint64(count) {
			line.note(revision(n))
			time.Sleep(pause)
		}
		if len(line.sightings) >= maxSightings {
			t.Errorf("%d sightings", len(line.sightings))
		}
		for n := uint64(0); n < count-1; n += 97 {
			want := time.Duration(count-n-1) * pause
			if got := time.Since(line.since(revision(n))); got < want || got > want+want/4 {
				t.Fatalf("revision %d was replaced %v ago, want %v", n, got, want)
			}
		}
		if since := line.since(revision(count - 1)); !since.IsZero() {
			t.Errorf("the newest revision was replaced at %v", since)
		}
	})
}

func TestTimelineForgetsRevisions(t *testing.T) {
	for _, last := range []uint64{3, 5, 7, 9} {
		var line timeline
		line.note(revision(5))
		line.note(revision(9))
		line.forgetAfter(revision(last))
		if !line.since(revision(last)).IsZero() || line.since(revision(last-1)).IsZero() || !line.isNew(revision(last+1)) {
			t.Errorf("up to revision %d: %v", last, line.sightings)
		}
	}
}
