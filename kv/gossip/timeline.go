package gossip

import (
	"sort"
	"sync"
	"time"

	"grapevine/kv"
)

const (
	// maxSightings is the length at which a timeline is thinned out. That leaves fewer than 500 after a year.
	maxSightings = 1024
	// timelinePrecision limits the error from thinning: a revision may seem older by 1/timelinePrecision of its age.
	timelinePrecision = 16
	// contradictedAfter is how long the leader may lack a revision before that revision is taken to be from another history.
	// It is much longer than a head takes to arrive from the leader.
	contradictedAfter = 5 * time.Second
)

// timeline records when this node first learned of each revision of the operators' stream, so that Behind can tell for how long a
// node has been behind. It uses this node's monotonic clock. The time in a commit wouldn't do: it is from its author's clock, and is
// unknown for commits that the node lacks.
type timeline struct {
	mu        sync.Mutex // guards sightings
	sightings []sighting // sorted by revision and by time
}

// sighting says that the revisions after the previous sighting, up to and including rev, became known at the time at.
type sighting struct {
	rev kv.Rev
	at  time.Time
}

// isNew reports whether rev is later than all known revisions.
func (t *timeline) isNew(rev kv.Rev) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sightings) == 0 || rev.Compare(t.sightings[len(t.sightings)-1].rev) > 0
}

// note records that rev has become known now, unless it was known already. At maxSightings, it merges sightings that are close in
// time compared with their age.
func (t *timeline) note(rev kv.Rev) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.sightings); n > 0 && rev.Compare(t.sightings[n-1].rev) <= 0 {
		return
	}
	t.sightings = append(t.sightings, sighting{rev, time.Now()})
	if len(t.sightings) < maxSightings {
		return
	}
	kept := t.sightings[:1]
	for _, s := range t.sightings[1:] {
		if last := &kept[len(kept)-1]; s.at.Sub(last.at) <= time.Since(s.at)/timelinePrecision {
			last.rev = s.rev
		} else {
			kept = append(kept, s)
		}
	}
	t.sightings = kept
}

// forgetAfter removes the revisions after rev.
func (t *timeline) forgetAfter(rev kv.Rev) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.indexAfter(rev)
	if i < len(t.sightings) && (i == 0 || t.sightings[i-1].rev != rev) {
		t.sightings[i].rev = rev // this sighting stands for rev too
		i++
	}
	t.sightings = t.sightings[:i]
}

// indexAfter returns the position of the first sighting after rev. The caller holds mu.
func (t *timeline) indexAfter(rev kv.Rev) int {
	return sort.Search(len(t.sightings), func(i int) bool { return t.sightings[i].rev.Compare(rev) > 0 })
}

// since returns when a revision after rev became known, or the zero time if there is none.
func (t *timeline) since(rev kv.Rev) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.indexAfter(rev); i < len(t.sightings) {
		return t.sightings[i].at
	}
	return time.Time{}
}

// sight records the revision of another node's head, if it is new and has a valid signature. The leader has all revisions
// of its cluster, so it records only its own.
func (p *Peer) sight(s Stream, theirs kv.Head) {
	if s.ID() == OperatorStream && p.timeline.isNew(theirs.Rev) && p.o.Leader() != p.o.Meta.ID && s.Verify(theirs) == nil {
		p.timeline.note(theirs.Rev)
	}
}

// Behind returns for how long this node has known of a revision of OperatorStream after rev, or 0 if it knows none. It
// knows its own revisions, and those that it has seen with a valid signature.
func (p *Peer) Behind(rev kv.Rev) time.Duration {
	if since := p.timeline.since(rev); !since.IsZero() {
		return max(time.Since(since), 1)
	}
	return 0
}
