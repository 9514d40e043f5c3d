// Package customstep runs the steps of other programs. It keeps their mistakes from affecting other requests, and from
// admitting the one that they handle.
package customstep

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/panics"
)

type step struct {
	exchange.Step
	factory    *exchange.StepFactory
	hasTenancy bool
	logger     *slog.Logger
}

// New returns a step that runs own. hasTenancy is set if gateway/config/tenancy determines the tenants of requests.
func New(own exchange.Step, factory *exchange.StepFactory, hasTenancy bool, logger *slog.Logger) exchange.Step {
	s := &step{own, factory, hasTenancy, logger}
	return exchange.Step{Name: factory.Name, Request: s.request, Response: s.response}
}

func (s *step) request(x *exchange.Exchange) (next bool) {
	if x.DryRun != nil {
		x.DryRun.Steps[len(x.DryRun.Steps)-1].Custom = true
	}
	if s.Request == nil {
		return true
	}
	principal, realm, tenant := x.Principal, x.Realm, x.Tenant
	s.run(x, func() { next = s.Request(x) })
	if x.Principal != principal && x.Realm == realm {
		x.Realm = exchange.Realm{Kind: "step", Name: s.factory.Name}
	}
	switch {
	case s.hasTenancy && x.Tenant != tenant: // the request would reach another tenant's cluster
		x.Tenant = tenant
		s.fail(x, "it changed Tenant, which gateway/config/tenancy determines")
	case !next && x.Response.Status == 0 && x.Context().Err() == nil:
		s.fail(x, "it returned false without a response")
	}
	return next && x.Response.Status == 0
}

func (s *step) response(x *exchange.Exchange) {
	if body := requestBody.Get(x); body != nil && body.panicked.Load() && x.Reason == errcode.BadRequestBody.Name {
		failure.Internal(x)
	}
	if s.Response == nil {
		return
	}
	if s.run(x, func() { s.Response(x) }); x.Response.Status == 0 {
		s.fail(x, "it dropped the response without another one")
	}
}

// requestBody is the last guard of the request's body.
var requestBody exchange.Slot[*guard]

// run calls a function of the step. The bodies and hooks that it adds are used later, by goroutines in which a panic would
// end the process. So they get a guard.
func (s *step) run(x *exchange.Exchange, call func()) {
	request, response, tunnel, hooks := x.Request.Body, x.Response.Body, x.Response.Tunnel, len(x.Hooks())
	defer func() {
		cause := recover()
		if replaced(request, x.Request.Body) {
			body := s.guard(x, x.Request.Body)
			if inner := requestBody.Get(x); inner != nil {
				body.panicked = inner.panicked
			}
			x.Request.Body = body
			requestBody.Set(x, body)
		}
		if replaced(response, x.Response.Body) {
			x.Response.Body = s.guard(x, x.Response.Body)
		}
		if replaced(tunnel, x.Response.Tunnel) {
			x.Response.Tunnel = s.guard(x, x.Response.Tunnel)
		}
		for i, hook := range x.Hooks()[hooks:] {
			x.Hooks()[hooks+i] = s.guard(x, hook)
		}
		if cause != nil {
			panics.Recovered(cause)
			s.fail(x, cause, "stack", string(debug.Stack()))
		}
	}()
	if !s.factory.NonBlocking {
		exchange.WillBlock(x.Context())
	}
	call()
}

// replaced reports whether now is another value than before, and not nil.
func replaced(before, now any) bool {
	return now != nil && (before == nil || !reflect.ValueOf(now).Comparable() || before != now)
}

func (s *step) fail(x *exchange.Exchange, cause any, attrs ...any) {
	s.log(x.Route, x.LogIDs(), cause, attrs...)
	failure.Internal(x)
	x.Cause = fmt.Errorf("custom step %s failed", s.factory.Name)
}

func (s *step) log(route string, ids slog.Attr, cause any, attrs ...any) {
	s.logger.Error("custom step failed", append([]any{"step", s.factory.Name, "route", route, ids, "err", cause}, attrs...)...)
}

// guard turns the panics of a body, a tunnel or a hook into errors.
type guard struct {
	value any
	step  *step
	// The exchange may belong to another goroutine, or have ended, when a panic is logged.
	route, correlationID string
	panicked             *atomic.Bool
}

func (s *step) guard(x *exchange.Exchange, value any) *guard {
	return &guard{value, s, x.Route, strings.Clone(x.CorrelationID), new(atomic.Bool)}
}

var errPanicked = errors.New("a custom step panicked")

func (g *guard) recover(err *error) {
	if cause := recover(); cause != nil {
		panics.Recovered(cause)
		*err = errPanicked
		g.panicked.Store(true)
		g.step.log(g.route, slog.String("correlationId", g.correlationID), cause, "stack", string(debug.Stack()))
	}
}

func (g *guard) Read(p []byte) (n int, err error) {
	defer g.recover(&err)
	return g.value.(io.Reader).Read(p)
}

func (g *guard) Write(p []byte) (n int, err error) {
	defer g.recover(&err)
	return g.value.(io.Writer).Write(p)
}

func (g *guard) Close() (err error) {
	defer g.recover(&err)
	if closer, ok := g.value.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}

// CloseWrite is for tunnels, see exchange.Response.Tunnel.
func (g *guard) CloseWrite() (err error) {
	defer g.recover(&err)
	if half, ok := g.value.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Rewind implements exchange.Rewinder.
func (g *guard) Rewind() bool {
	defer g.recover(new(error))
	body, ok := g.value.(exchange.Rewinder)
	return ok && body.Rewind()
}

// Finished implements exchange.Hook.
func (g *guard) Finished(x *exchange.Exchange, err error) {
	defer g.recover(new(error))
	g.value.(exchange.Hook).Finished(x, err)
}
