package canary

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/health"
)

// Meter counts a node's requests during one canary. It is safe for concurrent use.
type Meter struct {
	Canary string // its id
	since  time.Time
	all    *counter
	// These immutable maps have a counter for each key of the canary. If it has many keys, the last ones share the counter rollout.OtherKeys.
	routes, clusters, tenants map[string]*counter // by id
	// inherited has the requests with the old values that the previous process counted before agent restart. It is immutable.
	inherited map[string]rollout.Counts

	mu           sync.Mutex                // guards failedBefore and before
	failedBefore map[[2]string]bool        // the cluster and address of each destination that failed with the old values
	before       map[string]rollout.Counts // the requests with the old values, by subject, as of the last KeepBaseline; the map is immutable

	adding   sync.Mutex
	affected atomic.Pointer[map[string]*counter] // unchanged routes that the change affects, by id; the map is immutable, and adding guards its replacement
}

// NewMeter returns a meter for the keys of a canary, and for the routes in p that use its clusters. failing are the
// destinations that fail already.
func NewMeter(part *Part, p *plan.Plan, failing []health.Failure) *Meter {
	r := part.Rollout
	m := &Meter{
		Canary: r.ID, since: time.Now(), failedBefore: map[[2]string]bool{},
		routes: map[string]*counter{}, clusters: map[string]*counter{}, tenants: map[string]*counter{},
	}
	m.all = &counter{meter: m, subject: rollout.AllRequests}
	m.affected.Store(&map[string]*counter{})
	if former := part.resumed; former != nil {
		m.inherit(former)
		if !former.Waiting { // the new values may have caused these failures
			failing = nil
		}
	}
	m.KeepBaseline(failing)
	byPrefix := map[string]map[string]*counter{plan.RoutePrefix: m.routes, plan.ClusterPrefix: m.clusters, plan.TenantPrefix: m.tenants}
	var c *counter
	for i, key := range r.Keys() {
		if subject := rollout.SubjectOf(i, key); c == nil || c.subject != subject {
			c = &counter{meter: m, subject: subject}
		}
		id := plan.IDOf(string(key))
		if byID := byPrefix[strings.TrimSuffix(string(key), id)]; byID != nil {
			byID[id] = c
		}
	}
	for _, key := range r.Keys() {
		for route := range p.RoutesUsing(string(key)) {
			m.Include(plan.IDOf(route))
		}
	}
	return m
}

func (m *Meter) inherit(former *rollout.Handover) {
	m.inherited = former.Before
	for _, destination := range former.FailedBefore {
		m.failedBefore[destination] = true
	}
}

// Handover returns what the next process needs to continue the canary after agent restart. waiting says whether the node still
// serves the old values.
func (m *Meter) Handover(waiting bool) *rollout.Handover {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &rollout.Handover{ID: m.Canary, Waiting: waiting, Before: m.before, FailedBefore: slices.Collect(maps.Keys(m.failedBefore))}
}

// Include counts the requests of another route from now on, unless there are too many.
func (m *Meter) Include(route string) {
	if m.route(route) != nil || len(*m.affected.Load()) >= rollout.MaxSubjects {
		return
	}
	m.adding.Lock()
	defer m.adding.Unlock()
	if affected := maps.Clone(*m.affected.Load()); affected[route] == nil {
		affected[route] = &counter{meter: m, subject: plan.RoutePrefix + route}
		m.affected.Store(&affected)
	}
}

func (m *Meter) route(id string) *counter { return cmp.Or(m.routes[id], (*m.affected.Load())[id]) }

// Observe counts a request when it finishes. route is the id of its route, and before is the id of the route that it would have
// had with the old values. Both may be empty. The request counts for both routes, because the baseline counts it for the old one,
// and a deleted route has no requests of its own.
func (m *Meter) Observe(x *exchange.Exchange, before, route string) {
	if before != "" && before != route && m.routes[route] != nil {
		m.Include(before)
	}
	first, second := m.route(before), m.route(route)
	if first == nil || first == second {
		first, second = cmp.Or(second, m.all), nil
	}
	if first.started.Add(1); first != m.all {
		m.all.started.Add(1)
	}
	if x.OnFinish(first); second != nil {
		second.started.Add(1)
		x.OnFinish((*onlyRoute)(second))
	}
}

