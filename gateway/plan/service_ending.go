package plan

import (
	"bytes"
	"slices"
	"time"
)

// This file decides between what a node has seen of a service and its stored record. A node that was away sees only that the
// instances are gone, or misses them altogether, so the nodes agree only if the record decides:
//
//  1. Instances count first.
//  2. Without any, the stop or crash that the node has seen counts until a newer record arrives.
//  3. From then on, the node follows the record.

// outliveFor is how long instances must run before the record of their service's end may go. Other nodes need time to learn of
// new instances, and a node that was away to learn that its instances are gone.
const outliveFor = 10 * time.Second

// ending relates what a node has seen of a service to the stored record. Its numbers are Unix times of the cluster, in milliseconds.
type ending struct {
	Source    endingSource `json:"source,omitempty"`
	Announced int64        `json:"announced,omitempty"` // when the node last saw an instance appear or change
	Ended     int64        `json:"ended,omitempty"`     // when the last instance left; 0 while there is one, or without a Source
	Known     string       `json:"known,omitempty"`     // the revision of the record that is no newer than what the node has seen

	outlives time.Time // from then on, the instances refute the record; zero unless they are about to
}

// endingSource says where a node has the state of a service from.
type endingSource string

const (
	fromSight  endingSource = "seen"
	fromRecord endingSource = "record"
)

// isNewer reports whether r describes a later end than the node has seen. The revision alone would not do, because a write can take
// effect long after a lost quorum. Nor would the time, because clocks can be wrong.
func (e ending) isNewer(r *serviceRecord) bool {
	return r.Ended != 0 && r.Ended >= e.Announced && r.rev != e.Known
}

// hasInstances reports whether the service has any announcement.
func (f *Service) hasInstances() bool { return len(f.Members)+len(f.placeholders) > 0 }

// noteAnnouncement remembers the service of an instance that is new or has changed. Its previous value may be nil. An instance that
// this node has only read from its disk, or whose node it can't reach, may have ended long ago.
func (p *planner) noteAnnouncement(before, now *Instance) {
	if now != nil && p.before != nil && !now.Ownership.Orphaned && (before == nil || before.sum != now.sum) {
		p.renewed[IDOf(ServiceKey(now.Key))] = true
	}
}

// weighRecord returns the state of f, given the state that follows from this node's history. It sets f.ending, and the
// definition if that comes from the record. before is the service in the previous plan.
func (p *planner) weighRecord(f, before *Service, seen ServiceState) ServiceState {
	e, stored := &f.ending, f.stored
	*e = before.ending
	if f.hasInstances() {
		p.noteInstances(f, before)
		return seen
	}
	e.outlives = time.Time{}
	switch {
	case e.isNewer(stored), e.Source == fromRecord && stored.Ended != 0:
		*e = ending{Source: fromRecord, Ended: stored.Ended, Known: stored.rev}
		f.elected = stored.definition
		if stored.Down {
			return ServiceDown
		}
		return ServiceStopped
	case e.Source == fromRecord && stored.value == nil: // the leader has forgotten the service
		*e = ending{}
		return ServiceStopped
	case stored.Down && stored.Ended == 0 && stored.rev != e.Known: // the stored records of 30d60375 have no time
		e.Known, f.elected, seen = stored.rev, stored.definition, ServiceDown
	}
	if e.Source != "" || seen == ServiceDown {
		e.Source = fromSight
		if e.Ended == 0 {
			e.Ended = max(p.clusterMillis(), e.Announced)
		}
	}
	return seen
}

// noteInstances updates the ending of a service that has instances.
func (p *planner) noteInstances(f, before *Service) {
	e, stored := &f.ending, f.stored
	e.Source, e.Ended = fromSight, 0
	if p.renewed[f.ID] {
		e.Announced, e.Known = p.clusterMillis(), stored.rev
	} else if e.Announced == 0 && len(f.Members) > 0 && f.Members[0].Spec != nil {
		e.Announced = min(max(0, f.Members[0].Spec.StartedAt.UnixMilli()), p.clusterMillis())
	}
	if stored.Ended == 0 {
		e.Known = stored.rev
	}
	isReachable := func(m Member) bool { return !m.Ownership.Orphaned }
	switch {
	case !f.recordWaits(), len(f.Members) > 0 && !slices.ContainsFunc(f.Members, isReachable):
		e.outlives = time.Time{}
	case e.outlives.IsZero() || !bytes.Equal(stored.value, before.stored.value):
		e.outlives = p.now.Add(outliveFor)
	}
}

// recordWaits reports whether the record of a service with instances must stay until they have outlived it.
func (f *Service) recordWaits() bool {
	return f.hasInstances() && f.stored.Ended != 0 && (f.stored.Down || f.ending.isNewer(f.stored))
}

func (p *planner) clusterMillis() int64 {
	if p.Now == nil {
		return p.now.UnixMilli()
	}
	return p.Now().UnixMilli()
}

// HasSeenEnd reports whether this node knows of a stop, crash or dismissal of a service that the stored record may lack.
func (p *Plan) HasSeenEnd(id string) bool {
	f := p.serviceOf(id)
	return f != nil && !f.hasInstances() && (f.ending.Source == fromSight || f.IsReleased())
}
