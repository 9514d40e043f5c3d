package gateway

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/balance"
)

// split distributes a route's requests among clusters: first by conditions, then by weight. Requests never move
// to another cluster because of failures, so that a canary's failures are visible. Only a cluster without a
// valid version, or an optional cluster whose destinations take no requests, is left out. A tenant that replaces some of the
// clusters stays on those parts.
type split struct {
	parts         []part
	byWeight      *balance.Balancer // chooses among parts
	counter       *atomic.Uint64    // counts the requests, for byWeight; shared by all versions of the route
	hasConditions bool              // at least one part has conditions, or is sticky
}

// part is one cluster of a split. cluster is nil if it gets no requests.
type part struct {
	id               string // of the cluster
	cluster          *clusterHandle
	weighted         bool // it gets requests that meet no condition
	sticky           bool // it keeps the clients that have the affinity cookie of its cluster
	forwardPolicy    upstream.Policy
	headers, cookies []routing.Condition // the conditions that send a request to it
}

// newSplit builds a route's split. before may be nil.
func (c *compiler) newSplit(planned *plan.Route, before *split) *split {
	s := &split{counter: new(atomic.Uint64)}
	s.counter.Store(balance.FirstTurn())
	if before != nil {
		s.counter = before.counter
	}
	var targets []balance.Target
	for i, share := range planned.Spec.Split {
		cluster := c.plan.Resolve(planned.Split[i])
		p := part{id: cluster.ID, sticky: share.Sticky, headers: routing.NewMatches(share.Headers), cookies: routing.NewMatches(share.Cookies)}
		target := balance.Target{Address: cluster.ID}
		if cluster.ClosedTo(planned) == "" && (!share.Optional || cluster.HasDestination()) {
			target.Weight, p.weighted = share.Weight, share.Weight > 0
			p.cluster = c.handleOf(cluster.Ref, nil)
			p.forwardPolicy = upstream.NewPolicy(c.plan.Settings, planned, cluster.Policy)
		}
		s.hasConditions = s.hasConditions || p.sticky || len(p.headers)+len(p.cookies) > 0
		s.parts, targets = append(s.parts, p), append(targets, target)
	}
	policy := ""
	if planned.Spec.SplitOn != "" {
		policy = "hash"
	}
	s.byWeight = balance.New(policy, planned.Spec.SplitOn, targets)
	return s
}

// choose returns the part for a request, or nil. It prefers, in this order: a sticky part to which the client has affinity, a part
// whose conditions hold, a weighted part to whose cluster the request's connection is bound, and a part chosen by weight. turn is the value of
// s.counter for this request. It leaves out the parts with the given indexes.
func (s *split) choose(t *Table, turn uint64, x *exchange.Request, except []int) *part {
	isOpen := func(i int) bool { return s.parts[i].cluster != nil && !slices.Contains(except, i) }
	if s.hasConditions {
		for i := range s.parts {
			if p := &s.parts[i]; p.sticky && isOpen(i) && p.cluster.in(t).HasAffinity(x) {
				return p
			}
		}
		for i := range s.parts {
			if p := &s.parts[i]; isOpen(i) && p.matches(x) {
				return p
			}
		}
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.weighted && isOpen(i) && p.cluster.in(t).IsBound(x) {
			return p
		}
	}
	if i := s.byWeight.PickExcept(except, turn, x); i >= 0 {
		return &s.parts[i]
	}
	return nil
}

// matches reports whether the part has conditions and all of them hold. An ambiguous header meets no condition.
func (p *part) matches(x *exchange.Request) bool {
	for i := range p.headers {
		if takes, clear := p.headers[i].TakesField(x.FieldsFor(p.headers[i].Name)); !takes || !clear {
			return false
		}
	}
	for i := range p.cookies {
		value := balance.Cookie(x.Fields, p.cookies[i].Name)
		if !p.cookies[i].Holds(value, value != nil) {
			return false
		}
	}
	return len(p.headers)+len(p.cookies) > 0
}

