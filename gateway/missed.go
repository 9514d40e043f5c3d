package gateway

import (
	"fmt"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/sortedmap"
)

// missedServices are the services that have crashed or are starting again. They notice their requests, and keep them from
// broader routes, also after their own routes have expired.
type missedServices struct {
	rules *routing.Trie
	byID  sortedmap.Map[*missedService]
}

type missedService struct {
	service *plan.Service
	rule    *routing.Rule
	// route has only what Table.filesInstead needs.
	route route
}

// findMissedServices applies the changed services to the missed services of the previous table.
func (c *compiler) findMissedServices() {
	var before missedServices
	if !c.rebuildAll && c.previous.missed != nil {
		before = *c.previous.missed
	}
	rules, byID := before.rules.Edit(), before.byID.Edit()
	c.each(plan.InstancePrefix, func(key string, now *plan.Result) {
		id := plan.IDOf(key)
		if old := byID.Get(id); old != nil {
			rules.Remove(old.rule)
			byID.Del(id)
		}
		if f := now.GetService(); f.Missed() != nil {
			s := newMissedService(f)
			rules.Insert(s.rule)
			byID.Set(id, s)
		}
	})
	if byID.Len() > 0 {
		c.missed = &missedServices{rules.Done(), byID.Now()}
	}
}

func newMissedService(f *plan.Service) *missedService {
	s := &missedService{service: f}
	s.rule = routing.NewRule(f.ID, f.Missed(), s)
	s.rule.Announced = true
	s.route = route{id: f.ID, planned: &plan.Route{Layer: plan.LayerAnnounced}, routeState: new(routeState)}
	s.route.formerEndpoints = f.FormerEndpoints()
	if s.route.formerEndpoints != nil {
		s.route.endpointPath = action.NewTarget(f.Missed())
	}
	return s
}

// missedBy returns the service that keeps a request from the rule taken, or nil. taken is nil if no rule matches. A rule that is
// as specific as the service's has replaced the service, and so has a route with its id.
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
		isReplaced := t.plan.Results.Get(plan.RoutePrefix+s.service.ID) != nil
		if taken != nil && s.rule.Outranks(taken, q.Host) && !isReplaced && !s.service.IsReleased() {
			return &s.route
		}
	}
	return nil
}

// noteRequest does nothing if s is nil.
func (s *missedService) noteRequest() {
	if s != nil {
		s.service.NoteRequest(time.Now())
	}
}

// explainMissed tells operators why a service keeps a request. Clients don't learn its id.
func (t *Table) explainMissed(id string) string {
	s, _ := t.Service(id)
	return fmt.Sprintf("No broader route gets the requests of the service %s: %s. If it is gone on purpose, run agent problems dismiss route:%[1]s", id, s.Why)
}

// ReleaseServices leaves the requests of the missed services that are gone on purpose to broader routes.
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
