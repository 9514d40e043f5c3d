package upstream

import (
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Forward describes what a backend would receive.
type Forward struct {
	Cluster      string               `json:"cluster" doc:"cluster that would get the request"`
	Balancing    string               `json:"balancing" doc:"load balancing policy"`
	Version      string               `json:"version,omitempty" doc:"version that the request names, or the default version; absent if all versions can get it"`
	Endpoint     *ForwardEndpoint     `json:"endpoint,omitempty" doc:"the announced endpoint that the request matches, if any"`
	Chosen       string               `json:"chosen,omitempty" doc:"address that would get the request now; absent if there is none or the choice is random"`
	Panic        bool                 `json:"panic,omitempty" doc:"too few destinations are healthy, so all are used"`
	Breaker      *ForwardBreaker      `json:"breaker,omitempty" doc:"the cluster's circuit breaker on this node, if it has one"`
	Adaptive     *AdaptiveLimit       `json:"adaptive,omitempty" doc:"the cluster's adaptive concurrency on this node, if it is on"`
	Destinations []ForwardDestination `json:"destinations" doc:"destinations of the cluster"`
	Method       string               `json:"method" doc:"method as forwarded"`
	Target       string               `json:"target" doc:"path and query as forwarded"`
	Host         string               `json:"host" doc:"Host header as forwarded"`
	Fields       []string             `json:"fields" doc:"header lines as forwarded, without those that the gateway adds to every request"`

	Retry *ForwardRetry `json:"retry,omitempty" doc:"the retry that applies to the route's requests to this cluster; absent if nothing sets one"`
}

// ForwardRetry describes when a request is sent again.
type ForwardRetry struct {
	Attempts int      `json:"attempts" doc:"further attempts after the first; 0: the route declines retries"`
	On       []string `json:"on" doc:"the failures that cause a retry"`
	Methods  []string `json:"methods" doc:"the methods that may be executed twice"`
	Origin   string   `json:"origin" doc:"the key that sets it: the route's key, or gateway/config/defaults"`
}

// ForwardDestination describes a destination that may get the request.
type ForwardDestination struct {
	Address  string                `json:"address" doc:"scheme://host:port or unix:///path"`
	Name     string                `json:"name,omitempty" doc:"its name in the destinations of the cluster; absent for an instance and for a backend of a route"`
	Weight   int                   `json:"weight" doc:"share of the requests, relative to the other destinations; 0: none"`
	InFlight int64                 `json:"inFlight" doc:"this node's requests in flight to it"`
	Region   string                `json:"region,omitempty" doc:"its region"`
	Instance string                `json:"instance,omitempty" doc:"id of the instance that announced itself or was discovered; absent for a configured destination"`
	Version  string                `json:"version,omitempty" doc:"its version"`
	Orphaned bool                  `json:"orphaned,omitempty" doc:"the node to which the instance announced itself can't be reached"`
	Status   string                `json:"status,omitempty" doc:"status set in the configuration, or announced by the instance: healthy, degraded, unhealthy or draining"`
	Health   string                `json:"health" doc:"health as seen by this node: unknown, healthy, unhealthy or ejected"`
	Why      string                `json:"why,omitempty" doc:"why it is unhealthy, ejected or on trial, or why this node does not connect to its socket"`
	Failure  *LastFailure          `json:"failure,omitempty" doc:"the last attempt on this node that received no response; absent if there was none"`
	ByOthers bool                  `json:"byOthers,omitempty" doc:"only other nodes check it, and they report that it is healthy"`
	Refused  *RefusedResponses     `json:"refused,omitempty" doc:"its invalid responses, which were not forwarded; absent if there were none"`
	Rejected *RejectedCertificates `json:"rejected,omitempty" doc:"its certificates that were not accepted; absent if there were none"`
	Use      string                `json:"use" doc:"yes: it gets requests; last: it gets them only if no other destination can be reached; no: it gets none"`

	ServerErrors uint32 `json:"serverErrors,omitempty" doc:"how many of its last responses in a row had a 5xx status"`

	Avoided string `json:"avoided,omitempty" doc:"why the balancer auto gives it less than its share of the requests"`
	Failing bool   `json:"failing,omitempty" doc:"the reason in avoided is that it loses requests, and not that it is slow or busy"`

	// SinceResponse is the age of its last response to this node, or 0 if there was none.
	SinceResponse time.Duration `json:"-"`
}

// Values of ForwardDestination.Use.
const (
	UseYes  = "yes"
	UseLast = "last"
	UseNo   = "no"
)

// Explain describes x as a destination of the cluster would receive it, and the result in a sentence. It reports to
// x.DryRun if the cluster would refuse the request.
func (c *Cluster) Explain(x *exchange.Exchange, s *plan.Settings, r *plan.Route) (f *Forward, detail string) {
	c.start()
	f = &Forward{
		Cluster: c.ID, Balancing: c.Planned.Balancing(),
		Method: x.Request.Method, Target: string(x.Request.Target), Host: string(x.Request.Authority), Fields: []string{},
	}
	l := c.explainSubset(f, x, r)
	f.Panic, f.Breaker, f.Destinations = l.panics, c.breaker.explain(), c.explainDestinations(l)
	f.Adaptive = c.adaptiveLimit()
	f.Retry = c.explainRetry(s, r)
	if i := c.predictDestination(l, &x.Request); i >= 0 && !c.Planned.ByChance() {
		f.Chosen = c.destinations[i].address
	}
	for _, field := range x.Request.Fields {
		f.Fields = append(f.Fields, string(field.Name)+": "+string(field.Value))
	}
	p := c.predict(l, &x.Request, c.timeoutOf(s, r, f.Endpoint))
	if p.Status == 0 {
		return f, fmt.Sprintf("Route %s forwards the request to cluster %s.", r.ID, c.ID)
	}
	detail = fmt.Sprintf("Route %s matches, but %s", r.ID, p.Detail)
	p.Refuse(x, detail)
	return f, detail
}

// policyOf returns the policy with which Forward sends the requests of a route.
func (c *Cluster) policyOf(s *plan.Settings, r *plan.Route) Policy {
	w := NewPolicy(s, r, c.Planned.Policy)
	if c.lendsRetry(&w) {
		w.inherit(c.defaults.retry)
	}
	return w
}

// explainRetry returns nil if neither the route nor the defaults have a retry.
func (c *Cluster) explainRetry(s *plan.Settings, r *plan.Route) *ForwardRetry {
	w := c.policyOf(s, r)
	origin := plan.RoutePrefix + r.ID
	switch {
	case w.retry == nil && w.inheritsRetry:
		return nil
	case w.retry == nil:
		return &ForwardRetry{On: []string{}, Methods: []string{}, Origin: origin}
	case w.inheritsRetry:
		origin = spec.DefaultsKey
	}
	return &ForwardRetry{Attempts: w.retry.attempts, On: slices.Clone(w.retry.reasons), Methods: slices.Clone(w.retry.methods), Origin: origin}
}

// predictDestination returns the index of the destination that the method first would choose. Unlike first, it does
// not advance the balancer.
func (c *Cluster) predictDestination(l *destinationSet, x *exchange.Request) int {
	if c.affinity != nil {
		if i := c.affinity.indexOf(x); i >= 0 && l.sticky[i] {
			return i
		}
	}
	return l.pick(l.turn.Local().Load(), x)
}

func (l *destinationSet) use(i int, d *Destination) string {
	switch {
	case slices.Contains(l.rest, i), l.refuses[i] && l.sticky[i]:
		return UseLast
	case l.sticky[i] && d.weight > 0:
		return UseYes
	default:
		return UseNo
	}
}

func (d *Destination) explain(use string) ForwardDestination {
	report := d.health.Report()
	f := ForwardDestination{
		Address: d.address, Weight: d.weight, InFlight: d.load.Now(), Region: d.region.Value(), Status: d.status.Value(),
		Health: report.State.String(), Why: report.Why, ByOthers: report.Others, Use: use, ServerErrors: d.health.ServerErrors(),
	}
	d.pool.report(&f)
	if i := d.instance; i != nil {
		f.Instance, f.Version, f.Orphaned = i.ID, i.Spec.Version, i.Ownership.Orphaned
	}
	return f
}
