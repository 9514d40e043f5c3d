package plan

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file answers which quotas apply to a route, and whether they can count anybody. A quota is the part of a policy that limits
// the requests of a day or a month. A policy with by=caller counts only on a route that identifies its callers, for example by an
// API key or a token. A caller's plan is a policy that belongs to a consumer, or to a provider's users, instead of a route.

// HasPolicies reports whether the store or the files have a policy.
func (p *Plan) HasPolicies() bool {
	for range p.Results.Under(PolicyPrefix) {
		return true
	}
	return false
}

// policiesOf returns the policy names in a route's limits.rate and limits.secondRate, in lower case. r may be nil.
func policiesOf(r *Route) (names []spec.Name) {
	if r == nil || r.Invalid || r.Spec.Limits == nil {
		return nil
	}
	for _, name := range []spec.Name{r.Spec.Limits.Rate, r.Spec.Limits.SecondRate} {
		if name != "" {
			names = append(names, lowerName(name))
		}
	}
	return names
}

func lowerName(name spec.Name) spec.Name { return spec.Name(strings.ToLower(string(name))) }

// QuotasOf returns the names of the route's policies that have a quota. r may be nil.
func (p *Plan) QuotasOf(r *Route) []spec.Name {
	return slices.DeleteFunc(policiesOf(r), func(name spec.Name) bool { return !p.hasQuota(name) })
}

// HasQuota reports whether one of the route's policies has a quota. Unlike QuotasOf, it builds no list, because it is called for
// requests.
func (p *Plan) HasQuota(r *Route) bool {
	limits := r.Spec.Limits
	return !r.Invalid && limits != nil && (p.hasQuota(limits.Rate) || p.hasQuota(limits.SecondRate))
}

func (p *Plan) hasQuota(name spec.Name) bool {
	if name == "" {
		return false
	}
	policy := p.Policy(name)
	return policy != nil && policy.Quota != nil
}

// WithQuotasOf returns a copy of r for the requests that r takes from other, a route with a quota or unlimitedClients. r inherits
// access: it is announced, or has inheritAccess. The copy gets the unlimitedClients of other. If other identifies callers by their
// tokens, the copy does so too, so that the quota can count them, but it doesn't begin to require a token.
func (r *Route) WithQuotasOf(other *Route) *Route {
	if r.Invalid {
		return r
	}
	merged := *r
	s := *r.Spec
	s.UnlimitedClients = other.Spec.UnlimitedClients
	if s.Limits != nil { // neither route exempts clients from the limits of the other
		s.UnlimitedClients = commonRanges(s.UnlimitedClients, r.Spec.UnlimitedClients)
	}
	merged.Spec = &s
	if identifiesByToken(other) && !identifiesByToken(r) {
		merged.Tokens = &jwtauth.Rule{Provider: other.Tokens.Provider, Mode: spec.ModeOptional}
	}
	return &merged
}

// identifiesByToken reports whether the route takes the identity of a caller from a token, and doesn't only observe tokens.
func identifiesByToken(r *Route) bool { return r.Tokens != nil && r.Tokens.Mode != spec.ModeObserve }

// namesCallers reports whether the route can identify a caller: by credentials, a token, forwardAuth or a custom step.
func namesCallers(r *Route) bool {
	s := r.Spec
	byService := s.ForwardAuth != nil && s.ForwardAuth.PrincipalHeader != ""
	return s.Credentials != nil || identifiesByToken(r) || byService || len(s.Steps) > 0
}

// UncountedQuotas returns a notice for each quota of a route that can count nobody.
func (p *Plan) UncountedQuotas(r *Route) (notices spec.Faults) {
	for _, name := range p.QuotasOf(r) {
		if p.Policy(name).By != "caller" || namesCallers(r) {
			continue
		}
		remedy := "set credentials or requireAuth"
		if r.Spec.ForwardAuth != nil {
			remedy = "set forwardAuth.principalHeader"
		}
		problem := fmt.Sprintf("the quota of policy %s counts nobody, because the route identifies no caller: %s", name, remedy)
		notices = append(notices, spec.Fault{Key: r.Key, Field: "limits", Problem: problem})
	}
	return notices
}

// routes yields the routes that are served.
func (p *Plan) routes(yield func(*Route) bool) {
	for _, v := range p.Results.Under(RoutePrefix) {
		if v.Route != nil && !v.Route.Invalid && !yield(v.Route) {
			return
		}
	}
}

// planHolder is a consumer or a provider that has plans.
type planHolder struct {
	key, field string      // where the plans are configured
	plans      []spec.Name // the names of the policies, in lower case
	claim      string      // for a provider, the claim of a token that selects the plan
	// uses reports whether a route identifies the holder's callers, so that the plans apply on it.
	uses func(*Route) bool
}

// holdersAt returns the consumer with this key if it has a plan. For gateway/config/auth, it returns the providers that have plans.
func (p *Plan) holdersAt(key string) (holders []planHolder) {
	if strings.HasPrefix(key, ConsumerPrefix) {
		v := p.Results.Get(key)
		if v == nil {
			return nil
		}
		c := p.ConsumerOf(key, v)
		if c == nil || c.Plan() == "" {
			return nil
		}
		uses := func(r *Route) bool { return r.Spec.Credentials != nil && c.MayUse(r.ID) }
		return []planHolder{{key: key, field: "limits.rate", plans: []spec.Name{lowerName(c.Plan())}, uses: uses}}
	}
	if key != authKey || p.Settings.Auth == nil {
		return nil
	}
	for name, provider := range p.Settings.Auth.Providers {
		if provider.Plans == nil {
			continue
		}
		h := planHolder{key: key, field: fmt.Sprintf("providers.%s.plans", name), claim: provider.Plans.Claim}
		h.uses = func(r *Route) bool { return identifiesByToken(r) && r.Tokens.Provider == string(name) }
		for _, policy := range provider.Plans.Policies {
			h.plans = append(h.plans, lowerName(policy))
		}
		h.plans = xslices.Distinct(h.plans)
		holders = append(holders, h)
	}
	xslices.SortBy(holders, func(p planHolder) string { return p.field })
	return holders
}

// UnusedPlans returns a notice for the plans of providers and consumers that can count nobody, because no route identifies
// such callers. It names only the first consumer.
func (p *Plan) UnusedPlans() (notices spec.Faults) {
	for _, h := range p.holdersAt(authKey) {
		notices = append(notices, p.unusedPlan(h)...)
	}
	for key := range p.Results.Under(ConsumerPrefix) {
		holders := p.holdersAt(key)
		if len(holders) == 0 {
			continue
		}
		if p.hasRoute(func(r *Route) bool { return r.Spec.Credentials != nil }) {
			return notices
		}
		return append(notices, p.unusedPlan(holders[0])...)
	}
	return notices
}

// unusedPlan returns a notice if no route identifies the callers of h.
func (p *Plan) unusedPlan(h planHolder) spec.Faults {
	if p.hasRoute(h.uses) {
		return nil
	}
	return spec.Faults{{Key: h.key, Field: h.field, Problem: "the plan counts nobody, because no route checks the tokens or credentials of its callers"}}
}

func (p *Plan) hasRoute(matches func(*Route) bool) bool {
	for r := range p.routes {
		if matches(r) {
			return true
		}
	}
	return false
}
