package plan

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/gateway/spec"
)

// A service outlives its instances. This file is the only place that decides its state, and how long its route and its cluster
// stay. See docs/design/services.md#the-state-of-a-service.

// ServiceState is the state of an announced service.
type ServiceState string

// The states of a service.
const (
	ServiceServing     ServiceState = "serving"
	ServiceMaintenance ServiceState = "maintenance"
	ServiceStopped     ServiceState = "stopped" // its last instance has drained
	ServiceDown        ServiceState = "down"    // it has crashed, or is unusable
	ServiceHidden      ServiceState = "hidden"  // another definition gets its requests
)

// DefaultLinger is how long a route responds with 503 after its last instance is gone, unless
// gateway/config/announce says otherwise.
const DefaultLinger = 30 * time.Second

// A service that is down is forgotten after downUnasked without a request, after downAtMost, or if maxAbsent services wait for
// such a time already.
const (
	downUnasked = time.Hour
	downAtMost  = 24 * time.Hour
	maxAbsent   = 1000
)

// life is the part of a fleet that outlives its instances.
type life struct {
	// state is what the announcements show. It is never ServiceMaintenance: see Fleet.State.
	state ServiceState
	since time.Time     // when this node saw state begin
	asked *atomic.Int64 // Unix time of the last request, in seconds; nil while it serves
	// elected is the current definition, or else the last one. It is nil if there has been none.
	elected *definition
	// maintained means that its own maintenance keeps its requests from other routes.
	maintained bool
	// paused means that a maintenance keeps its route without instances. Its times begin afterwards.
	paused bool
	// keepsCluster means that it has no instances, but a configured key refers to its cluster.
	keepsCluster bool
}

// Observation is what a node's live table knows about a service. The texts are reasons, or "".
type Observation struct {
	Maintenance      bool
	Hidden, Unusable string
}

// State returns the state of the service, and the reason unless it serves.
func (f *Fleet) State(o Observation) (state ServiceState, why string) {
	switch {
	case o.Hidden != "" && (f.isActive() || f.maintained):
		return ServiceHidden, o.Hidden
	case o.Maintenance && f.hasCluster():
		return ServiceMaintenance, "a maintenance is switched on"
	case f.isActive() && o.Unusable != "":
		return ServiceDown, o.Unusable
	case f.isActive():
		return ServiceServing, ""
	case f.state == ServiceStopped:
		return ServiceStopped, "its last instance has drained"
	}
	return f.state, f.whyAbsent()
}

// InactiveSince returns since when the service has had no instance that is meant to get requests, or the zero time.
func (f *Fleet) InactiveSince() time.Time {
	if f.isActive() {
		return time.Time{}
	}
	return f.since
}

// isActive reports whether an elected instance is not draining. f may be nil, also for the next four methods.
func (f *Fleet) isActive() bool { return f != nil && f.state == ServiceServing }

// yields reports whether another route may take the requests of the service, unless that route is more open.
func (f *Fleet) yields() bool { return f != nil && !f.isActive() && !f.maintained }

func (f *Fleet) hasDestinations() bool { return f != nil && len(f.destinations) > 0 }

func (f *Fleet) hasCluster() bool { return f != nil && (f.route != nil || f.keepsCluster) }

// Lingers reports whether the fleet's route is kept although its last instance is gone.
func (f *Fleet) Lingers() bool { return f != nil && f.route != nil && !f.hasDestinations() }

// Missed returns the last route of a service that has crashed, or nil. Its requests must be reported to NoteRequest.
func (f *Fleet) Missed() *spec.Route {
	if f == nil || f.state != ServiceDown || f.elected == nil {
		return nil
	}
	return f.elected.route
}

// NoteRequest records that a client has asked for a Missed service.
func (f *Fleet) NoteRequest(at time.Time) {
	if now := at.Unix(); now > f.asked.Load() {
		f.asked.Store(now)
	}
}

func (f *Fleet) whyAbsent() string {
	for _, m := range f.Members {
		if m.Why != "" {
			return "its instance " + m.ID + " gets no requests: " + m.Why
		}
	}
	return "its last instance is gone"
}

