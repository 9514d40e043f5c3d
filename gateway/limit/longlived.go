package limit

import (
	"bytes"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

// IsLongLived reports whether a request asks for a long-lived connection: a WebSocket or an event stream.
func IsLongLived(r *exchange.Request) bool {
	if r.Upgrade != "" {
		return true
	}
	for accepted := range r.Fields.Values("Accept") {
		for kind := range bytes.SplitSeq(accepted, []byte(",")) {
			kind, _, _ = bytes.Cut(kind, []byte(";"))
			if exchange.EqualName(bytes.TrimSpace(kind), "text/event-stream") {
				return true
			}
		}
	}
	return false
}

// HoldRequest keeps a request that has entered g counted until it finishes. If it asks for a long-lived connection, it
// leaves as soon as BeginStream confirms that. Asking alone is not enough, because any client can send the headers.
func (g *Gate) HoldRequest(x *exchange.Exchange) {
	if IsLongLived(&x.Request) {
		x.OnFinish((*untilStream)(g))
	} else {
		x.OnFinish(g)
	}
}

// IsHeldBy reports whether a hook is from HoldRequest of this gate.
func (g *Gate) IsHeldBy(h exchange.Hook) bool {
	return h == exchange.Hook(g) || h == exchange.Hook((*untilStream)(g))
}

// untilStream is the hook of a request that BeginStream may release. nil has been released.
type untilStream Gate

// Finished implements exchange.Hook.
func (u *untilStream) Finished(*exchange.Exchange, error) {
	if u != nil {
		(*Gate)(u).Leave()
	}
}

// BeginStream is called when a backend has switched protocols or begun an event stream. If the request has asked for
// that, and so has passed the limits for long-lived connections, it no longer counts as a request.
func BeginStream(x *exchange.Exchange) {
	hooks := x.Hooks()
	for i, hook := range hooks {
		if u, ok := hook.(*untilStream); ok {
			u.Finished(x, nil)
			hooks[i] = (*untilStream)(nil)
		}
	}
}

// longLivedRetry is longer than for other refusals, because long-lived connections rarely end within a second.
var longLivedRetry = exchange.Field{Name: []byte("Retry-After"), Value: []byte("10")}

// FailLongLived answers with 503 to a request for a long-lived connection that exceeds a limit.
func FailLongLived(x *exchange.Exchange, detail string) {
	x.Fail(errcode.TooManyConnections.Problem(detail, longLivedRetry))
}
