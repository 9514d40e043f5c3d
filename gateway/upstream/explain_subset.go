package upstream

import (
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// ForwardEndpoint describes the announced endpoint that a request matches.
type ForwardEndpoint struct {
	Name        string       `json:"name" doc:"method and path template; * is any method"`
	TimeoutMs   int64        `json:"timeoutMs,omitempty" doc:"its timeout in milliseconds; absent: the route's timeout"`
	RequireAuth bool         `json:"requireAuth,omitempty" doc:"it requires a token"`
	Claims      []spec.Claim `json:"claims,omitempty" doc:"claims that it requires in addition to the route's claims"`
}

// explainSubset adds the version and the endpoint of a request to f, and returns the destination set for the request.
func (c *Cluster) explainSubset(f *Forward, x *exchange.Exchange, route *plan.Route) *destinationSet {
	hasVersions := slices.ContainsFunc(c.Planned.Destinations, func(d plan.Destination) bool { return d.Version != "" })
	if hasVersions && c.Planned.Policy.Versions.HeaderName() == "" && x.Request.Fields.Has(spec.DefaultVersionHeader) {
		x.DryRun.Note(fmt.Sprintf("%s is ignored; to use it, set versions=on in %s%s", spec.DefaultVersionHeader, plan.ClusterPrefix, c.ID))
	}
	if c.subsets == nil {
		return c.destinationSet.Load()
	}
	s, exists, _ := c.subsets.admit(x, route)
	f.Version = s.version
	if !exists {
		x.DryRun.GovernedBy("versions" + errcode.InCluster + ", and the versions of its destinations")
		errcode.NoDestination.Predict(x, c.lacksVersion(s.version))
		return c.selectDestinationsByGrades(slices.Repeat([]int{gradeNone}, len(c.destinations)), time.Now())
	}
	if c.Planned.SideOf(route) != nil {
		x.DryRun.Note("the elected definition doesn't match, so only the instances that announce this host and path are used")
	} else if s.onlyStandbys {
		x.DryRun.Note("no elected instance can serve, so the path has the prefix of a standby")
	}
	if e := s.endpoint; e != nil {
		f.Endpoint = &ForwardEndpoint{Name: e.Name(), TimeoutMs: c.subsets.timeoutOf(e).Milliseconds()}
		if !route.OverridesEndpoints() {
			f.Endpoint.RequireAuth, f.Endpoint.Claims = e.NeedsToken(), e.Claims
		}
	}
	return c.destinationSetOf(s)
}
