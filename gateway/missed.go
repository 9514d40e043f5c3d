package gateway

import (
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/sortedmap"
)

// This file handles "missed" services: announced services that have crashed or are starting again. Their requests must not fall
// through to a broader route, even after the service's route has expired. For example, a service announced /shop/api/{**rest}, and
// another route serves /{**rest}. While the service is missed, that route doesn't get the requests for /shop/api/cart.

// missedServices has the missed services of a table. rules matches requests to them, and byID finds them by their id.
type missedServices struct {
	rules *routing.Trie
	byID  sortedmap.Map[*missedService]
}

// missedService is one missed service, with the rule that matches the requests of its former route.
type missedService struct {
	service *plan.Service
	rule    *routing.Rule
	// route stands in for the service's former route. It has only the fields that Table.filesInstead reads.
	route route
}

// findMissedServices sets the new table's missed services: those of the previous table, updated for the services that have changed.
func (c *compiler) findMissedServices() {
	var before missedServices
	if !c.rebuildAll && c.previous.missed != nil {
		before = *c.previous.missed
	}
	rules, byID := before.rules.Edit(), before.byID.Edit()
	updateService := func(key string, now *plan.Result) {
		id := plan.IDOf(key)
		if old := byID.Get(id); old != nil {
			rules.Remove(old.rule)
			byID.Del(id)
		}
		if f := now.GetService(); f.Missed() != nil {
			s := newMissedService(f, c.plan.Results.Get(plan.RoutePrefix+id))
			rules.Insert(s.rule)
			byID.Set(id, s)
		}
	}
	c.each(plan.InstancePrefix, updateService)
	for _, change := range c.plan.Changes { // the settings of a missed service may have changed
		if id, isRoute := strings.CutPrefix(change.Key, plan.RoutePrefix); isRoute && byID.Get(id) != nil {
			updateService(change.Key, c.plan.Results.Get(plan.InstancePrefix+id))
		}
	}
	if byID.Len() > 0 {
		c.missed = &missedServices{rules.Done(), byID.Now()}
	}
}

// newMissedService returns the entry for f. own is the result for the route with its id, or nil.
func newMissedService(f *plan.Service, own *plan.Result) *missedService {
	s := &missedService{service: f}
	s.rule = routing.NewRule(f.ID, own.Adjusted(f.Missed()), s)
	s.rule.Announced = true
	s.route = route{id: f.ID, planned: &plan.Route{Layer: plan.LayerAnnounced}, routeState: new(routeState)}
	s.route.formerEndpoints = f.FormerEndpoints()
	if s.route.formerEndpoints != nil {
		s.route.endpointPath = action.NewTarget(own.Adjusted(f.Missed()))
	}
	return s
}

// missedBy returns the stand-in route of the missed service to which a request belongs, or nil if the request may go to the rule that
// it has matched, taken. It returns nil if taken is nil, or is at least as specific as the service's rule. A service is also ignored
// if a route with its id exists, or if ReleaseServices has released it. Whatever the result, missedBy records that a missed service
// has had a request, if the request is for one.
func (t *Table) missedBy(q *routing.Request, taken *routing.Rule) *route {
	first := t.missed.rules.Match(q).Rule
	if first == nil || (taken != nil && !first.Outranks(taken, q.Host)) {
		if taken != nil {
			t.missed.byID.Get(routeOf(taken).clusterID()).noteRequest()
		}
		return nil
	}
	first.Value.(*missedService).noteRequest()
	for _, c := range t.missed.rules.Candidates(q) {
		s := c.Rule.Value.(*missedService)
		own := t.plan.Results.Get(plan.RoutePrefix + s.service.ID)
		isReplaced := own != nil && !own.Waits()
		if taken != nil && s.rule.Outranks(taken, q.Host) && !isReplaced && !s.service.IsReleased() {
			return &s.route
		}
	}
	return nil
}

// noteRequest records that a request for the service has just arrived. s may be nil.
func (s *missedService) noteRequest() {
	if s != nil {
		s.service.NoteRequest(time.Now())
	}
}

// MissedRequests returns how long ago clients have last asked for each missed service, by its id.
func (t *Table) MissedRequests() map[string]time.Duration {
	ago := map[string]time.Duration{}
	if t.missed != nil {
		for id, s := range t.missed.byID.Under("") {
			if at := s.service.LastRequest(); !at.IsZero() {
				ago[id] = time.Since(at)
			}
		}
	}
	return ago
}

// NoteMissedRequests counts the result of another node's MissedRequests as requests at this node.
func (t *Table) NoteMissedRequests(ago map[string]time.Duration) {
	if t.missed == nil {
		return
	}
	for id, d := range ago {
		if s := t.missed.byID.Get(id); s != nil {
			s.service.NoteRequest(time.Now().Add(-max(0, d)))
		}
	}
}

// explainMissed returns a text for operators that says why no broader route gets the requests of a missed service. The text names the
// service, so it is not for clients.
func (t *Table) explainMissed(id string) string {
	s, _ := t.Service(id)
	return fmt.Sprintf("No broader route gets the requests of the service %s: %s. If it is gone on purpose, run agent problems dismiss route:%[1]s", id, s.Why)
}

// ReleaseServices lets broader routes have the requests of each missed service for which goneOnPurpose returns true. goneOnPurpose
// gets the service's id and the time since which it is inactive.
func (g *Gateway) ReleaseServices(goneOnPurpose func(id string, since time.Time) bool) {
	t := g.Table()
	if t == nil || t.missed == nil {
		return
	}
	anyReleased := false
	for id, s := range t.missed.byID.Under("") {
		if !s.service.IsReleased() && goneOnPurpose(id, s.service.InactiveSince()) {
			s.service.Release()
			anyReleased = true
		}
	}
	if anyReleased { // the leader updates the stored records with each table
		g.mu.Lock()
		defer g.mu.Unlock()
		_ = g.renew() // otherwise the next table does that
	}
}
