package effects

import (
	"fmt"
	"slices"

	"grapevine/gateway/action"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/internal/feature/requirement"
)

// isCovered reports whether an enforced requirement selects a request after the change, whichever cluster gets it. The
// request must have a route.
func (s *sampler) isCovered(q *routing.Request) bool {
	r := routeOf(s.TrieAfter.Match(q).Rule)
	target, _ := action.NewTarget(r.Spec).Apply(q.Path, nil)
	escapes := func(c *plan.Cluster) bool {
		enforced := false
		delivery := requirement.Delivery{Clusters: s.Requirements.ProtectedAs(c), Target: target}
		s.Requirements.Select(&exchange.Exchange{AskedHost: q.Host, Asked: q.Path}, delivery, func(r *requirement.Rule) { enforced = enforced || r.Enforced() })
		return !enforced
	}
	if r.Split != nil {
		return !slices.ContainsFunc(r.Split, escapes)
	}
	return !escapes(r.Cluster)
}

// refusedRoutes finds the routes of which a requirement refuses every request.
func refusedRoutes(c *Change) (found []effect) {
	if c.Requirements == nil {
		return nil
	}
	// Other routes are affected through the addresses of a protected cluster.
	wide := c.touches(plan.ListenerPrefix, "gateway/config/https") || slices.ContainsFunc(c.changes, c.Requirements.DependsOn)
	for r := range c.routes(wide) {
		for _, related := range c.Requirements.Of(r) {
			field := related.NeverMetBy(requirement.NewRoute(c.After.Settings, r))
			if field == "" || !related.All || !related.Enforced() || !hasContent(r) {
				continue
			}
			problem := fmt.Sprintf("its requests always receive 403, because they can't meet %s of requirement %q", field, related.ID)
			if related.ByAddress {
				problem += ", which protects a cluster with the same address"
			}
			found = append(found, keyEffect(r.Key, problem, related.Key))
		}
	}
	return found
}

// unprotectedAddresses finds the routes that reach a protected service by an address that it has announced.
func unprotectedAddresses(c *Change) (found []effect) {
	if c.Requirements == nil {
		return nil
	}
	for r := range c.routes(slices.ContainsFunc(c.changes, c.Requirements.DependsOn)) {
		for _, cluster := range r.Forwards() {
			for _, missing := range c.Requirements.Missing(cluster) {
				problem := fmt.Sprintf("is not protected by requirement %q, because it lists an address that the protected service only announces", missing.ID)
				found = append(found, keyEffect(r.Key, problem, missing.Key))
			}
		}
	}
	return found
}
