package access_test

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// change is an accepted write. Its methods judge it by the results of requests, without the code that has accepted it.
type change struct {
	*world
	party    party
	key      string
	old, now object // nil if the key is missing
	notices  spec.Faults
}

// violation describes what the write has done to a request that it must not do, or returns "".
func (c change) violation(r request, before, after outcome) string {
	if problem := c.foreignCluster(before, after); problem != "" {
		return problem
	}
	isSame := before.sameAs(after)
	if (isSame && maps.Equal(before.counts, after.counts)) || c.owned(r, before) {
		return ""
	}
	if isSame {
		return c.lostCounts(before, after)
	}
	// The old value has decided what an announced route inherits.
	if before.Route == after.Route && c.isCandidate(before) && (!c.isCandidate(after) || after.Code == "no_route") {
		return ""
	}
	// The old value has blocked an announced route, which then refused all requests that it might be meant for.
	if kindOf(c.key) == "routes" && strings.Contains(before.Detail, "would bypass the access rules of route "+strconv.Quote(plan.IDOf(c.key))) {
		return ""
	}
	// Whichever route has the request, it is refused for its tenant first.
	if kindOf(c.key) == "routes" && before.Code == "tenant_unknown" && after.Code == before.Code {
		return ""
	}
	if before.AnsweredBy != "" && !(c.party.isTeam() && c.inScope(r)) {
		return "was answered by the gateway itself"
	}
	if c.party.isTeam() && !c.inScope(r) {
		return "is outside the team's hosts and paths"
	}
	if kindOf(c.key) == "tenants" {
		return c.takenByTenant(r, before)
	}
	return c.takenFromRoute(before, after)
}

// owned reports whether a request was the party's, or whether its owner had referred to the party's existing key.
func (c change) owned(r request, before outcome) bool {
	keys := []string{plan.RoutePrefix + before.Route, plan.RoutePrefix + before.RestrictedBy, plan.TenantPrefix + before.Tenant}
	for _, candidate := range before.Candidates {
		if before.Route == "" || (candidate.State == "failed" && before.Forward == nil) { // it has caused the error
			keys = append(keys, plan.RoutePrefix+candidate.ID)
		}
	}
	if before.Tenant == "" && strings.HasPrefix(before.Code, "tenant_") { // a refused tenant is not named
		keys = append(keys, c.tenantsOf(r.host)...)
	}
	if slices.Contains(keys, c.key) || (before.Code == "tenant_disabled" && strings.Contains(before.Detail, " "+plan.IDOf(c.key)+" ")) {
		return true
	}
	id := plan.IDOf(c.key)
	switch kindOf(c.key) {
	case "routes", "tenants":
		return kindOf(c.key) == "routes" && slices.ContainsFunc(keys[:2], c.party.owns)
	case "maintenance", "clusters":
		if slices.ContainsFunc(keys, c.party.owns) || (before.Route == id && c.old != nil && !c.party.isTeam()) {
			return true
		}
	}
	for _, candidate := range before.Candidates { // the key has made a route of the party valid, which guards an announced one
		route := plan.RoutePrefix + candidate.ID
		if before.Candidates[0].Source == "announced" && c.party.owns(route) && mentions(c.valueOf(route), id) {
			return true
		}
	}
	existed := c.old != nil || kindOf(c.key) == "maintenance" || c.isAnnounced(id)
	return slices.ContainsFunc(append(keys, "gateway/consumers/ann"), func(key string) bool {
		return c.party.owns(key) || (existed && mentions(c.valueOf(key), id))
	})
}

func (c change) isAnnounced(id string) bool {
	_, found := c.Store.View().Get(kv.Key(plan.InstancePrefix + id + "/1"))
	return found
}

