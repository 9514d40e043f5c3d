package gateway

import (
	"errors"
	"runtime/debug"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/base/panics"
)

// serve runs the steps that every request passes around the steps of its route. Their order is defined here and in answer.
// They are called one after another instead of nested, which keeps the stack of a waiting request small.
func (t *Table) serve(x *exchange.Exchange) {
	// First, so that no step and no backend sees a path that is not ASCII.
	x.Request.Target = httpsyntax.EscapePath(x.Request.Target)
	t.access.noteRequest(x)
	// Before any field is set, so that a client's Connection header can't remove the gateway's own fields.
	headers.RemoveHopByHop(x)
	// The scheme is read here, because SetForwarded may change it.
	usesTLS := x.Request.Scheme == "https"
	// Before any step uses the client's address, the host or the scheme.
	t.headers.SetForwarded(x)
	t.https.NameClient(x)
	// Before the first possible response, since every response carries the id.
	t.correlate(x)
	// After the id, which is logged, and before the first possible response.
	t.logAccess(x)
	// Before a route can remove the DPoP proof, which contains the nonce.
	var nonce string
	if t.verifiesProofs {
		nonce = dpop.NonceOf(x.Request.Fields)
	}
	t.answer(x, usesTLS)
	if x.Request.Forwarded.RefusedBy != "" {
		t.reportUnlistedProxy(x)
	}
	// After every possible response, including the one for a panic.
	headers.EchoCorrelation(x)
	rate.AddHeaders(x)
	t.https.Secure(x)
	if own := t.gateway.altSvc.Load(); own != nil && usesTLS && x.Request.Listener == string(spec.ListenerHTTPS) {
		t.https.OfferHTTP3(x, *own)
	}
	// These steps come last, because they need the complete response. For the response of a route, they have already
	// run as a part of the route's steps.
	if !x.Response.Routed {
		t.unrouted.Respond(x)
	}
	// Errors are converted for gRPC clients after all steps. So the steps can treat them like all other errors.
	if x.Reason != "" {
		dpop.Challenge(x)
		failure.AnswerGRPC(x)
	}
	if nonce != "" {
		dpop.RepeatNonce(x, nonce)
	}
	if t.access != nil {
		t.access.policy.NoteResponse(x)
	}
}

// answer produces the response to a request. It runs the checks and the gateway's own responses that come before any route, such as
// probes, blocks and redirects, and passes all other requests on to the route. usesTLS says whether the connection has TLS.
func (t *Table) answer(x *exchange.Exchange, usesTLS bool) {
	// Nothing before this line can panic, whatever the request contains.
	defer t.recoverPanic(x)
	// First, so that a request in a loop costs little.
	if headers.RefuseLoop(x) {
		return
	}
	// This check comes before the routes, because the client may have chosen its certificate for another host.
	// A listener with its own certificates also keeps the connections of their hosts apart.
	if (t.https.Clients || t.listener != nil && t.gateway.certs.HasOwn(x.Request.Listener)) && t.refuseMisdirected(x) {
		return
	}
	t.headers.StampVia(x)
	// Before the limits and redirects, which don't apply to probes.
	if kind := t.probeOf(&x.Request); kind != noProbe && x.Request.Method != "CONNECT" {
		x.Recording = nil // health probes are not traced, because most traces of an idle node would come from probes
		t.answerProbe(x, kind)
		return
	}
	t.gateway.noteArrival(x)
	// Before redirects and authentication, which ACME servers can't pass.
	if t.answerChallenge(x) {
		return
	}
	// Before all other answers, and before the limits, so that a blocked client uses up none of them.
	if t.gateway.blockOf(&x.Request) != nil {
		x.OnFinish(t.unmatched)
		refuseBlocked(x)
		return
	}
	// Before the middleware and the route, because requests to them may contain secrets.
	if t.https.Redirects(&x.Request) {
		x.OnFinish(t.unmatched)
		t.dropQueryToken(x)
		t.https.Respond(x, int(t.gateway.httpsPort.Load()))
		return
	}
	// A client that lacks a required certificate can get only the responses above.
	if t.refuseInvalidListener(x) || t.https.RefuseUncertified(x, usesTLS) || t.refuseDistrusted(x) {
		x.OnFinish(t.unmatched)
		return
	}
	// After the redirect to https, from which only WebSockets are exempt.
	t.expectUpgrade(&x.Request)
	// Before the route is chosen, so that a flood costs little.
	if !t.gateway.admitBytes(x) || !t.edge.Admit(x) {
		x.OnFinish(t.unmatched)
		return
	}
	// After the redirect to https, because sessions should be encrypted, and before routes, which may need a login.
	if t.servesLogins(&x.Request) && t.gateway.logins.Answer(x) || t.answerResource(x) {
		x.OnFinish(t.unmatched)
		return
	}
	// Everything else goes to the embedding program's middleware, and then to the route.
	if polls := t.gateway.longPolls.Load(); polls != nil {
		polls.serve(x, t.inner)
		return
	}
	t.inner.Serve(x)
}

var errPanicked = errors.New(`a panic: the log line "request panicked" has the stack`)

// recoverPanic responds with 500 after a panic, so that it affects only one request.
func (t *Table) recoverPanic(x *exchange.Exchange) {
	if cause := recover(); cause != nil {
		panics.Recovered(cause)
		t.gateway.logger.Error("request panicked", "route", x.Route, x.LogIDs(), "err", cause, "stack", string(debug.Stack()))
		failure.Internal(x)
		x.Cause = errPanicked
	}
}
