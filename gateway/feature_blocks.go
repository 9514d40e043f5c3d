package gateway

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"grapevine/gateway/auth/block"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/steps/https"
	"grapevine/kv"
)

// Blocks are no part of a table, so that they change no route and apply to all listeners.
func (g *Gateway) blocksFeature() feature {
	g.blocks.Now = g.options.Now
	g.metrics.blocks = &g.blocks
	return feature{read: g.blocks.Read}
}

// blockOf returns the block that rejects a request, or nil. A backend may answer ACME challenges too, so they pass.
func (g *Gateway) blockOf(r *exchange.Request) *block.Block {
	b := g.blocks.Find(r.Client)
	if b == nil || isPlainChallenge(r) {
		return nil
	}
	return b
}

// isPlainChallenge reports whether a request asks for one token, and has no query, body or upgrade.
func isPlainChallenge(r *exchange.Request) bool {
	reads := r.Method == "GET" || r.Method == "HEAD"
	if !reads || r.Body != nil || r.Upgrade != "" || r.OtherUpgrade != nil || !https.IsChallenge(r.Target) {
		return false
	}
	token := r.Target[len(https.ChallengePath):]
	return len(token) > 0 && !bytes.ContainsAny(token, "/.?")
}

// refuseBlocked responds to a blocked client, which learns neither the reason nor the end.
func refuseBlocked(x *exchange.Exchange) {
	x.Fail(errcode.ClientBlocked.Problem("Clients with this address are blocked."))
}

// explainBlock returns true if the client is blocked.
func (t *Table) explainBlock(e *Explanation, r *exchange.Request) bool {
	b := t.gateway.blockOf(r)
	if b == nil {
		return false
	}
	e.AnsweredBy = byBlock
	e.Status = errcode.ClientBlocked.Status
	e.Code = errcode.ClientBlocked.Name
	e.Setting = fmt.Sprintf("%s; agent block remove %s ends it", block.Key(b.Clients), block.Name(b.Clients))
	e.Detail = fmt.Sprintf("%s is blocked until %s", block.Name(b.Clients), b.Until.Format(time.RFC3339))
	if b.Reason != "" {
		e.Detail += ": " + b.Reason
	}
	return true
}

// AbortedByBlock is for exchange.Exchange.AbortedByBlock. Every exchange of a route has this hook.
func (r *routeMetrics) AbortedByBlock(x *exchange.Exchange) bool {
	return r.metrics.blocks.AbortedSince(x.Request.Client, x.Started)
}

// TrustedProxies returns the ranges that any listener lists for forwarding headers or the PROXY protocol. If t is nil, only
// the keys in view are known.
func (t *Table) TrustedProxies(view kv.View) (ranges []netip.Prefix) {
	var p *plan.Plan
	if t != nil {
		p = t.plan
	} else {
		p, _ = plansOfStore(view, view)
	}
	proxies := slices.Concat(p.Settings.Headers.TrustedProxies, p.Settings.Headers.ProxyProtocol)
	for _, l := range p.Settings.Listeners {
		if l.Spec != nil {
			proxies = slices.Concat(proxies, l.Spec.TrustedProxies, l.Spec.ProxyProtocol)
		}
	}
	for _, proxy := range proxies {
		ranges = append(ranges, proxy.Nets()...)
	}
	return ranges
}
