package rate

import (
	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// plans are the policies that callers can have instead of a route's. They are immutable.
type plans struct {
	byName    map[spec.Name]*policy // the policies with by=caller
	providers map[spec.Name]*spec.Provider
}

// Use sets the quotas, and the policies that consumers and the providers in auth can name. all has every valid policy by its
// name, and auth may be nil.
func (p *Policies) Use(all map[string]*spec.Policy, auth *spec.Auth) {
	next, rules := &plans{byName: map[spec.Name]*policy{}}, map[string]usage.Rule{}
	if auth != nil {
		next.providers = auth.Providers
	}
	for name, s := range all {
		if s.By == "caller" {
			next.byName[spec.Name(name)] = p.policyFor(name, s)
		}
		if s.Quota != nil {
			rules[name] = newQuota(s.Quota, nil).Rule
		}
	}
	p.plans.Store(next)
	p.usage.Quotas.SetRules(rules)
}

// ForCallers returns the step for the plan of a request's caller. own are the steps for the route's policies with by=caller,
// which apply to callers without a plan.
func (p *Policies) ForCallers(own exchange.Steps) exchange.Step {
	return exchange.Step{Name: stepName, Request: func(x *exchange.Exchange) bool {
		plans := p.plans.Load()
		consumer, name := credentials.ConsumerOf(x)
		if plan := plans.named(name); plan != nil {
			return plan.admitAs(x, consumer, consumerRealm)
		}
		if plan, realm := plans.ofUser(x); plan != nil {
			return plan.admitAs(x, x.Identity.Subject, realm)
		}
		for _, step := range own {
			if !step.Request(x) {
				return false
			}
		}
		return true
	}}
}

// named returns a plan, or nil. The case of the name doesn't matter.
func (p *plans) named(name spec.Name) *policy {
	if found := p.byName[name]; found != nil || name == "" {
		return found
	}
	var memory [64]byte // strings.ToLower may allocate
	lower := append(memory[:0], name...)
	for i, c := range lower {
		lower[i] = httpsyntax.Lower(c)
	}
	return p.byName[spec.Name(lower)]
}

// ofUser returns the plan that a claim of the caller's token or session selects, or nil, and the realm of its subject.
func (p *plans) ofUser(x *exchange.Exchange) (*policy, exchange.Realm) {
	if x.Identity == nil {
		return nil, exchange.Realm{}
	}
	provider := p.providers[spec.Name(x.Identity.Provider)]
	if provider == nil || provider.Plans == nil {
		return nil, exchange.Realm{}
	}
	return p.named(jwtauth.PlanOf(x.Identity, provider.Plans)), x.Identity.Realm(string(provider.Authority))
}

var consumerRealm = exchange.Realm{Kind: "consumer"}

// admitAs counts a request for the holder of a plan, even if a later step has named another caller. Otherwise the holder would
// have its plan once for each such name.
func (p *policy) admitAs(x *exchange.Exchange, holder string, holderRealm exchange.Realm) bool {
	principal, realm := x.Principal, x.Realm
	x.Principal, x.Realm = holder, holderRealm
	admitted := p.admit(x)
	x.Principal, x.Realm = principal, realm
	return admitted
}
