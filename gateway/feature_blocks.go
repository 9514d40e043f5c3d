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

// This file enforces blocks. A block rejects all requests from a client address or a range of addresses until a given time. Requests for
// ACME challenges are exempt.

// blocksFeature returns the hook that reads the blocks from the store. Blocks are kept outside the table, so that they change no route
// and apply to all listeners.
func (g *Gateway) blocksFeature() feature {
	g.blocks.Now = g.options.Now
	g.metrics.blocks = &g.blocks
	return feature{read: g.blocks.Read}
}

// blockOf returns the block that rejects a request, or nil. It returns nil for any plain ACME challenge, not only for the gateway's
// pending challenges, because a backend may answer challenges too.
func (g *Gateway) blockOf(r *exchange.Request) *block.Block {
	b := g.blocks.Find(r.Client)
	if b == nil || isPlainChallenge(r) {
		return nil
	}
	return b
}

// isPlainChallenge reports whether a request is a GET or HEAD for a single ACME challenge token, without a query, body or upgrade.
func isPlainChallenge(r *exchange.Request) bool {
	reads := r.Method == "GET" || r.Method == "HEAD"
	if !reads || r.Body != nil || r.Upgrade != "" || r.OtherUpgrade != nil || !https.IsChallenge(r.Target) {
		return false
	}
	token := r.Target[len(https.ChallengePath):]
	return len(token) > 0 && !bytes.ContainsAny(token, "/.?")
}

// refuseBlocked responds to a blocked client. The response reveals neither the reason for the block nor when it ends.
func refuseBlocked(x *exchange.Exchange) {
	x.Fail(errcode.ClientBlocked.Problem("Clients with this address are blocked."))
}

// explainBlock reports whether the request's client is blocked. If so, it describes the block in e.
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

// AbortedByBlock reports whether a block has aborted the exchanges of x's client since x started. exchange.Exchange.AbortedByBlock asks
// the exchange's hooks for this, and every exchange of a route has routeMetrics as a hook.
func (r *routeMetrics) AbortedByBlock(x *exchange.Exchange) bool {
	return r.metrics.blocks.AbortedSince(x.Request.Client, x.Started)
}

// TrustedProxies returns the address ranges that any listener trusts to send forwarding headers or the PROXY protocol. t may be nil;
// then the ranges come from the keys in view, without the static files. Otherwise view is ignored.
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
