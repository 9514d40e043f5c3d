package analysis

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// This file has the lint rules for limits and durations that have no effect. rules.go gives each its code.

// unusedLifetime finds a cache.lifetime that never applies, because all requests of the route are authenticated.
func (s *linter) unusedLifetime(r *plan.Route) {
	own, rule := r.Spec, r.Tokens
	if !own.Cache.IsEnabled() || own.Cache.Lifetime == nil || *own.Cache.Lifetime == 0 {
		return
	}
	const problem = "has no effect, because every request has an identity: let the backend send public or s-maxage"
	hasCredential := own.Credentials != nil || (rule != nil && rule.Mode == spec.ModeRequired)
	knowsCallers := own.Credentials != nil || rule != nil || own.ClientCertificate != nil // perCaller needs one of these
	switch {
	case hasCredential && !own.Cache.PerCaller:
		s.report("cache.lifetime", "", problem+", or set cache.perCaller")
	case own.ForwardAuth != nil && (!own.Cache.PerCaller || !knowsCallers):
		s.report("cache.lifetime", "", problem)
	}
}

// cappedBody finds a limit for request bodies that is above the limit for all routes.
func (s *linter) cappedBody(r *plan.Route) {
	own := r.Spec
	if len(own.Listeners) > 0 || !s.exceedsEdge(own.Limits, slices.Values(own.ServedOn())) { // other nodes may give named listeners their own limits
		return
	}
	s.report("limits.maxBodyBytes", own.Limits.MaxBodyBytes.String(),
		"has no effect: raise maxBodyBytes of "+edgeKey+", which limits all routes to "+s.plan.Settings.Edge.MaxBodyBytes.String())
}

// exceedsEdge reports whether limits, which may be nil, allow larger bodies than gateway/config/edge does, and none of
// the listeners replaces that section.
func (s *linter) exceedsEdge(limits *spec.Limits, listeners iter.Seq[spec.ListenerName]) bool {
	edge := &s.plan.Settings.Edge
	enabled := edge.Enabled == nil || *edge.Enabled
	if !enabled || limits == nil || edge.MaxBodyBytes == 0 || limits.MaxBodyBytes <= edge.MaxBodyBytes {
		return false
	}
	for name := range listeners {
		if l := s.plan.Settings.Listeners[name].Spec; l != nil && l.Edge != nil {
			return false
		}
	}
	return true
}

// cappedTimeout finds a timeout of a route or its cluster that is above the cap for all routes.
func (s *linter) cappedTimeout(r *plan.Route) {
	const problem = "is limited to the cap in " + timeoutsKey + ", after which clients receive 504: raise cap"
	limit, own := s.plan.Settings.Timeouts.Cap, r.Spec.Timeout
	if limit == 0 {
		return
	}
	if own > limit {
		s.report("timeout", own.String(), problem)
		return
	}
	for _, c := range r.Forwards() {
		if resilience := c.Policy.Resilience; own == 0 && resilience != nil && resilience.Timeout > limit {
			s.report("", "", "resilience.timeout of its cluster "+problem)
			return
		}
	}
}

// retryWithoutReasons finds retry.attempts without retry.on, which repeats fewer requests than its author probably expects.
func (s *linter) retryWithoutReasons(r *plan.Route) {
	if retry := r.Spec.Retry; retry != nil && retry.Attempts > 0 && retry.On == nil {
		s.report("retry.attempts", "", "alone repeats only requests that reach no backend: "+
			"set retry.on=[connect,reset] to repeat a GET whose connection breaks too, or retry.on=connect to keep this")
	}
}

// lateRetry finds a perTryTimeout that uses up the whole timeout of the request.
func (s *linter) lateRetry(r *plan.Route) {
	retry := r.Spec.Retry
	if retry == nil || retry.Attempts == 0 || !slices.Contains(retry.On, "timeout") {
		return
	}
	for _, c := range r.Forwards() {
		if time.Duration(retry.PerTryTimeout) >= s.plan.Settings.Bounds(r.Spec, c.Policy).Timeout {
			s.report("retry.perTryTimeout", retry.PerTryTimeout.String(), "leaves no time for a retry, "+
				"because timeout limits all attempts together: lower it, or raise timeout")
			return
		}
	}
}

// lateComments finds keepAliveComments that would be sent only after idleTimeout has ended the stream.
func (s *linter) lateComments(r *plan.Route) {
	own := r.Spec
	if own.KeepAliveComments == 0 || time.Duration(own.KeepAliveComments) < s.plan.Settings.Bounds(own, new(spec.Cluster)).Idle {
		return
	}
	s.report("keepAliveComments", own.KeepAliveComments.String(), "has no effect, "+
		"because idleTimeout ends a silent stream first: lower it, or raise idleTimeout")
}

// lintPolicy reports a fault if a rate limit counts requests by tenant, but tenants are not configured. Such a rate
// limit has no effect.
func (s *linter) lintPolicy(p *spec.Policy) {
	if p.By != "tenant" || s.plan.Settings.Tenancy != nil || s.plan.Settings.TenancyBroken {
		return
	}
	s.report("by", "tenant", "has no effect: set gateway/config/tenancy, which defines how the tenant of a request is determined")
}

// lintPlan reports a fault if a field names a policy that can't be a plan.
func (s *linter) lintPlan(field string, name spec.Name) {
	problem := "there is no valid policy of this name"
	switch policy := s.plan.Policy(name); {
	case name == "", policy != nil && policy.By == "caller":
		return
	case policy != nil:
		problem = "the policy must have by=caller"
	}
	s.report(field, string(name), "has no effect, so the policies of the routes apply: "+problem)
}

// lintEdgeQuota finds a quota in the rate limit of gateway/config/edge that can't count, because it needs the caller or the
// route.
func (s *linter) lintEdgeQuota(edge *spec.Edge) {
	if policy := s.plan.Policy(edge.Rate); policy == nil || policy.Quota == nil || policy.By == "all" {
		return
	}
	s.report("rate", string(edge.Rate), "its quota has no effect, because the caller and the route are not known yet: name the policy in routes, or use by=all")
}

func (s *linter) lintProviderPlans(auth *spec.Auth) {
	for name, provider := range auth.Providers {
		if provider.Plans == nil {
			continue
		}
		for value, policy := range provider.Plans.Policies {
			s.lintPlan(fmt.Sprintf("providers.%s.plans.policies.%s", name, value), policy)
		}
	}
	slices.SortFunc(s.found, func(a, b spec.Fault) int { return cmp.Compare(a.Field, b.Field) })
}

func (s *linter) uncountedQuotas(r *plan.Route) { s.add(s.plan.UncountedQuotas(r)...) }

// unusedPlans adds the notices of Plan.UnusedPlans. It runs only in Lint. In a review, changedQuotas reports the same.
func (s *linter) unusedPlans() { s.add(s.plan.UnusedPlans()...) }
