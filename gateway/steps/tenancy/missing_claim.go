package tenancy

import (
	"bytes"
	"slices"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// If the tenant comes from a claim first, and from the host or path otherwise, a caller whose token lacks the claim could choose
// any tenant by its URL. This file refuses such requests.

// replacesClaim reports whether source, which the client can choose, has named the tenant only because the caller's token or
// session lacks the claim.
func (p *Policy) replacesClaim(x *exchange.Exchange, source string) bool {
	if x.Identity == nil || source == spec.TenantByHeader {
		return false
	}
	claimAt := slices.Index(p.sources, spec.TenantByClaim)
	return claimAt >= 0 && claimAt < slices.Index(p.sources, source)
}

// isVouchedFor reports whether another claim, a trusted proxy or an authentication service lets the caller use a tenant.
func (p *Policy) isVouchedFor(x *exchange.Exchange, tenant []byte, tenants *Tenants, buffer []byte) bool {
	isAdmin := p.admin != nil && jwtauth.Meets(x.Identity, p.admin)
	if isAdmin || p.allows(x.Identity, tenant, tenants) {
		return true
	}
	return slices.Contains(p.sources, spec.TenantByHeader) && bytes.Equal(p.name(spec.TenantByHeader, x, tenants, buffer), tenant)
}

// refuseWithoutClaim returns the response to a caller without a tenant who asks for one, and raises the alarm.
func (p *Policy) refuseWithoutClaim(x *exchange.Exchange) *exchange.Problem {
	x.DryRun.GovernedBy("claim and resolvers in gateway/config/tenancy")
	if x.DryRun == nil && p.claimRefusals.Extend() {
		p.Logger.Warn("tokens that name no tenant are refused", "claim", p.claim, "route", x.Route, "remedy", finding.TenantClaimMissing.Remedy)
	}
	return new(errcode.TenantOverrideForbidden.Problem("The caller's token or session has no claim " + p.claim + ", so it can't use a tenant. " +
		"If all users may use all tenants, the operator must remove claim from resolvers in gateway/config/tenancy."))
}

// Alarms returns an alarm if a caller was recently refused for lack of the claim. p may be nil.
func (p *Policy) Alarms() (alarms finding.Alarms) {
	if p != nil && p.claimRefusals.Active() {
		alarms.Add(finding.TenantClaimMissing, "tokens and sessions without the claim %s are refused at the hosts and paths of tenants", p.claim)
	}
	return alarms
}
