package plan

import (
	"maps"
	"strings"

	"grapevine/gateway/spec"
)

// PolicyPrefix is the prefix of the keys of rate limits.
const PolicyPrefix = "gateway/policies/"

// validatePolicy decides which version of a rate limit is used. An operator's policy replaces one of the file.
func (p *planner) validatePolicy(key string) *Result {
	current, static := p.versionEdit.Get(key), p.Static.Policies[IDOf(key)]
	if current == nil && static == nil {
		return nil
	}
	v := &Result{}
	if static != nil {
		v.Sum = digestOf("policy %s %s", key, spec.Encode(static))
	}
	if current == nil {
		return v
	}
	if use := p.validateKey(key, v, nil); use != nil {
		v.Sum = digestOf("policy %s %s", key, use.JSON)
	}
	return v
}

// policyFaults returns a fault if a route refers to a rate limit that doesn't exist.
func (p *planner) policyFaults(key string, r *spec.Route) spec.Faults {
	if r.Limits == nil {
		return nil
	}
	for _, name := range []spec.Name{r.Limits.Rate, r.Limits.SecondRate} {
		if name != "" {
			p.depends(dependencyOnPolicy(strings.ToLower(string(name))))
		}
	}
	return append(p.rateFaults(key, "limits.rate", r.Limits.Rate), p.rateFaults(key, "limits.secondRate", r.Limits.SecondRate)...)
}

// tenantRateFaults returns a fault if a tenant refers to a rate limit that doesn't exist, or that lacks by=tenant.
func (p *planner) tenantRateFaults(key string, t *spec.Tenant) spec.Faults {
	if t.Limits == nil || t.Limits.Rate == "" {
		return nil
	}
	name := strings.ToLower(string(t.Limits.Rate))
	p.depends(dependencyOnPolicy(name))
	if faults := p.rateFaults(key, "limits.rate", t.Limits.Rate); faults != nil {
		return faults
	}
	if policy := p.policyOf(name, p.resultEdit.Get(PolicyPrefix+name)); policy != nil && policy.By != "tenant" {
		return spec.Faults{valueFault(key, "limits.rate", t.Limits.Rate, PolicyPrefix+name+" must have by=tenant")}
	}
	return nil
}

// rateFaults returns a fault if a field refers to a rate limit that doesn't exist. name can be empty.
func (p *planner) rateFaults(key, field string, name spec.Name) spec.Faults {
	policy := PolicyPrefix + strings.ToLower(string(name))
	if name == "" || p.resultEdit.Get(policy) != nil {
		return nil
	}
	return spec.Faults{valueFault(key, field, name, "there is no key "+policy)}
}

// dependencyOnPolicy returns the name under which Users lists the routes and tenants that depend on a rate limit.
// This name contains a slash, so it can't be equal to the id of a cluster.
func dependencyOnPolicy(name string) string { return "policies/" + name }

// Policy returns a rate limit, or nil if there is no valid one. The name's case doesn't matter.
func (p *Plan) Policy(name spec.Name) *spec.Policy {
	id := strings.ToLower(string(name))
	return p.policyOf(id, p.Results.Get(PolicyPrefix+id))
}

// policyOf returns the store's policy with this id if it has a valid version, and otherwise the static file's policy, or nil. v is
// the result for the policy's key, and may be nil.
func (p *Plan) policyOf(id string, v *Result) *spec.Policy {
	switch {
	case v == nil:
		return nil
	case v.Good != nil:
		return v.Good.Value.(*spec.Policy)
	}
	return p.Static.Policies[id]
}

// Policies returns the valid rate limits by name.
func (p *Plan) Policies() map[string]*spec.Policy {
	policies := map[string]*spec.Policy{}
	for key, v := range p.Results.Under(PolicyPrefix) {
		if policy := p.policyOf(IDOf(key), v); policy != nil {
			policies[IDOf(key)] = policy
		}
	}
	return policies
}

// TenantPolicies returns the rate limits that count the requests of each tenant together, by name.
func (p *Plan) TenantPolicies() map[string]*spec.Policy {
	policies := p.Policies()
	maps.DeleteFunc(policies, func(_ string, policy *spec.Policy) bool { return policy.By != "tenant" })
	return policies
}
