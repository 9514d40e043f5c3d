package effects

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// rule finds one kind of effect. Each has a row in docs/reference/findings.md.
type rule struct {
	code     string
	severity finding.Severity
	remedy   string // for the effects that have none of their own
	// find returns what the change does. It need not sort, merge or filter that.
	find func(*Change) []effect
	// state is set if find describes only the state after the change. It is then also a rule of lint, for which all verdicts
	// count as changed. Review runs it on the opposite change too, and keeps what is new.
	state bool
}

// effect is what a rule has found. Effects that differ only in Key share a line.
type effect struct {
	spec.Fault // Key is the key to change
	// others has the further keys that the text names. A token that may not read one of them doesn't get the text.
	others []string
	remedy string
}

// effectsOf converts faults that name no other key.
func effectsOf(faults []spec.Fault) (found []effect) {
	for _, f := range faults {
		found = append(found, effect{Fault: f})
	}
	return found
}

// These codes are also for what callers find, because two plans don't show it: see Of.
const (
	RestrictionEnded = "restriction_ended"
	RolloutOpens     = "rollout_opens"
	ListenerReached  = "listener_reached"
	RequestsTaken    = "requests_taken"
	NotReviewed      = "not_reviewed"
)

// TenantMissing is the code for routes whose requests have no tenant, or an unknown one.
const TenantMissing = "tenant_missing"

// ofPlans returns the rule for a function that compares two plans.
func ofPlans(compare func(before, after *plan.Plan) spec.Faults) func(*Change) []effect {
	return func(c *Change) []effect { return effectsOf(compare(c.Before, c.After)) }
}