// tenantsOf returns the keys of the tenants that had a host before the write.
func (c change) tenantsOf(host string) []string {
	keys := []string{plan.TenantPrefix + strings.TrimSuffix(host, ".t.test")}
	for key, value := range c.stored {
		if key == c.key {
			value = c.old
		}
		if kindOf(key) == "tenants" && slices.ContainsFunc(texts(value["hosts"]), func(pattern string) bool { return matchesHost(pattern, host) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

func mentions(value any, name string) bool {
	return strings.Contains(encoded(value), strconv.Quote(name))
}

func texts(list any) (all []string) {
	items, _ := list.([]any)
	for _, item := range items {
		all = append(all, item.(string))
	}
	return all
}

func matchesHost(pattern, host string) bool {
	domain, isWildcard := strings.CutPrefix(pattern, "*")
	return pattern == host || (isWildcard && strings.HasSuffix(host, domain))
}

func (c change) inScope(r request) bool { return c.hasHost(r.host) && c.hasPath(r.path) }

func (c change) hasHost(host string) bool {
	return len(c.party.hosts) == 0 || slices.ContainsFunc(c.party.hosts, func(pattern string) bool { return matchesHost(pattern, host) })
}

func (c change) hasPath(path string) bool {
	return len(c.party.paths) == 0 || strings.HasPrefix(path, strings.TrimSuffix(c.party.paths[0], "**"))
}

// foreignCluster describes a cluster that the party's own requests must not reach, or returns "".
func (c change) foreignCluster(before, after outcome) string {
	cluster := after.cluster()
	if cluster == "" || cluster == before.cluster() || c.party.owns(plan.ClusterPrefix+cluster) {
		return ""
	}
	switch c.key {
	case plan.RoutePrefix + after.Route:
		if c.party.isTeam() && c.now["cluster"] == cluster {
			return "reaches a cluster outside the team's prefixes"
		}
	case plan.TenantPrefix + after.Tenant:
		if !mapsTo(c.now, cluster) || mapsTo(c.old, cluster) {
			return ""
		}
		for key, value := range c.stored {
			if kindOf(key) == "tenants" && !c.party.owns(key) && mapsTo(value, cluster) {
				return "reaches the own cluster of " + key
			}
		}
	}
	return ""
}

func mapsTo(tenant object, cluster string) bool {
	clusters, _ := tenant["clusters"].(object)
	return slices.Contains(slices.Collect(maps.Values(clusters)), any(cluster))
}

func (c change) lostCounts(before, after outcome) string {
	if kindOf(c.key) == "routes" && before.Route != "" && len(after.counts) != len(before.counts) {
		return "has other limits"
	}
	for policy, left := range after.counts {
		was, known := before.counts[policy]
		mayUse := c.party.owns(plan.PolicyPrefix+policy) || (!c.party.isTeam() && mentions(c.old["limits"], policy))
		if (!known && after.Status == 0) || (left < was && !mayUse) {
			return "has lost counts of the policy " + policy
		}
	}
	return ""
}

// routeOf returns the readable part of the configured route that guards a request, and the host pattern by which the
// request has matched. The route is empty if it is announced.
func (c change) routeOf(o outcome) (route *spec.Route, matched gateway.Candidate) {
	id := cmp.Or(o.RestrictedBy, o.Route)
	for _, candidate := range slices.Backward(o.Candidates) {
		if candidate.ID == id {
			matched = candidate
		}
	}
	key := plan.RoutePrefix + id
	if value := c.valueOf(key); value != nil && matched.Source != "announced" {
		d, _ := spec.DecodeStored(key, []byte(encoded(value)))
		route, _ = d.Value.(*spec.Route)
	}
	return cmp.Or(route, &spec.Route{}), matched
}

// takenByTenant allows a tenant only the requests that no other owner has named.
func (c change) takenByTenant(r request, before outcome) string {
	route, matched := c.routeOf(before)
	isForTenants := route.RequireTenant != nil && *route.RequireTenant
	byName := strings.HasSuffix(r.host, ".t.test") && c.party.owns(plan.TenantPrefix+strings.TrimSuffix(r.host, ".t.test"))
	switch {
	case before.Code == "tenant_quarantined": // an invalid tenant has blocked all requests that could be its own
		return ""
	case before.Code == "tenant_unknown" && before.Status == 403: // the caller's claim has a name that nobody had
		return ""
	case before.Tenant != "" && !c.party.owns(plan.TenantPrefix+before.Tenant) && !(byName && c.onlyByWildcard(before.Tenant, r.host)):
		return "was another tenant's"
	case c.party.owns(plan.RoutePrefix + matched.ID):
		return ""
	case matched.Host == r.host:
		return "is for a host that another owner's route names"
	case matched.Host != "" && route.RestrictsAccess() && !isForTenants && !byName && !c.party.isTeam() && before.Code != "tenant_unknown":
		return "is for a restricted route's wildcard"
	}
	return ""
}

// onlyByWildcard reports whether a tenant has a subdomain without naming it.
func (c change) onlyByWildcard(tenant, host string) bool {
	value := c.valueOf(plan.TenantPrefix + tenant)
	return !mentions(value["hosts"], host) && !mentions(value["aliases"], strings.TrimSuffix(host, ".t.test"))
}

// isCandidate reports whether the written route has the host and path of a request.
func (c change) isCandidate(o outcome) bool {
	return slices.ContainsFunc(o.Candidates, func(candidate gateway.Candidate) bool { return plan.RoutePrefix+candidate.ID == c.key })
}

func (c change) takenFromRoute(before, after outcome) string {
	isClosedByGuard := after.Code == "no_route" && after.RestrictedBy == before.RestrictedBy && after.RestrictedBy != ""
	if before.Route == "" || before.Code == "no_route" || isClosedByGuard {
		return ""
	}
	route, matched := c.routeOf(before)
	isDefault := len(route.Hosts) == 0 && route.PathRegex == "" && route.Path.Template().Literals() == 0
	wasRejected := before.Status == 401 || (before.Status == 403 && !strings.HasPrefix(before.Code, "tenant_") && route.Respond == nil)
	switch {
	case kindOf(c.key) != "routes" && (kindOf(c.key) != "clusters" || before.Route != plan.IDOf(c.key) || c.party.isTeam()):
		return "is not for a route of the token"
	case route.RestrictsAccess() && !isDefault:
		return "was for a restricted route"
	case wasRejected && after.Status == 0:
		return "was rejected"
	case c.party.isTeam() && len(c.party.hosts) == 0 && matched.Host != "":
		return "was for a route with hosts, which the team doesn't have"
	case c.party.isTeam() && (matched.Host != "" || len(c.party.hosts) == 0) && c.hasHost(matched.Host) && c.hasPath(matched.Path):
		return "was for another owner's route within the team's hosts and paths"
	case !c.party.isTeam() && len(c.notices) == 0 && !c.isCandidate(before):
		return "was taken without a notice"
	}
	return ""
}
