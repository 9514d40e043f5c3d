package analysis

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// rule is one check of a review or a lint. Its code has a row in docs/reference/findings.md.
type rule struct {
	code     string
	severity finding.Severity
	remedy   string // for the effects that have none of their own
	// find returns the rule's findings, in any order and with duplicates. It is nil for a code whose findings callers pass to Of.
	find func(*Change) []effect
	// state is set for a state rule, whose find looks only at the configuration after the change. Lint runs these rules, with all
	// keys counting as changed. Review keeps only their findings that are new.
	state bool
}

func warning(code string, find func(*Change) []effect, remedy string) rule {
	return rule{code: code, severity: finding.Warning, find: find, remedy: remedy}
}

func info(code string, find func(*Change) []effect) rule {
	return rule{code: code, severity: finding.Info, find: find}
}

func (r rule) ofState() rule {
	r.state = true
	return r
}

// effect is a finding as a rule returns it, before it gets the rule's code and severity. Effects that differ only in Key are
// printed as one line.
type effect struct {
	spec.Fault // Key is the key to change
	// others has the further keys that the text names. A token that may not read one of them doesn't get the text.
	others []string
	remedy string
	// code and severity replace those of the rule, unless they are empty.
	code     string
	severity finding.Severity
	opens    []finding.Place
	stricter string // for a bypass, the key of the strict route
}

// as turns e into the strict finding with a code, unless that is "".
func (e effect) as(code string) effect {
	if code != "" {
		e.code, e.severity = code, finding.Info
	}
	return e
}

func keyEffect(key, problem string, others ...string) effect {
	return fieldEffect(key, "", "", problem, others...)
}

func fieldEffect(key, field, value, problem string, others ...string) effect {
	return effect{Fault: spec.Fault{Key: key, Field: field, Value: value, Problem: problem}, others: others}
}

// effectsOf converts faults that name no other key.
func effectsOf(faults []spec.Fault) (found []effect) {
	for _, f := range faults {
		found = append(found, effect{Fault: f})
	}
	return found
}

// These codes are exported for callers that find such a problem themselves, and report it with Of.
const (
	RestrictionEnded = "restriction_ended"
	RolloutOpens     = "rollout_opens"
	ListenerReached  = "listener_reached"
	RequestsTaken    = "requests_taken"
	NotReviewed      = "not_reviewed"
	AdminNeeded      = "admin_needed"
)

const (
	requirementRefuses = "requirement_refuses"
	guardConflict      = "guard_conflict"
	requestsOpened     = "requests_opened"
	tenantShared       = "tenant_shared"
	demandsReduced     = "demands_reduced"
	requestsUnserved   = "requests_unserved"
)

// IsStrict reports whether a finding fails agent config diff --check --strict, although it is no warning.
func IsStrict(code string) bool { return code == demandsReduced || code == requestsUnserved }

// TenantMissing is the code for routes whose requests have no tenant, or an unknown one.
const TenantMissing = "tenant_missing"