var rules = []rule{
	// Access
	{code: RestrictionBypassed, severity: finding.Warning, find: bypasses, state: true, remedy: "restrict it too, or close those paths with another route; if it is meant to be more open, set allowAnonymous"},
	{code: "requests_opened", severity: finding.Warning, find: openedRequests, remedy: "unless that is intended, give this route the earlier restrictions"},
	{code: "requirement_refuses", severity: finding.Warning, find: refusedRoutes, state: true, remedy: "give the route what the requirement demands, or delete the route"},
	{code: "tenant_chosen", severity: finding.Warning, find: chosenTenants, state: true, remedy: "set override: allowlist, which refuses such tokens, or remove claim from resolvers if all users may use all tenants"},

	// Quotas and limits
	{code: "quota_left", severity: finding.Warning, find: leftQuotas, remedy: "give this route the earlier limits and authentication"},
	eachTrap("limit_miscounts", (*linter).uncountedHeader, afterKeys(plan.TenancyKey)).warning(),
	{code: "quota_changed", severity: finding.Warning, find: ofPlans(plan.QuotaNotices)},

	// Certificates and credentials
	{code: "certificate_lost", severity: finding.Warning, find: lostCertificates, remedy: "store one for this host with agent certs set"},
	{code: "certificate_untrusted", severity: finding.Warning, find: untrustedCertificates, remedy: "check its chain, or set backendsOnly if it is meant for a backend"},
	lintOnly("certificate_missing", (*linter).lintCertificates),
	lintOnly("certificate_redundant", (*linter).lintCovered),
	{code: "consumer_locked_out", severity: finding.Warning, find: lockedOut, remedy: "add this route to their routes, unless that is intended"},
	{code: "credential_revived", severity: finding.Warning, find: revivedCredentials, remedy: "remove it from the files, and use agent consumers revoke"},
	{code: prefixesOverlap, severity: finding.Warning, remedy: "give teams names of which neither begins with the other"},
	{code: "manager_changed", severity: finding.Warning, find: takenKeys, remedy: "remove it from the files of one of them"},

	// Requirements and tenants
	{code: "requirement_weakened", severity: finding.Warning, find: weakenedRequirements},
	{code: "requirement_weakened", severity: finding.Warning, find: leftBehind, remedy: "let it name the cluster, or delete it"},
	{code: "requirement_misses", severity: finding.Warning, state: true, find: missedByRequirements, remedy: "try a request with agent routes explain"},
	{code: "requirement_misses", severity: finding.Warning, state: true, find: unknownInRequirements, remedy: "check its spelling"},
	{code: "tenant_on_all_hosts", severity: finding.Warning, find: tenantsOnAllHosts, remedy: "check that you trust whoever runs them"},

	// Routing and settings
	{code: "redirect_loop", severity: finding.Warning, find: redirectLoops, state: true, remedy: "change the target, or narrow the route: with exactPath if it adds a slash, or listeners if it changes the scheme"},

	// Keys, files and nodes
	{code: RestrictionEnded, severity: finding.Warning, find: endedRestrictions(false)},
	{code: "route_removed", severity: finding.Info, find: endedRestrictions(true)},
	{code: "plan_lost", severity: finding.Warning, find: eachEdit((*Change).LostPlan)},
	{code: "service_published", severity: finding.Warning, find: ofPlans(plan.Published)},
	{code: "tenant_shared", severity: finding.Warning, find: ofPlans(plan.NewlyShared)},
	{code: "hidden_by_store", severity: finding.Warning, find: hiddenByStore, remedy: "make the same change to the key, or delete the key"},
	{code: RolloutOpens, severity: finding.Warning},
	{code: ListenerReached, severity: finding.Warning},
	{code: NotReviewed, severity: finding.Warning},
	{code: RequestsTaken, severity: finding.Info, find: takenRequests},
	{code: "file_replaced", severity: finding.Info, find: eachEdit((*Change).replacesFile)},

	// Lint
	{code: "route_unreachable", severity: finding.Info, state: true, find: unservedRoutes},
	{code: "route_unreachable", severity: finding.Info, state: true, find: shadowedRoutes},
	eachRoute("route_unreachable", (*linter).hiddenByProbe, afterKeys(readyKey)),
	eachTrap("route_unreachable", (*linter).endedSchedule, nil),
	eachTrap("route_unreachable", (*linter).belowTenantPrefix, afterKeys(plan.TenancyKey)),
	eachRoute("route_unreachable", (*linter).lintConditions, nil),
	eachTrap("clients_refused", (*linter).closedWhileInactive, besideSchedules),
	eachTrap("clients_refused", (*linter).closedToTenant, afterTenantClusters),
	eachTrap("clients_refused", (*linter).closedDownloads, afterTenantClusters),
	eachTrap("clients_refused", (*linter).closedToAllowedClients, afterKeys(accessKey)),
	eachTrap("clients_refused", (*linter).closedToSocket, afterKeys(accessKey)),
	eachTrap("clients_refused", (*linter).closedToConsumers, afterConsumers),
	eachValue("clients_refused", "gateway/config/https", (*linter).lintPlainPort, plan.ListenerPrefix),
	eachTrap(TenantMissing, (*linter).closedWithoutTenant, afterTenantNames),
	eachRoute("tenant_shared", (*linter).partlyShared, nil).warning(),
	eachTrap("check_skipped", (*linter).openWithoutCertificate, afterKeys(plan.ListenerPrefix)).warning(),
	eachTrap("check_skipped", (*linter).removedProof, afterKeys(authKey, plan.IdentityKey)).warning(),
	eachRoute("quota_uncounted", (*linter).uncountedQuotas, nil).warning(),
	eachValue("quota_uncounted", edgeKey, (*linter).lintEdgeQuota).warning(),
	eachValue("wide_exemption", edgeKey, (*linter).lintExemptions),
	eachTrap("fault_injected", (*linter).injectedFault, nil),
	eachTrap("no_effect", (*linter).unusedLifetime, afterKeys(authKey)),
	eachTrap("no_effect", (*linter).cappedBody, afterKeys(edgeKey)),
	eachTrap("no_effect", (*linter).cappedTimeout, afterKeys(timeoutsKey)),
	eachTrap("no_effect", (*linter).lateRetry, afterKeys(timeoutsKey)),
	eachTrap("no_effect", (*linter).lateComments, afterKeys(timeoutsKey)),
	eachValue("no_effect", plan.ConsumerPrefix, (*linter).lintConsumer),
	eachValue("no_effect", plan.TenantPrefix, (*linter).lintTenant),
	eachValue("no_effect", plan.PolicyPrefix, (*linter).lintPolicy, plan.TenancyKey),
	eachValue("no_effect", plan.CertificatePrefix, (*linter).lintCertificate),
	eachValue("no_effect", plan.MaintenanceKey, (*linter).lintMaintenance),
	eachValue("no_effect", plan.TenancyKey, (*linter).lintTenancy, headersKey),
	eachValue("no_effect", plan.IdentityKey, (*linter).lintIdentity, headersKey),
	eachValue("no_effect", headersKey, (*linter).lintAddressHeader),
	eachValue("no_effect", authKey, (*linter).lintProviderPlans),
	eachValue("no_effect", readyKey, (*linter).lintRequired, plan.ClusterPrefix, plan.RoutePrefix),
	lintOnly("no_effect", (*linter).unusedPlans),
	lintOnly("no_effect", (*linter).removedHeaders),
	lintOnly(RestrictionEnded, (*linter).lintReplacedListeners).warning(),
	eachValue("destinations", plan.ClusterPrefix, (*linter).lintCluster),
	eachRoute("destinations", (*linter).lintBackends, nil),
	eachRoute("missing_on_node", (*linter).lintFiles, nil),
	eachRoute("missing_on_node", (*linter).lintListeners, nil),
	eachValue("missing_on_node", plan.ListenerPrefix, (*linter).lintListener),
	eachValue("missing_on_node", plan.ErrorPagesKey, (*linter).lintPages),
	eachValue("missing_on_node", "", (*linter).lintSockets),
}
