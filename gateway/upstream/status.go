package upstream

import (
	"cmp"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/queue"
)

// LiveCluster describes a live cluster on this node.
type LiveCluster struct {
	ID             string               `json:"id" doc:"id of the cluster, or of the route whose backends define it"`
	Source         string               `json:"source" doc:"source of its destinations, or of its policy if it has none: operator, announced or static"`
	Discover       string               `json:"discover,omitempty" doc:"the system and the service from which it takes its destinations, if it has the field discover"`
	Balancing      string               `json:"balancing" doc:"load balancing policy"`
	Breaker        *ForwardBreaker      `json:"breaker,omitempty" doc:"its circuit breaker, if it has one"`
	Adaptive       *AdaptiveLimit       `json:"adaptive,omitempty" doc:"its adaptive concurrency, if it is on"`
	Queue          *queue.Status        `json:"queue,omitempty" doc:"its queue, if it has one"`
	Panic          bool                 `json:"panic,omitempty" doc:"too few destinations are healthy, so all are used"`
	InFlight       int64                `json:"inFlight" doc:"this node's requests in flight to it"`
	LongLived      int64                `json:"longLived,omitempty" doc:"WebSockets and event streams among them"`
	MaxConcurrent  int                  `json:"maxConcurrent,omitempty" doc:"maximum of inFlight; absent: no limit"`
	MaxConnections int                  `json:"maxConnections,omitempty" doc:"maximum of inFlight for each destination; absent: no limit"`
	Destinations   []ForwardDestination `json:"destinations" doc:"its destinations"`
	Origins        map[string]string    `json:"origins,omitempty" doc:"if gateway/config/defaults exists: the key or profile that sets loadBalancing, resilience.circuitBreaker and health.passive, by field"`
}

// Status describes the cluster. source is the layer of the configuration that defines it.
func (c *Cluster) Status(source string) LiveCluster {
	if c.isDelayed() {
		return c.delay.registry.unusedStatus(c, source)
	}
	l, policy := c.destinationSet.Load(), c.Planned.Policy
	return LiveCluster{
		ID: c.ID, Source: source, Discover: c.discover(), Balancing: c.Planned.Balancing(), Breaker: c.breaker.explain(), Panic: l.panics, InFlight: c.registry.InFlight(c.ID), LongLived: c.state.streams.Load(),
		MaxConcurrent: policy.MaxConcurrent, MaxConnections: policy.MaxConnections, Adaptive: c.adaptiveLimit(), Queue: c.queue.Status(),
		Destinations: c.explainDestinations(l), Origins: c.defaults.section.Origins(c.ID, c.written),
	}
}

func (c *Cluster) discover() string {
	if d := c.Planned.Discovery; d != nil {
		return d.Spec.String()
	}
	return ""
}

func (c *Cluster) explainDestinations(l *destinationSet) []ForwardDestination {
	list := make([]ForwardDestination, len(c.destinations))
	for i, d := range c.destinations {
		list[i] = d.explain(l.use(i, d))
		list[i].Why = cmp.Or(d.pool.registry.SocketProblem(c.Planned, &c.Planned.Destinations[i]), list[i].Why)
		if d.notAllowed() {
			list[i].Health = health.Unhealthy.String()
		}
		share := l.explainShare(i, d)
		list[i].Avoided, list[i].Failing = share.Why, share.Failing
		list[i].Version = c.Planned.Destinations[i].Version
		if c.Planned.Discovery != nil {
			list[i].Instance = c.Planned.Destinations[i].ID
		} else if c.Planned.Named && !c.Planned.IsFormed() && d.instance == nil {
			list[i].Name = c.Planned.Destinations[i].ID
		}
	}
	return list
}

// ResetBreaker closes the circuit breaker. It returns the breaker's previous state, or "" if the cluster has none.
func (c *Cluster) ResetBreaker() (before string) {
	c.start()
	if c.breaker == nil {
		return ""
	}
	return c.breaker.Reset().String()
}

// Live counts the usable destinations. Degraded ones count. Draining ones don't, except last resorts while there is no other.
func (c *Cluster) Live() (n int) {
	c.start()
	lastResorts := 0
	for i, d := range c.destinations {
		standby := c.Planned.Destinations[i].Standby
		isIdleStandby := standby != nil && standby.Side == nil && c.CanUse(nil)
		isHealthy := d.status.Value() != plan.StatusUnhealthy && d.health.State().Usable() && !d.health.Refuses()
		switch {
		case isIdleStandby || !isHealthy || d.weight <= 0 || d.pool.unreachable != nil: // it can't take requests, not even as a last resort
		case d.status.Value() != plan.StatusDraining:
			n++
		case d.instance != nil && d.instance.IsLastResort():
			lastResorts++
		}
	}
	return cmp.Or(n, lastResorts)
}

// Usage describes whether an instance gets requests. If Use is not UseYes, Why contains the reason.
type Usage struct{ Use, Why string }

// Usages returns the current usage of each instance, by instance id. c may be nil.
func (c *Cluster) Usages() map[string]Usage {
	if c == nil {
		return nil
	}
	c.start()
	uses, l := make(map[string]Usage, len(c.destinations)), c.destinationSet.Load()
	for i, d := range c.destinations {
		if d.instance == nil && c.Planned.Discovery == nil {
			continue
		}
		u := Usage{Use: l.use(i, d)}
		if u.Use != UseYes {
			u.Why = d.unusedReason()
		}
		uses[c.Planned.Destinations[i].ID] = u
	}
	return uses
}

// unusedReason returns the reason why the balancer prefers other destinations to d. It checks the reasons in the
// same order as the method grade, beginning with the worst.
func (d *Destination) unusedReason() string {
	report := d.health.Report()
	switch {
	case d.weight <= 0:
		return "its weight is 0"
	case d.pool.unreachable != nil:
		return d.pool.unreachable.Error()
	case d.isVacated():
		return errVacated.Error()
	case d.isShut() || d.status.Value() == plan.StatusDraining:
		return "it is draining"
	case !report.State.Usable():
		return strings.TrimSuffix("it is "+report.State.String()+": "+report.Why, ": ")
	case d.health.OnTrial():
		return report.Why
	case d.status.Value() == plan.StatusUnhealthy || d.status.Value() == plan.StatusDegraded:
		return "it reports that it is " + d.status.Value()
	case d.priority > 0 && d.instance != nil:
		return "instances with the elected definition are usable"
	case d.priority > 0:
		return "destinations with a lower priority number are usable"
	case d.orphaned():
		return "its node can't be reached"
	case d.hasTunnel():
		return "instances with an address or in a nearer region are preferred"
	default:
		return "enough destinations in or near this node's region are usable"
	}
}

// Checked returns the result of a destination's active health checks, or health.Unknown if it has none.
func (c *Cluster) Checked(d *Destination) health.State {
	if !c.watched.Active {
		return health.Unknown
	}
	return d.health.State()
}

// InFlight returns the number of the cluster's requests to the destination.
func (d *Destination) InFlight() int64 { return d.load.Now() }
