package maintenanceservice

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// This file produces the notices that an operator sees when a maintenance window begins or ends. Most concern the hold: the time for
// which a new request waits for the window to end before it gets 503. For example, at 200 requests a second and a hold of 10s, a node
// has to hold 2,000 requests, so a notice advises raising maxHeld from its default of 1,000.

const (
	// highestMaxHeld is the highest valid value of spec.Maintenance.MaxHeld.
	highestMaxHeld = 100_000
	// headroom is the factor by which an advised limit exceeds the present need.
	headroom = 1.5
)

// CheckUse returns a notice if a window is for a configured cluster that nothing refers to.
func (s *Service) CheckUse(w Window) []spec.Fault {
	table := s.node.Gateway.Table()
	p := table.Plan()
	for range p.Users.Under(w.Cluster + " ") {
		return nil
	}
	if p.Results.Get(plan.ClusterPrefix+w.Cluster) == nil || p.Results.Get(plan.InstancePrefix+w.Cluster) != nil || p.IsMaintainedAsRoute(w.Cluster) {
		return nil
	}
	const text = "keeps no request away, because no route of this node uses this cluster; agent routes list shows the cluster of each route"
	return []spec.Fault{{Key: plan.MaintenanceKey + "/" + w.Cluster, Problem: text}}
}

// CheckSplits returns a notice for each route that splits its requests between the window's cluster and clusters that are neither under
// maintenance nor named in the call. The caller must hide the notices about keys that its API client doesn't own.
func (s *Service) CheckSplits(w Window, allowReads bool, named ...string) (notices []spec.Fault) {
	table := s.node.Gateway.Table()
	p := table.Plan()
	if p.Counts.Splitting == 0 {
		return nil
	}
	closed := map[string]bool{w.Cluster: true}
	for _, id := range named {
		closed[id] = true
	}
	for _, other := range table.Maintenance() {
		if other.State == maintenance.On && (allowReads || !other.AllowReads) {
			closed[other.Cluster] = true
		}
	}
	for _, v := range p.Results.Under(plan.RoutePrefix) {
		if open := openParts(v.Route, w.Cluster, closed); len(open) > 0 {
			problem := "still sends requests to " + escape.CutList(open, 5) + "; put each part that your work affects under maintenance too"
			notices = append(notices, spec.Fault{Key: v.Route.Key, Field: "split", Problem: problem})
		}
	}
	return notices
}

// openParts returns the clusters of a route's split that still get requests, because they are not in closed. It returns nil if the
// route doesn't forward to the given cluster.
func openParts(r *plan.Route, cluster string, closed map[string]bool) (open []string) {
	isCluster := func(part *plan.ClusterRef) bool { return part.ID == cluster }
	if !slices.ContainsFunc(r.Forwards(), isCluster) {
		return nil
	}
	for i, part := range r.Split {
		if r.Spec.Split[i].CanBeChosen() && !closed[part.ID] {
			open = append(open, part.ID)
		}
	}
	return open
}

// CheckRelease returns a notice if a window ends while its cluster has no usable destination, or too few healthy destinations. counts
// are the counts of that window.
func (s *Service) CheckRelease(w Window, counts *MaintenanceCounts) []spec.Fault {
	table := s.node.Gateway.Table()
	if table.IsSwitchedAway(w.Cluster) {
		return nil
	}
	cluster, exists := table.Cluster(w.Cluster)
	if !exists && table.Dependencies(w.Cluster).Stopped == "" { // the requests keep the destinations of a deleted cluster
		return nil
	}
	isUsed := func(d upstream.ForwardDestination) bool { return d.Use != "no" && d.Status != plan.StatusDraining }
	var text string
	switch hasUsable := slices.ContainsFunc(cluster.Destinations, isUsed); {
	case hasUsable && !cluster.Panic:
		return nil
	case hasUsable:
		text = "too few destinations of the cluster are healthy, so its requests can still fail"
	case counts.Held == 0:
		text = "the cluster has no usable destination, so clients still receive 503 until it gets one"
	default:
		text = "the cluster has no destination, so requests that still wait for it receive 503 unless it gets one within their hold. " +
			"To switch during a hold, change only the route's cluster or the cluster's destinations, or announce the new version with the same --route"
	}
	return []spec.Fault{{Key: plan.MaintenanceKey + "/" + w.Cluster, Problem: text}}
}

// CheckHold returns a notice for each reason why requests will fail in spite of the window's hold, at the present traffic of all
// nodes. m is the window's value. inEffect is false in a dry run. The caller must hide the notices about keys that its API client
// doesn't own.
func (s *Service) CheckHold(ctx context.Context, w Window, m spec.Maintenance, inEffect bool) []spec.Fault {
	if m.Hold == 0 {
		return nil
	}
	c := newCheck(w.Cluster, m, s.node.Clock.Now())
	loads, missing := askGateways(ctx, s.node, w, loadCall, loadRequest{
		Cluster: w.Cluster, FindLong: c.grace >= m.Hold, AllowReads: m.AllowReads,
		Closed: inEffect && len(m.Allow) == 0, EndsStreams: m.EndStreams && m.DrainPerSecond == 0,
	})
	c.load = highest(loads)
	c.checkRoom()
	c.checkInFlight()
	table := s.node.Gateway.Table()
	p := table.Plan()
	c.checkEdge(p.Settings.Edge.WithProfile())
	for id := range xslices.ByKey(c.load.Routes) {
		if r := p.Results.Get(plan.RoutePrefix + id).GetRoute(); r.Forwards() != nil {
			c.checkLimits(r)
		}
	}
	if len(missing) > 0 {
		c.notice(c.key, "hold", "was not checked against the traffic of nodes that did not answer: %s", escape.CutList(missing, 5))
	}
	return c.notices
}

