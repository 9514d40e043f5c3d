package gateway

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/rate"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/usage"
)

// planSteps says which steps routes need because of policies that they don't name. A change rebuilds all routes.
type planSteps struct{ plans, quotas bool }

func planStepsFor(policies map[string]*spec.Policy) (s planSteps) {
	for _, p := range policies {
		s.plans, s.quotas = s.plans || p.By == "caller", s.quotas || p.Quota != nil
	}
	return s
}

func (g *Gateway) plansFeature() feature {
	g.Usage().Quotas.Now = g.options.Now
	return feature{
		begin:     func(c *compiler) { g.rates.Use(c.policies, c.plan.Settings.Auth) },
		lint:      func(t *Table) []spec.Fault { return t.lintProviderPlans(authKey, t.plan.Settings.Auth) },
		lintValue: lintOf((*Table).lintProviderPlans),
	}
}

// mayHavePlan reports whether a route can identify a caller that has a plan.
func (c *compiler) mayHavePlan(r *route, s *spec.Route) bool {
	return c.planSteps.plans && !r.planned.Blocked && (s.Credentials != nil || r.planned.Tokens != nil)
}

// charge returns the step that counts a request for its quotas, if it belongs to this place in the list. It follows the last
// access check, which is earlier in a route that may respond itself.
func (c *compiler) charge(r *route, s *spec.Route, forwarded bool) exchange.Step {
	if !c.planSteps.quotas || r.planned.Blocked {
		return exchange.Step{}
	}
	mayRespond := r.planned.RespondsItself() || len(s.Redirects) > 0 || r.firstFiles != nil || r.planned == c.plan.Settings.OpenAPIRoute
	if mayRespond == forwarded {
		return exchange.Step{}
	}
	return rate.Charge()
}

// lintPlan returns a fault if a field names a policy that can't be a plan.
func (t *Table) lintPlan(key, field string, name spec.Name) []spec.Fault {
	problem := "there is no valid policy of this name"
	switch policy := t.plan.Policy(name); {
	case name == "" || policy != nil && policy.By == "caller":
		return nil
	case policy != nil:
		problem = "the policy must have by=caller"
	}
	return []spec.Fault{{Key: key, Field: field, Value: string(name), Problem: "has no effect, so the policies of the routes apply: " + problem}}
}

func (t *Table) lintProviderPlans(key string, auth *spec.Auth) (found []spec.Fault) {
	if auth == nil {
		return nil
	}
	for name, provider := range auth.Providers {
		if provider.Plans == nil {
			continue
		}
		for value, policy := range provider.Plans.Policies {
			found = append(found, t.lintPlan(key, fmt.Sprintf("providers.%s.plans.policies.%s", name, value), policy)...)
		}
	}
	slices.SortFunc(found, func(a, b spec.Fault) int { return cmp.Compare(a.Field, b.Field) })
	return found
}

// Consumers yields the consumers whose names begin with a prefix, sorted by name. A consumer with an invalid value is nil.
func (t *Table) Consumers(prefix string) iter.Seq2[string, *spec.Consumer] {
	return func(yield func(string, *spec.Consumer) bool) {
		for key, v := range t.plan.Verdicts.Under(plan.ConsumerPrefix + prefix) {
			if !yield(plan.IDOf(key), t.plan.ConsumerOf(key, v)) {
				return
			}
		}
	}
}

// Quotas returns the counts of the gateway's quotas, which outlast the table.
func (t *Table) Quotas() *usage.Quotas { return t.gateway.Usage().Quotas }