var rules = []rule{
	// Access
	warning(RestrictionBypassed, bypasses, bypassRemedy).ofState(),
	warning(requestsOpened, openedRequests, "unless that is intended, give this route the earlier restrictions"),
	{code: requestsOpened, severity: finding.Critical, find: openings},
	{code: RestrictionBypassed, severity: finding.Critical, find: takenFromHosts},
	{code: RestrictionBypassed, severity: finding.Critical, find: unknownToOlderNodes},
	{code: guardConflict, severity: finding.Critical, find: conflictingGuards, state: true},
	info("access_inherited", inheritedAccess),
	warning(RestrictionBypassed, closedByFiles, "").ofState(),
	warning("check_skipped", publicInsidePrivate, "").ofState(),
	info("no_effect", missedSites).ofState(),
	warning(requirementRefuses, refusedRoutes, "give the route what the requirement demands, or delete the route").ofState(),
	info(demandsReduced, changedDemands),
	info(demandsReduced, reopenedPaths),
	info(demandsReduced, forgeableAddresses),
	info(requestsUnserved, lostHosts),
	info(requestsUnserved, lostDestinations),
	info(requestsUnserved, withdrawnServices),
	info(requestsUnserved, endedKeys),

	// Quotas and limits
	warning("quota_left", leftQuotas, "give this route the earlier limits and authentication"),
	eachRoute("limit_miscounts", (*linter).uncountedHeader, afterKeys(plan.TenancyKey)).warning(),
	warning("quota_changed", changedQuotas, ""),

	// Certificates and credentials
	warning("certificate_lost", lostCertificates, "store one for this host with agent certs set"),
	warning("certificate_untrusted", untrustedCertificates, "check its chain, or set backendsOnly if it is meant for a backend"),
	lintOnly("certificate_missing", (*linter).lintCertificates),
	lintOnly("certificate_redundant", (*linter).lintCovered),
	eachValue("certificate_usage", plan.ClusterPrefix, (*linter).lintClientUsage),
	eachValueAfter("revocation_list_ignored", "", (*linter).lintRevocationLists, afterRevocationLists),
	warning("consumer_locked_out", lockedOut, "add this route to their routes, unless that is intended"),
	warning("credential_revived", revivedCredentials, "remove it from the files, and use agent consumers revoke"),
	warning(prefixesOverlap, nil, "give teams names of which neither begins with the other"),
	warning("manager_changed", takenKeys, "remove it from the files of one of them"),

	// Requirements and tenants
	warning("requirement_weakened", weakenedRequirements, ""),
	warning("requirement_weakened", leftBehind, "let it name the cluster, or delete it"),
	warning("requirement_misses", missedByRequirements, "try a request with agent routes explain").ofState(),
	warning("requirement_misses", unknownInRequirements, "check its spelling").ofState(),
	warning("tenant_on_all_hosts", tenantsOnAllHosts, "check that you trust whoever runs them"),
	warning("requirement_misses", unprotectedAddresses, "name the service with cluster, or add this route's cluster to the requirement").ofState(),

	// Routing and settings
	{code: maintenanceBypassed, severity: finding.Critical, find: bypassedMaintenance, state: true, remedy: "use the cluster under maintenance, or put the other one under maintenance first"},
	{code: versionMissing, severity: finding.Critical, find: missingVersions, remedy: "start an instance of that version first, or name one that runs"},
	{code: "hold_left", severity: finding.Info, find: leftHolds, remedy: "to switch during a hold, change only the route's cluster, or the cluster's destinations"},
	{code: "probe_removed", severity: finding.Info, find: removedProbes, remedy: "check that load balancers and keepalived ask for a path that remains, or they take all nodes out of service"},
	warning("redirect_loop", redirectLoops, "change the target, or narrow the route: with exactPath if it adds a slash, or listeners if it changes the scheme").ofState(),

	// Keys, files and nodes
	warning(RestrictionEnded, endedRestrictions(false), ""),
	info("route_removed", endedRestrictions(true)),
	warning("plan_lost", eachEdit((*Change).lostPlan), ""),
	warning("service_published", publishedServices, ""),
	{code: tenantShared, severity: finding.Critical, find: sharedTenants},
	warning("hidden_by_store", hiddenByStore, "make the same change to the key, or delete the key"),
	warning(RolloutOpens, nil, ""),
	warning(ListenerReached, nil, ""),
	warning(NotReviewed, nil, ""),
	info(AdminNeeded, nil),
	info(RequestsTaken, takenRequests),
	info("file_replaced", eachEdit((*Change).replacesFile)),
	info("defaults_changed", changedDefaults),
	{code: "profile_replaced", severity: finding.Info, find: replacedProfileBreakers, remedy: "to keep the profile's values, set resilience.circuitBreaker=null"},
	info("announcement_hidden", hiddenAnnouncements),
	info("announcement_hidden", hiddenInstances),

	// Lint
	info("route_unreachable", unservedRoutes).ofState(),
	info("route_unreachable", shadowedRoutes).ofState(),
	eachRoute("route_unreachable", (*linter).hiddenByProbe, afterKeys(readyKey)),
	eachRoute("route_unreachable", (*linter).endedSchedule, nil),
	eachRoute("route_unreachable", (*linter).belowTenantPrefix, afterKeys(plan.TenancyKey)),
	eachRoute("route_unreachable", (*linter).lintConditions, nil),
	eachRoute("clients_refused", (*linter).closedWhileInactive, besideSchedules),
	eachRoute("clients_refused", (*linter).closedToTenant, afterTenantClusters),
	eachRoute("clients_refused", (*linter).closedDownloads, afterTenantClusters),
	eachRoute("clients_refused", (*linter).closedToAllowedClients, afterKeys(accessKey)),
	eachRoute("clients_refused", (*linter).closedToSocket, afterKeys(accessKey)),
	eachRoute("clients_refused", (*linter).closedToConsumers, afterConsumers),
	eachValue("clients_refused", "gateway/config/https", (*linter).lintPlainPort, plan.ListenerPrefix),
	eachValue("clients_refused", authKey, (*linter).lintSharedKeys, plan.SecretPrefix),
	eachRoute(TenantMissing, (*linter).closedWithoutTenant, afterTenantNames),
	eachRoute(tenantShared, (*linter).partlyShared, nil).warning(),
	eachRoute("check_skipped", (*linter).openWithoutCertificate, afterKeys(plan.ListenerPrefix)).warning(),
	eachRoute("check_skipped", (*linter).removedProof, afterKeys(authKey, plan.IdentityKey)).warning(),
	eachRoute("quota_uncounted", (*linter).uncountedQuotas, nil).warning(),
	eachValue("quota_uncounted", edgeKey, (*linter).lintEdgeQuota).warning(),
	eachValue("wide_exemption", edgeKey, (*linter).lintExemptions),
	eachRoute("fault_injected", (*linter).injectedFault, nil),
	eachRoute("no_effect", (*linter).unusedLifetime, afterKeys(authKey)),
	eachRoute("no_effect", (*linter).cappedBody, afterKeys(edgeKey)),
	eachRoute("no_effect", (*linter).cappedTimeout, afterKeys(timeoutsKey)),
	eachRoute("no_effect", (*linter).retryWithoutReasons, nil),
	eachRoute("no_effect", (*linter).lateRetry, afterKeys(timeoutsKey)),
	eachRoute("no_effect", (*linter).lateComments, afterKeys(timeoutsKey)),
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
	info("no_effect", overriddenBreakers).ofState(),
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
