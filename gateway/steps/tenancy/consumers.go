package tenancy

import (
	"bytes"
	"errors"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// ofConsumer is the source of a tenant's name that is the field tenant of the caller's consumer.
const ofConsumer = "consumer"

// resolveFor returns the tenant of a request whose consumer belongs to one tenant: that tenant's id, or nil if the request names
// another one.
func (p *Policy) resolveFor(x *exchange.Exchange, tenant spec.ConsumerTenant, tenants *Tenants, buffer *[2 * maxName]byte) []byte {
	own := tenants.canonical(fold(buffer[:0:maxName], string(tenant)))
	named, _ := p.first(p.sources, x, tenants, buffer[maxName:maxName])
	if named != nil && !bytes.Equal(named, own) {
		return nil
	}
	// The path counts even if the host has precedence, because the backend may receive it.
	if named = p.name(spec.TenantByPath, x, tenants, buffer[maxName:maxName]); named != nil && !bytes.Equal(named, own) {
		return nil
	}
	return own
}

// refuseConsumer responds to a consumer that asks for another tenant than its own.
func refuseConsumer(x *exchange.Exchange, consumer string) {
	setting := "tenant in " + plan.ConsumerPrefix + consumer
	x.DryRun.GovernedBy(setting)
	x.Fail(errcode.TenantOverrideForbidden.Problem("This API key or password belongs to another tenant."))
	x.Cause = errors.New("the request names another tenant than " + setting)
}