// check compares a window's hold with the traffic, and collects the notices for CheckHold.
type check struct {
	key     string // the window's key
	window  spec.Maintenance
	grace   spec.Duration // the window's grace period, or the default
	seconds float64       // the longest wait of a request
	load    load          // the highest value of each figure on any node
	notices []spec.Fault
}

func newCheck(cluster string, m spec.Maintenance, now time.Time) *check {
	wait := time.Duration(m.Hold)
	if !m.Until.IsZero() {
		wait = min(wait, m.Until.Sub(now))
	}
	return &check{
		key: plan.MaintenanceKey + "/" + cluster, window: m,
		grace: *cmp.Or(m.Grace, new(spec.Duration(maintenance.DefaultGrace))), seconds: wait.Seconds(),
	}
}

func (c *check) notice(key, field, format string, values ...any) {
	c.notices = append(c.notices, spec.Fault{Key: key, Field: field, Problem: fmt.Sprintf(format, values...)})
}

// overflow checks whether the requests that are held at a rate of perSecond stay within limit, where 0 means no limit. If they don't,
// it returns a text that says how soon the limit is reached, and a limit that would suffice. Otherwise problem is "".
func (c *check) overflow(limit int, perSecond float64) (problem string, advised int) {
	needed := perSecond * c.seconds
	if limit == 0 || needed <= float64(limit) {
		return "", 0
	}
	const text = "at %.1f requests a second on a node, held requests reach the limit of %d after %.1fs, and further ones are refused"
	return fmt.Sprintf(text, perSecond, limit, float64(limit)/perSecond), int(math.Ceil(needed*headroom/100)) * 100
}

// checkRoom adds a notice if a node would have to hold more requests than maxHeld allows.
func (c *check) checkRoom() {
	problem, advised := c.overflow(cmp.Or(c.window.MaxHeld, maintenance.DefaultMaxHeld), c.load.Rate)
	switch {
	case c.load.Rate*c.seconds > highestMaxHeld:
		c.notice(c.key, "maxHeld", "%s; no node can hold more than --max-held %d, so shorten the work or add nodes", problem, highestMaxHeld)
	case problem != "":
		c.notice(c.key, "maxHeld", "%s; use --max-held %d", problem, min(advised, highestMaxHeld))
	}
}

// checkInFlight adds notices if long requests or streams may outlast the hold. An operator who waits for them before starting the work
// would then use up the hold.
func (c *check) checkInFlight() {
	hold := c.window.Hold
	if c.load.HasLong {
		const text = "a request has been in flight for over %s and may continue for %s, so waiting for it can use up the hold of %s; " +
			"use --grace %s, which ends it, or a longer --hold"
		c.notice(c.key, "grace", text, longAfter, c.grace, hold, hold/4)
	}
	var drain spec.Duration
	if perSecond := int64(c.window.DrainPerSecond); perSecond > 0 {
		drain = spec.Duration((c.load.Streams-1)/perSecond) * spec.Duration(time.Second)
	}
	const text = "open WebSockets or event streams would outlast the hold of %s, so held requests will receive 503 if you wait for them; use %s"
	switch {
	case c.load.Streams == 0:
	case !c.window.EndStreams && c.grace+drain >= hold:
		c.notice(c.key, "", text, hold, "--end-streams, or a --grace shorter than "+c.grace.String())
	case drain >= hold:
		c.notice(c.key, "", text, hold, "a higher drainPerSecond")
	}
}

// checkEdge adds a notice if the held requests would exceed a node's maxConnections.
func (c *check) checkEdge(e spec.Edge) {
	const key = "gateway/config/edge"
	if e.Enabled != nil && !*e.Enabled {
		return
	}
	if problem, advised := c.overflow(e.MaxConnections, c.load.Rate); problem != "" {
		c.notice(key, "maxConnections", "%s if each has its own connection; raise it to %d", problem, advised)
	}
}

// checkLimits adds notices if the held requests would exceed a route's limits on concurrent requests.
func (c *check) checkLimits(r *plan.Route) {
	limits, perSecond := r.Spec.Limits, c.load.Routes[r.ID]
	if limits == nil {
		return
	}
	if problem, advised := c.overflow(limits.MaxConcurrent, perSecond); problem != "" {
		c.notice(r.Key, "limits.maxConcurrent", "%s; raise it to %d, or use the cluster's maxConcurrent, which doesn't count held requests", problem, advised)
	}
	if problem, advised := c.overflow(limits.MaxConcurrentPerClient, perSecond); problem != "" {
		c.notice(r.Key, "limits.maxConcurrentPerClient", "%s if they come from one address; in that case, raise it to %d", problem, advised)
	}
}
