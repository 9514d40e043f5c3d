package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout/unfinished"
)

// affectsRequirements reports whether requirements may treat unchanged routes differently, as through the addresses of a
// protected cluster. There must be requirements after the change.
func (c *Change) affectsRequirements() bool {
	return c.touches(plan.ListenerPrefix, "gateway/config/https") || slices.ContainsFunc(c.changes, c.Requirements.DependsOn)
}

// refusedRoutes finds the routes of which a requirement refuses every request.
func refusedRoutes(c *Change) (found []effect) {
	if c.Requirements == nil {
		return nil
	}
	for r := range c.routes(c.affectsRequirements()) {
		for _, related := range c.Requirements.Of(r) {
			field := related.NeverMetBy(requirement.NewRoute(c.After, r))
			isRecord := related.Key == string(unfinished.Key) // gateways serve the configuration without it
			if field == "" || !related.All || !related.Enforced() || !hasContent(r) || isRecord {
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
		for _, cluster := range c.After.ClustersOf(r) {
			for _, missing := range c.Requirements.Missing(cluster) {
				problem := fmt.Sprintf("is not protected by requirement %q, because it lists an address that the protected service only announces", missing.ID)
				found = append(found, keyEffect(r.Key, problem, missing.Key))
			}
		}
	}
	return found
}
