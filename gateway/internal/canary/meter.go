package canary

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/plan"
	"grapevine/internal/rollout"
)

// Meter counts a node's requests during one canary. It is safe for concurrent use.
type Meter struct {
	Canary string // its id
	since  time.Time
	all    *counter
	// The maps are immutable. A counter can be in several places: see rollout.OtherKeys.
	bySubject                 map[string]*counter
	routes, clusters, tenants map[string]*counter // by id
}

// NewMeter returns a meter for the keys of a canary, and for the routes in p that use its clusters.
func NewMeter(r *rollout.Rollout, p *plan.Plan) *Meter {
	m := &Meter{
		Canary: r.ID, since: time.Now(), bySubject: map[string]*counter{},
		routes: map[string]*counter{}, clusters: map[string]*counter{}, tenants: map[string]*counter{},
	}
	m.all = m.counter(rollout.AllRequests)
	keys := r.Keys()
	for i, key := range keys {
		for prefix, byID := range map[string]map[string]*counter{plan.RoutePrefix: m.routes, plan.ClusterPrefix: m.clusters, plan.TenantPrefix: m.tenants} {
			if id, is := strings.CutPrefix(string(key), prefix); is {
				byID[id] = m.counter(rollout.SubjectOf(i, key))
			}
		}
	}
	room := rollout.MaxSubjects
	for _, key := range keys {
		for route := range p.RoutesUsing(string(key)) {
			if id := plan.IDOf(route); m.routes[id] == nil && room > 0 {
				m.routes[id] = m.counter(route)
				room--
			}
		}
	}
	return m
}

func (m *Meter) counter(subject string) *counter {
	if m.bySubject[subject] == nil {
		m.bySubject[subject] = &counter{meter: m}
	}
	return m.bySubject[subject]
}

// Observe counts a request when it ends. route is the id of its route. before is the route that it had with the old values,
// which is preferred, because a deleted or renamed route has no requests of its own. Both may be empty.
func (m *Meter) Observe(x *exchange.Exchange, before, route string) {
	old, now := m.routes[before], m.routes[route]
	switch {
	case old == nil && now == nil:
		x.OnFinish(m.all)
	case old == nil:
		x.OnFinish(now)
	case now == nil || now == old:
		x.OnFinish(old)
	default:
		x.OnFinish(old)
		x.OnFinish((*onlyRoute)(now))
	}
}

// Report returns the counts since the meter was created.
func (m *Meter) Report() rollout.Report {
	r := rollout.Report{Since: m.since, Counts: map[string]rollout.Counts{}}
	for subject, c := range m.bySubject {
		counts := rollout.Counts{ServerErrors: c.serverErrors.Load(), ClientErrors: c.clientErrors.Load()}
		for i := range c.byDuration {
			counts.ByDuration[i] = c.byDuration[i].Load()
		}
		if counts.Requests() > 0 {
			r.Counts[subject] = counts
		}
	}
	return r
}

type counter struct {
	meter                      *Meter
	byDuration                 [rollout.Buckets]atomic.Uint64
	serverErrors, clientErrors atomic.Uint64
}

// Finished counts a request for c, and for its cluster, its tenant and the node.
func (c *counter) Finished(x *exchange.Exchange, _ error) {
	m := c.meter
	all := [...]*counter{c, m.clusters[x.Cluster], m.tenants[x.Tenant], m.all}
	for i, each := range all {
		if each != nil && slices.Index(all[:], each) == i {
			each.add(x)
		}
	}
}

// onlyRoute is the hook of a request that another hook counts for the node.
type onlyRoute counter

func (c *onlyRoute) Finished(x *exchange.Exchange, _ error) { (*counter)(c).add(x) }

func (c *counter) add(x *exchange.Exchange) {
	// A changed route begins with an empty cache, so hits would make the baseline look faster.
	if cached := x.CacheResult(); cached == exchange.CacheHit || cached == exchange.CacheStale || cached == exchange.CacheCollapsed {
		return
	}
	switch status := x.Response.Status; {
	case status >= 500 || failure.BrokenByDestination(x):
		c.serverErrors.Add(1)
	case status >= 400:
		c.clientErrors.Add(1)
	default:
		c.byDuration[rollout.BucketOf(time.Since(x.Started))].Add(1)
	}
}
