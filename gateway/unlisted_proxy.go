package gateway

import (
	"errors"
	"net/netip"
	"sync/atomic"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// This file tells operators about a load balancer that is missing in trustedProxies, see exchange.Forwarded.

// unlistedProxies records the requests that a list of clients has not admitted because of a forwarded address.
type unlistedProxies struct {
	refusals finding.Episode
	example  atomic.Pointer[unlistedProxy] // nil before the first refusal
}

type unlistedProxy struct {
	address  netip.Addr
	listener spec.ListenerName
	field    string // the list
}

// reportUnlistedProxy raises the alarm for a request that has Forwarded.RefusedBy, and records the cause of its refusal.
func (t *Table) reportUnlistedProxy(x *exchange.Exchange) {
	req, all := &x.Request, &t.gateway.unlistedProxies
	field := req.Forwarded.RefusedBy
	switch x.Reason {
	case errcode.ClientNotAllowed.Name, errcode.NoRoute.Name, errcode.MethodNotAllowed.Name:
		x.Cause = errors.New("the client " + req.Forwarded.Explain(req.Client, field))
	}
	if all.refusals.Extend() || !t.gateway.isUnlisted(all.example.Load()) {
		all.example.Store(&unlistedProxy{req.Client.Unmap(), spec.ListenerName(req.Listener), field})
		t.gateway.logger.Warn("requests of a proxy that is not in trustedProxies are not admitted",
			"proxy", req.Client, "field", field, "route", x.Route, "remedy", finding.ProxyUntrusted.Remedy)
	}
}

// isUnlisted reports whether the proxy is still not trusted. p may be nil.
func (g *Gateway) isUnlisted(p *unlistedProxy) bool {
	if p == nil {
		return false
	}
	t := g.Table().on(p.listener)
	return t == nil || !t.trust.Forwarding.Includes(p.address)
}

func (g *Gateway) unlistedProxyAlarms() (alarms finding.Alarms) {
	if p := g.unlistedProxies.example.Load(); g.unlistedProxies.refusals.Active() && g.isUnlisted(p) {
		alarms.Add(finding.ProxyUntrusted, "%s forwards requests from public addresses, but is not in trustedProxies, so %s does not admit them", p.address, p.field)
	}
	return alarms
}