// decideState completes a fleet after its election. It returns when that must be repeated, or the zero time, and whether the
// service is still known.
func (p *planner) decideState(f *Fleet) (due time.Time, known bool) {
	before := p.before.fleetOf(f.ID)
	stored := p.recordOf(f.ID)
	f.state = p.announcedState(f, before, stored)
	if f.isActive() {
		return due, true
	}
	f.since, f.asked = p.now, new(atomic.Int64)
	if before != nil && before.state == f.state {
		f.since, f.asked = before.since, before.asked
	}
	if f.displaced {
		return due, len(f.Members) > 0
	}
	before = cmp.Or(before, new(Fleet))
	f.elected = cmp.Or(f.elected, before.elected, stored.definition)
	end, own := p.maintenanceEnd(f.ID)
	// If a file's route has taken over, the maintenance is meant for that route.
	f.maintained = own && f.elected != nil && (stored.Maintained || !p.before.servesFromFile(f.ID))
	if f.hasDestinations() {
		return end, true
	}
	endOfAll, all := p.maintenanceEnd("")
	if f.maintained || (all && (before.route != nil || stored.Maintained)) {
		f.elected = cmp.Or(stored.definition, f.elected) // all nodes agree on the stored one
		f.keepRoute(before)
		f.paused = true
		return earliest(end, endOfAll), true
	}
	if before.paused {
		f.since = p.now
	}
	p.linger(f, before)
	f.keepsCluster = f.elected != nil && (stored.Referenced || p.before.refersTo(f.ID))
	if f.route != nil || len(f.Members) > 0 {
		return f.Until, true
	}
	due = p.forgetAt(f)
	if due.IsZero() {
		f.state = ServiceStopped
	}
	return due, f.keepsCluster || !due.IsZero()
}

// announcedState returns the state that the instances show. Without any, it depends on how the last ones have ended.
func (p *planner) announcedState(f, before *Fleet, stored serviceRecord) ServiceState {
	state := ServiceState("")
	for _, m := range f.Members {
		switch {
		case m.Draining():
		case m.Why == "":
			return ServiceServing
		case f.displaced || p.newerClaim(m.Instance) != "":
			state = cmp.Or(state, ServiceHidden)
		default:
			state = ServiceDown
		}
	}
	switch {
	case state != "":
		return state
	case before == nil && stored.Down:
		return ServiceDown
	case before == nil || before.state == ServiceHidden || slices.ContainsFunc(before.Members, p.beginsToDrain):
		return ServiceStopped
	case before.isActive():
		return ServiceDown
	}
	return before.state
}

// beginsToDrain takes a member of the previous plan.
func (p *planner) beginsToDrain(m Member) bool {
	now := p.Instance(m.Key)
	return now != nil && now.Draining() && !m.Draining()
}

// linger keeps the route for a while after the last instance or a maintenance, and then while an instance is unready.
func (p *planner) linger(f, before *Fleet) {
	until := cmp.Or(before.Until, p.now.Add(p.Settings.linger()))
	if before.route != nil && p.now.Before(until) {
		f.Until = until
		f.keepRoute(before)
	} else if len(f.unready) > 0 {
		f.elected = &definition{route: elect(preferTrusted(f.unready)).route()}
		if before.elected != nil {
			f.elected.protected = before.elected.protected
		}
		f.keepRoute(before)
	}
}

func (f *Fleet) keepRoute(before *Fleet) {
	f.route = f.elected.route
	f.formerEndpoints = before.lastEndpoints()
	f.sum = digestOf("lingering %s", spec.Encode(f.route))
}

// forgetAt returns until when a service without a route counts as down, or the zero time if it doesn't.
func (p *planner) forgetAt(f *Fleet) time.Time {
	unasked := f.since.Add(downUnasked + max(0, time.Unix(f.asked.Load(), 0).Sub(f.since)))
	at := earliest(unasked, f.since.Add(downAtMost))
	if f.Missed() == nil || !p.now.Before(at) || p.announced.due.Len() > maxAbsent {
		return time.Time{}
	}
	return at
}

// earliest ignores a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// noteDue records when a fleet must be validated again, even without a change. The zero time means never.
func (p *planner) noteDue(key string, at time.Time) {
	if at == p.announced.due.Get(key) {
		return
	}
	edit := p.announced.due.Edit()
	if at.IsZero() {
		edit.Del(key)
	} else {
		edit.Set(key, at)
	}
	p.announced.due = edit.Now()
}

// LingersUntil returns when the state of a service next changes by itself, as when its route expires, or the zero time.
func (p *Plan) LingersUntil() (first time.Time) {
	for _, at := range p.announced.due.Under("") {
		first = earliest(first, at)
	}
	return first
}

// linger returns how long a route without instances is kept.
func (s *Settings) linger() time.Duration {
	return cmp.Or(time.Duration(s.announce.Linger), DefaultLinger)
}