// appendShared appends the indexes of the parts that a tenant doesn't replace, if it replaces any. replaced is as Exchange.Clusters.
func (s *split) appendShared(shared []int, replaced map[string]string) []int {
	for i := range s.parts {
		if replaced[s.parts[i].id] == "" {
			shared = append(shared, i)
		}
	}
	if len(shared) == len(s.parts) {
		return nil
	}
	return shared
}

// chooseOwn is like choose for a tenant that replaces all parts except the shared ones. It never returns nil: the tenant stays on
// its own clusters even if their parts have no weight, or the clusters that they replace get no requests.
func (s *split) chooseOwn(t *Table, turn uint64, x *exchange.Request, shared []int) *part {
	if p := s.choose(t, turn, x, shared); p != nil {
		return p
	}
	var first *part
	for i := range s.parts {
		switch p := &s.parts[i]; {
		case slices.Contains(shared, i): // the tenant gets no shared part
		case len(p.headers)+len(p.cookies) == 0:
			return p
		case first == nil:
			first = p
		}
	}
	return first
}

// choose returns the id of the cluster for a request, or "" if there is none. A dry run does not advance the split's counter.
func (r *route) choose(x *exchange.Exchange) string {
	t := tableOf(x)
	if r.split == nil {
		if c := r.liveCluster(t); c != nil {
			return c.ID
		}
		return ""
	}
	turn := r.split.counter.Load()
	if x.DryRun == nil {
		turn = r.split.counter.Add(1) - 1
	}
	if x.Clusters != nil {
		var memory [16]int
		if shared := r.split.appendShared(memory[:0], x.Clusters); len(shared) > 0 {
			return r.split.chooseOwn(t, turn, &x.Request, shared).id
		}
	}
	if p := r.split.choose(t, turn, &x.Request, nil); p != nil && p.cluster.in(t) != nil {
		return p.id
	}
	return ""
}

// splits returns the route's split, or nil if it has none. r may be nil.
func (r *route) splits() *split {
	if r == nil {
		return nil
	}
	return r.split
}

// SplitPart describes one cluster of a route's split.
type SplitPart struct {
	Cluster     string `json:"cluster" doc:"its id"`
	Weight      int    `json:"weight" doc:"share of the requests, relative to the other clusters"`
	Conditional bool   `json:"conditional,omitempty" doc:"requests with certain headers or cookies go to it, whatever the weights are"`
	Chosen      bool   `json:"chosen,omitempty" doc:"it would get the request now"`
	Maintenance bool   `json:"maintenance,omitempty" doc:"under maintenance: only admitted clients are served"`
	Code        string `json:"code,omitempty" doc:"error code that its requests are expected to fail with"`
}

// splitOf describes the parts of a route's split. chosen is the id of the cluster that would get the request.
func (t *Table) splitOf(r *route, chosen string) (parts []SplitPart) {
	now := time.Now()
	for i, share := range r.planned.Spec.Split {
		if r.split == nil {
			break
		}
		c := r.split.parts[i].cluster.in(t)
		parts = append(parts, SplitPart{
			Cluster: string(share.Cluster), Weight: share.Weight, Conditional: len(share.Headers)+len(share.Cookies) > 0,
			Chosen: c != nil && c.ID == chosen, Maintenance: t.windows.ForReads().ActiveFor(string(share.Cluster), now),
		})
		if c != nil {
			parts[i].Code = c.Predict(&r.split.parts[i].forwardPolicy).Code
		}
	}
	return parts
}

// failingShares returns a sentence about each part with a weight whose requests are expected to fail. It is for the explanation of a
// request that succeeds itself.
func failingShares(parts []SplitPart) (text string) {
	total := 0
	for _, p := range parts {
		total += p.Weight
	}
	for _, p := range parts {
		if p.Code != "" && p.Weight > 0 {
			text += fmt.Sprintf(" By weight, %.3g%% of the route's requests go to cluster %s, and fail with %s.", 100*float64(p.Weight)/float64(total), p.Cluster, p.Code)
		}
	}
	return text
}
