package effects

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// These traps leave a limit or a duration without an effect. rules.go lists them.

func (s *linter) unusedLifetime(r *plan.Route) trap {
	own, rule := r.Spec, r.Tokens
	if !own.Cache.IsEnabled() || own.Cache.Lifetime == 0 {
		return trap{}
	}
	const problem = "has no effect, because every request has an identity: let the backend send public or s-maxage"
	hasCredential := own.Credentials != nil || (rule != nil && rule.Mode == spec.ModeRequired)
	knowsCallers := own.Credentials != nil || rule != nil || own.ClientCertificate != nil // perCaller needs one of these
	switch {
	case hasCredential && !own.Cache.PerCaller:
		return trap{field: "cache.lifetime", problem: problem + ", or set cache.perCaller"}
	case own.ForwardAuth != nil && (!own.Cache.PerCaller || !knowsCallers):
		return trap{field: "cache.lifetime", problem: problem}
	}
	return trap{}
}

func (s *linter) cappedBody(r *plan.Route) trap {
	own := r.Spec
	if len(own.Listeners) > 0 || !s.exceedsEdge(own.Limits, slices.Values(own.ServedOn())) { // other nodes may give named listeners their own limits
		return trap{}
	}
	return trap{
		field: "limits.maxBodyBytes", value: own.Limits.MaxBodyBytes.String(),
		problem: "has no effect: raise maxBodyBytes of " + edgeKey + ", which limits all routes to " + s.plan.Settings.Edge.MaxBodyBytes.String(),
	}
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

func (s *linter) cappedTimeout(r *plan.Route) trap {
	const problem = "is limited to the cap in " + timeoutsKey + ", after which clients receive 504: raise cap"
	limit, own := s.plan.Settings.Timeouts.Cap, r.Spec.Timeout
	if limit == 0 {
		return trap{}
	}
	if own > limit {
		return trap{field: "timeout", value: own.String(), problem: problem}
	}
	for _, c := range r.Forwards() {
		if resilience := c.Policy.Resilience; own == 0 && resilience != nil && resilience.Timeout > limit {
			return trap{problem: "resilience.timeout of its cluster " + problem}
		}
	}
	return trap{}
}

func (s *linter) lateRetry(r *plan.Route) trap {
	retry := r.Spec.Retry
	if retry == nil || retry.Attempts == 0 || !slices.Contains(retry.On, "timeout") {
		return trap{}
	}
	for _, c := range r.Forwards() {
		if time.Duration(retry.PerTryTimeout) >= s.plan.Settings.Bounds(r.Spec, c.Policy).Timeout {
			return trap{field: "retry.perTryTimeout", value: retry.PerTryTimeout.String(), problem: "leaves no time for a retry, " +
				"because timeout limits all attempts together: lower it, or raise timeout"}
		}
	}
	return trap{}
}

func (s *linter) lateComments(r *plan.Route) trap {
	own := r.Spec
	if own.KeepAliveComments == 0 || time.Duration(own.KeepAliveComments) < s.plan.Settings.Bounds(own, new(spec.Cluster)).Idle {
		return trap{}
	}
	return trap{field: "keepAliveComments", value: own.KeepAliveComments.String(), problem: "has no effect, " +
		"because idleTimeout ends a silent stream first: lower it, or raise idleTimeout"}
}

// lintPolicy returns a fault if a rate limit counts requests by tenant, but tenants are not configured. Such a rate
// limit has no effect.
func (s *linter) lintPolicy(key string, p *spec.Policy) []spec.Fault {
	if p.By != "tenant" || s.plan.Settings.Tenancy != nil || s.plan.Settings.TenancyBroken {
		return nil
	}
	return []spec.Fault{{Key: key, Field: "by", Value: "tenant", Problem: "has no effect: set gateway/config/tenancy, which defines how the tenant of a request is determined"}}
}

// lintPlan returns a fault if a field names a policy that can't be a plan.
func (s *linter) lintPlan(key, field string, name spec.Name) []spec.Fault {
	problem := "there is no valid policy of this name"
	switch policy := s.plan.Policy(name); {
	case name == "", policy != nil && policy.By == "caller":
		return nil
	case policy != nil:
		problem = "the policy must have by=caller"
	}
	return []spec.Fault{{Key: key, Field: field, Value: string(name), Problem: "has no effect, so the policies of the routes apply: " + problem}}
}

func (s *linter) lintEdgeQuota(key string, edge *spec.Edge) []spec.Fault {
	if policy := s.plan.Policy(edge.Rate); policy == nil || policy.Quota == nil || policy.By == "all" {
		return nil
	}
	return []spec.Fault{{Key: key, Field: "rate", Value: string(edge.Rate), Problem: "its quota has no effect, because the caller and the route are not known yet: name the policy in routes, or use by=all"}}
}

func (s *linter) lintProviderPlans(key string, auth *spec.Auth) (found []spec.Fault) {
	for name, provider := range auth.Providers {
		if provider.Plans == nil {
			continue
		}
		for value, policy := range provider.Plans.Policies {
			found = append(found, s.lintPlan(key, fmt.Sprintf("providers.%s.plans.policies.%s", name, value), policy)...)
		}
	}
	slices.SortFunc(found, func(a, b spec.Fault) int { return cmp.Compare(a.Field, b.Field) })
	return found
}

func (s *linter) uncountedQuotas(r *plan.Route) []spec.Fault { return s.plan.UncountedQuotas(r) }

// unusedPlans is only for lint, because plan.QuotaNotices has the same for a change.
func (s *linter) unusedPlans() []spec.Fault { return s.plan.UnusedPlans() }