// KeepBaseline records that the requests so far, and the failures of these destinations, belong to the old values.
func (m *Meter) KeepBaseline(failing []health.Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.before = m.counts()
	for subject, counts := range m.inherited {
		own := m.before[subject]
		counts.Add(&own, &rollout.Counts{})
		m.before[subject] = counts
	}
	for _, f := range failing {
		m.failedBefore[[2]string{f.Cluster, f.Address}] = true
	}
}

func (m *Meter) counts() map[string]rollout.Counts {
	bySubject := map[string]rollout.Counts{}
	for _, counters := range []map[string]*counter{{"": m.all}, m.routes, m.clusters, m.tenants, *m.affected.Load()} {
		for _, c := range counters {
			if counts := c.counts(); counts.Started+counts.Requests() > 0 {
				bySubject[c.subject] = counts
			}
		}
	}
	return bySubject
}

// Report returns the counts since the meter was created. clustersOf returns the ids of the clusters of a route.
func (m *Meter) Report(failing []health.Failure, clustersOf func(route string) []string) rollout.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := rollout.Report{Since: m.since, Counts: m.counts(), Before: m.before}
	if len(failing) == 0 {
		return r
	}
	byCluster := maps.Clone(m.clusters)
	for _, route := range slices.Sorted(maps.Keys(m.routes)) {
		for _, id := range clustersOf(route) {
			byCluster[id] = cmp.Or(byCluster[id], m.routes[route])
		}
	}
	slices.SortFunc(failing, func(a, b health.Failure) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Address, b.Address))
	})
	for _, f := range failing {
		if c := byCluster[f.Cluster]; c != nil && len(r.Failing) < rollout.MaxSubjects {
			r.Failing = append(r.Failing, rollout.Failing{Subject: c.subject, Address: f.Address, Reason: f.Reason, Old: m.failedBefore[[2]string{f.Cluster, f.Address}]})
		}
	}
	return r
}

// counter counts the requests of one subject. It is a hook that an exchange calls when it finishes.
type counter struct {
	meter                                       *Meter
	subject                                     string
	byDuration                                  [rollout.Buckets]atomic.Uint64
	started, cached, serverErrors, clientErrors atomic.Uint64
}

func (c *counter) counts() rollout.Counts {
	counts := rollout.Counts{ServerErrors: c.serverErrors.Load(), ClientErrors: c.clientErrors.Load(), Cached: c.cached.Load(), Started: c.started.Load()}
	for i := range c.byDuration {
		counts.ByDuration[i] = c.byDuration[i].Load()
	}
	return counts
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
	// A request that a change has left without its tenant doesn't say which one it had.
	if x.Tenant == "" && strings.HasPrefix(x.Reason, "tenant_") {
		for _, tenant := range m.tenants {
			if tenant.subject != rollout.OtherKeys {
				tenant.add(x)
			}
		}
	}
}

// Subscribed counts a subscription when it begins, so that it isn't taken for a request that hangs.
func (c *counter) Subscribed(x *exchange.Exchange) { c.Finished(x, nil) }

// onlyRoute is the hook for a request's second route. It counts only for that route, because the first hook already counts for
// the node.
type onlyRoute counter

func (c *onlyRoute) Finished(x *exchange.Exchange, _ error) { (*counter)(c).add(x) }

func (c *onlyRoute) Subscribed(x *exchange.Exchange) { c.Finished(x, nil) }

func (c *counter) add(x *exchange.Exchange) {
	switch status, cached := x.Response.Status, x.CacheResult(); {
	case x.IsSubscription(): // its beginning is counted already, and a break counts like another request
		if failure.BrokenByDestination(x) {
			c.started.Add(1)
			c.serverErrors.Add(1)
		}
	case status >= 500 || failure.BrokenByDestination(x), upstream.IsRepeatedByDefault(x): // a POST would have failed
		c.serverErrors.Add(1)
	case status >= 400:
		c.clientErrors.Add(1)
	case cached == exchange.CacheHit || cached == exchange.CacheStale || cached == exchange.CacheCollapsed:
		c.cached.Add(1)
	default:
		c.byDuration[rollout.BucketOf(x.Latency())].Add(1)
	}
}
