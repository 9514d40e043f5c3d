package effects

import (
	"cmp"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// chosenTenants finds a tenancy in which the claim should decide, but a token without it selects any tenant.
func chosenTenants(c *Change) []effect {
	t := c.After.Settings.Tenancy
	if t == nil || t.Override == "allowlist" || c.After.Settings.Auth == nil || !slices.Contains(t.Sources(), spec.TenantByClaim) {
		return nil
	}
	if !c.touches("gateway/config/", plan.TenantPrefix) || !slices.ContainsFunc(t.Sources(), func(source string) bool {
		return source == spec.TenantBySubdomain || source == spec.TenantByPath || (source == spec.TenantByHost && hasTenantHosts(c.After))
	}) {
		return nil
	}
	return []effect{keyEffect(plan.TenancyKey, "a token without the claim "+cmp.Or(t.Claim, "tenant_id")+" can select any tenant by the host or the path")}
}

func hasTenantHosts(p *plan.Plan) bool {
	for _, v := range p.Verdicts.Under(plan.TenantPrefix) {
		if v.Tenant != nil && len(v.Tenant.Hosts) > 0 {
			return true
		}
	}
	return false
}
