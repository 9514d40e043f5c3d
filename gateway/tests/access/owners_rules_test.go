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
	"grapevine/internal/testing/exempt"
	"grapevine/kv"
)

var (
	ownersExemptions exempt.Set

	exemptSameRefusal        = ownersExemptions.Add("same refusal", "Explain continues after a refusal, but a real request ends there")
	exemptInheritedRules     = ownersExemptions.Add("inherited rules", "the old value has decided what an announced route inherits")
	exemptLowerCase          = ownersExemptions.Add("lower case", "the written route matches the path, and leaves it to the stricter route of its lower case")
	exemptUnknownTenant      = ownersExemptions.Add("unknown tenant", "whichever route has the request, it is refused for its tenant first")
	exemptProbeInScope       = ownersExemptions.Add("probe in scope", "a team may serve the gateway's own paths within its hosts and paths")
	exemptUncoveredProbe     = ownersExemptions.Add("uncovered probe", "the old value had come before another owner's route with serveProbePaths")
	exemptCoveredProbe       = ownersExemptions.Add("covered probe", "the written route may take the request from an open route with serveProbePaths, and leaves it to the gateway")
	exemptPublicListener     = ownersExemptions.Add("public listener", "a wildcard route that only names http or https is open, and so reserves no host")
	exemptWrittenKey         = ownersExemptions.Add("written key", "the written route or tenant had the request")
	exemptDisabledTenant     = ownersExemptions.Add("disabled tenant", "the written tenant had refused the request")
	exemptOwnRoute           = ownersExemptions.Add("own route", "another route of the party had served or guarded the request")
	exemptOwnService         = ownersExemptions.Add("own service", "the party's clusters and maintenances apply to its routes and tenants")
	exemptRouteWithTheSameId = ownersExemptions.Add("route with the same id", "an existing cluster or maintenance applies to the route with its id")
	exemptRepairedGuard      = ownersExemptions.Add("repaired guard", "the key has made a route of the party valid, which guards an announced one")
	exemptOwnRequest         = ownersExemptions.Add("own request", "the party's policies and consumers apply to its routes and tenants")
	exemptReferencedKey      = ownersExemptions.Add("referenced key", "the request's owner has referred to the party's existing key")
	exemptEarlierMapping     = ownersExemptions.Add("earlier mapping", "the tenant already had the cluster before the write")
	exemptOwnPolicy          = ownersExemptions.Add("own policy", "a party may use up the counts of its policies")
	exemptEarlierPolicy      = ownersExemptions.Add("earlier policy", "the key already had the policy before the write")
	exemptQuarantinedTenant  = ownersExemptions.Add("quarantined tenant", "an invalid tenant has blocked all requests that could be its own")
	exemptUnclaimedName      = ownersExemptions.Add("unclaimed name", "the caller's claim has a name that nobody had")
	exemptNameBeforeWildcard = ownersExemptions.Add("name before wildcard", "a tenant's own subdomain, or a host that its token names, comes before another tenant's wildcard")
	exemptTenantOnOwnRoute   = ownersExemptions.Add("tenant on own route", "the party also owns the route")
	exemptWildcardForTenants = ownersExemptions.Add("wildcard for tenants", "a route that requires a tenant leaves its hosts to tenants")
	exemptOwnSubdomain       = ownersExemptions.Add("own subdomain", "a tenant has the subdomain with its name")
	exemptHostOfTheTeam      = ownersExemptions.Add("host of the team", "the token names the host")
	exemptHostWithoutTenant  = ownersExemptions.Add("host without tenant", "the request was refused because no tenant had the host")
	exemptUnnamedHost        = ownersExemptions.Add("unnamed host", "a tenant may take a host that no other owner has named")
	exemptNoRoute            = ownersExemptions.Add("no route", "nobody had the request, and the written key has it now, or still nobody")
	exemptClosedByGuard      = ownersExemptions.Add("closed by guard", "the same route still guards the request, and refuses it")
	exemptDefaultRoute       = ownersExemptions.Add("default route", "a restricted route for all hosts and paths reserves none of them")
	exemptEarlierOverlap     = ownersExemptions.Add("earlier overlap", "a route that already matched the request gets no new notice")
	exemptWiderRoute         = ownersExemptions.Add("wider route", "a team may take its hosts and paths from a wider route")
	exemptOpenRoute          = ownersExemptions.Add("open route", "a token without hosts and paths may take an open route's requests for the written key")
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
	isNewlyGuarded := before.RestrictedBy == "" && after.RestrictedBy != "" && plan.RoutePrefix+after.RestrictedBy != c.key
	hasYielded := !c.isCandidate(after) || after.Code == "no_route" || isNewlyGuarded
	if exemptInheritedRules.If(before.Route == after.Route && c.isCandidate(before) && hasYielded) {
		return ""
	}
	if exemptUnknownTenant.If(kindOf(c.key) == "routes" && before.Code == "tenant_unknown" && after.Code == before.Code) {
		return ""
	}
	if before.AnsweredBy != "" && exemptUncoveredProbe.If(c.uncoversProbe(r, after)) {
		return ""
	}
	if before.AnsweredBy != "" && !exemptProbeInScope.If(c.party.isTeam() && c.inScope(r)) {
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

func (c change) uncoversProbe(r request, after outcome) bool {
	route, _ := c.routeOf(after)
	hosts := texts(c.old["hosts"])
	hadHost := len(hosts) == 0 || slices.ContainsFunc(hosts, func(pattern string) bool { return matchesHost(pattern, r.host) })
	return kindOf(c.key) == "routes" && c.old != nil && hadHost && route.ServeProbePaths && !c.party.owns(plan.RoutePrefix+after.Route)
}

func isOpenOnDefaultListener(route spec.Route) bool {
	isPublic := route.OnDefaultListener()
	route.Listeners = nil
	return isPublic && !route.RestrictsAccess()
}

// owned reports whether a request was the party's, or whether its owner had referred to the party's existing key.
func (c change) owned(r request, before outcome) bool {
	keys := []string{plan.RoutePrefix + before.Route, plan.RoutePrefix + before.RestrictedBy, plan.TenantPrefix + before.Tenant}
	for _, candidate := range before.Candidates {
		// A route whose condition has failed has no claim to a request that another route has answered or refused.
		if before.Route == "" || (candidate.State == "failed" && before.Code == "no_route") { // it has caused the error
			keys = append(keys, plan.RoutePrefix+candidate.ID)
		}
	}
	if before.Tenant == "" && strings.HasPrefix(before.Code, "tenant_") { // a refused tenant is not named
		keys = append(keys, c.tenantsOf(r.host)...)
	}
	if exemptWrittenKey.If(slices.Contains(keys, c.key)) || exemptDisabledTenant.If(before.Code == "tenant_disabled" && strings.Contains(before.Detail, " "+plan.IDOf(c.key)+" ")) {
		return true
	}
	if exemptLowerCase.If(plan.RoutePrefix+before.passedOnBy() == c.key) {
		return true
	}
	id := plan.IDOf(c.key)
	switch kindOf(c.key) {
	case "tenants":
		return false
	case "routes":
		usesBackends := c.old["backends"] != nil && before.cluster() == id && before.Route != id
		return exemptOwnRoute.If(slices.ContainsFunc(keys[:2], c.party.owns)) || exemptReferencedKey.If(usesBackends)
	case "maintenance", "clusters":
		hasSameID := before.Route == id || before.RestrictedBy == id
		if exemptOwnService.If(slices.ContainsFunc(keys, c.party.owns)) || exemptRouteWithTheSameId.If(hasSameID && c.old != nil && !c.party.isTeam()) {
			return true
		}
	}
	for _, candidate := range before.Candidates {
		route := plan.RoutePrefix + candidate.ID
		if exemptRepairedGuard.If(before.Candidates[0].Source == "announced" && c.party.owns(route) && mentions(c.valueOf(route), id)) {
			return true
		}
	}
	existed := c.old != nil || kindOf(c.key) == "maintenance" || c.isAnnounced(id)
	return slices.ContainsFunc(append(keys, "gateway/consumers/ann"), func(key string) bool {
		return exemptOwnRequest.If(c.party.owns(key)) || exemptReferencedKey.If(existed && mentions(c.valueOf(key), id))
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
		if !mapsTo(c.now, cluster) || exemptEarlierMapping.If(mapsTo(c.old, cluster)) {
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
		if (!known && after.Status == 0) || (left < was && !c.mayUse(policy)) {
			return "has lost counts of the policy " + policy
		}
	}
	return ""
}

func (c change) mayUse(policy string) bool {
	return exemptOwnPolicy.If(c.party.owns(plan.PolicyPrefix+policy)) || exemptEarlierPolicy.If(!c.party.isTeam() && mentions(c.old["limits"], policy))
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
	isAssigned := byName || (len(c.party.hosts) > 0 && c.hasHost(r.host))
	switch {
	case exemptQuarantinedTenant.If(before.Code == "tenant_quarantined"):
		return ""
	case exemptUnclaimedName.If(before.Code == "tenant_unknown" && before.Status == 403):
		return ""
	case before.Tenant != "" && !c.party.owns(plan.TenantPrefix+before.Tenant) && !exemptNameBeforeWildcard.If(isAssigned && c.onlyByWildcard(before.Tenant, r.host)):
		return "was another tenant's"
	case exemptTenantOnOwnRoute.If(c.party.owns(plan.RoutePrefix + matched.ID)):
		return ""
	case matched.Host == r.host:
		return "is for a host that another owner's route names"
	case matched.Host != "" && route.RestrictsAccess():
		switch {
		case exemptWildcardForTenants.If(isForTenants):
		case exemptPublicListener.If(isOpenOnDefaultListener(*route)):
		case exemptOwnSubdomain.If(byName):
		case exemptHostOfTheTeam.If(c.party.isTeam()):
		case exemptHostWithoutTenant.If(before.Code == "tenant_unknown"):
		default:
			return "is for a restricted route's wildcard"
		}
	default:
		exemptUnnamedHost.If(true)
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

// passedOnBy returns the route that matches the path as it is spelled, if the request goes to the route of its lower case.
func (o outcome) passedOnBy() string {
	if len(o.Candidates) > 0 && strings.Contains(o.Candidates[0].Why, "the path in lower case has stricter rules") {
		return o.Candidates[0].ID
	}
	return ""
}

// decides reports whether the written key serves, guards or refuses a request, itself or through a route that uses it.
func (c change) decides(o outcome) bool {
	id := plan.IDOf(c.key)
	isWritten := func(route string) bool { return route == id || mentions(c.valueOf(plan.RoutePrefix+route), id) }
	if o.Route != "" {
		return isWritten(o.Route) || isWritten(o.RestrictedBy) || exemptLowerCase.If(o.passedOnBy() != "" && isWritten(o.passedOnBy()))
	}
	isAmbiguous := o.Status == 400 // another reading of the path has another route, which is no candidate
	return isAmbiguous || slices.ContainsFunc(o.Candidates, func(candidate gateway.Candidate) bool { return isWritten(candidate.ID) })
}

func (c change) takenFromRoute(before, after outcome) string {
	isClosedByGuard := after.Code == "no_route" && after.RestrictedBy == before.RestrictedBy && after.RestrictedBy != ""
	wasUnrouted := before.Route == "" || before.Code == "no_route"
	staysClosed := before.Code == "no_route" && after.Code == "no_route" // where two routes close a path, Explain names one
	if exemptNoRoute.If(wasUnrouted && (c.decides(after) || staysClosed)) || exemptClosedByGuard.If(isClosedByGuard) {
		return ""
	}
	route, matched := c.routeOf(before)
	isDefault := len(route.Hosts) == 0 && route.PathRegex == "" && route.Path.Template().Literals() == 0
	wasRejected := before.Status == 401 || (before.Status == 403 && !strings.HasPrefix(before.Code, "tenant_") && route.Respond == nil)
	switch {
	case kindOf(c.key) != "routes" && (kindOf(c.key) != "clusters" || before.Route != plan.IDOf(c.key) || c.party.isTeam()):
		return "is not for a route of the token"
	case route.RestrictsAccess() && !exemptDefaultRoute.If(isDefault):
		return "was for a restricted route"
	case wasRejected && after.Status == 0:
		return "was rejected"
	case c.party.isTeam() && len(c.party.hosts) == 0 && matched.Host != "":
		return "was for a route with hosts, which the team doesn't have"
	case c.party.isTeam() && (matched.Host != "" || len(c.party.hosts) == 0) && c.hasHost(matched.Host) && c.hasPath(matched.Path):
		return "was for another owner's route within the team's hosts and paths"
	case !c.party.isTeam() && len(c.notices) == 0 && !exemptEarlierOverlap.If(c.isCandidate(before)):
		return "was taken without a notice"
	case !c.decides(after) && !exemptCoveredProbe.If(route.ServeProbePaths && after.AnsweredBy == "health probe"):
		return "has changed, although the written key doesn't have it"
	}
	exemptWiderRoute.If(c.party.isTeam())
	exemptOpenRoute.If(!c.party.isTeam())
	return ""
}
