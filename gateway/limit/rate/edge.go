package rate

import (
	"bytes"
	"slices"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
)

// Edge enforces gateway/config/edge: limits for the requests of all routes together.
type Edge struct {
	settings spec.Edge
	written  *spec.Edge // settings without the profile
	counter  Counter
	requests *Limiter  // nil: no limit for each client on this node
	together *together // nil: no limit for each client on all nodes
	refusal  refusal
	inside   *limit.Gate
	waiting  *limit.Gate   // requests that have left inside for a wait
	further  exchange.Step // step for the rate limit in the section's field rate; the zero Step if there is none
	open     *Connections
	memory   *memory
}

// edgeName is the name of the section's limit in metrics and responses.
const edgeName = "edge"

// inEdge follows the name of a field, for exchange.DryRun.GovernedBy.
const inEdge = " in gateway/config/edge"

// NewEdge returns the limits of the section s, or nil if the section sets no limits. further is the step for the
// rate limit in the section's field rate. open counts the node's long-lived connections. before is the Edge to
// replace, or nil. The new Edge continues its counts. It counts only the requests of this node: for scope=cluster, use
// Policies.NewEdge.
func NewEdge(s *spec.Edge, further exchange.Step, open *Connections, before *Edge, c Counter) *Edge {
	e := &Edge{settings: s.WithProfile(), written: new(*s), further: further, open: open, counter: c, inside: new(limit.Gate), waiting: new(limit.Gate), memory: new(memory)}
	limits := e.settings.PermitLimit + e.settings.GlobalConcurrencyLimit + e.settings.MaxLongLived + e.settings.MaxLongLivedPerClient + e.settings.MaxMemoryPercent
	if s.Enabled != nil && !*s.Enabled || limits == 0 && s.MaxBodyBytes == 0 && further.Request == nil {
		return nil
	}
	if before != nil {
		e.inside, e.waiting, e.memory = before.inside, before.waiting, before.memory
	}
	if e.settings.PermitLimit > 0 {
		rule := e.rule()
		if before != nil && before.requests != nil {
			e.requests = before.requests
			e.requests.SetRule(rule)
		} else {
			e.requests = New(rule, DefaultCallers)
		}
		e.refusal = newRefusal(edgeName, rule)
	}
	return e
}

func (e *Edge) rule() Rule {
	return Rule{Limit: e.settings.PermitLimit, Window: time.Duration(e.settings.Window)}
}

// Admit counts a request, or responds to it and returns false. A nil Edge admits all requests.
func (e *Edge) Admit(x *exchange.Exchange) bool {
	if e == nil {
		return true
	}
	if most := int64(e.settings.MaxBodyBytes); most > 0 && !limit.AdmitBody(x, most, "maxBodyBytes"+inEdge) {
		return false
	}
	if isWellKnown(x) {
		return e.further.Request == nil || e.further.Request(x) // only its quota applies
	}
	if most := e.settings.MaxMemoryPercent; most > 0 && e.memory.exceeds(most, timeOf(x)) {
		x.DryRun.GovernedBy("maxMemoryPercent" + inEdge)
		e.overloaded(x, "memory", "The gateway is short of memory.")
		return false
	}
	if e.bypasses(x) {
		// Exempt paths often serve WebSockets, so the limits that the operator has set for those still apply.
		return e.open.admit(x, e.written, e.counter)
	}
	return e.admitRequest(x) && e.open.admit(x, &e.settings, e.counter)
}

// admitRequest enforces the limits that have exceptions: bypassPathPrefixes and exemptExtensions.
func (e *Edge) admitRequest(x *exchange.Exchange) bool {
	if e.requests != nil || e.together != nil {
		switch result, known := e.take(x); {
		case !known:
			if x.DryRun == nil {
				e.counter.Unattributed(edgeName)
			}
		case !e.refusal.admits(x, result):
			if x.DryRun == nil {
				e.counter.Limited(edgeName)
			}
			return false
		}
	}
	if e.further.Request != nil && !e.further.Request(x) {
		return false
	}
	if most := int64(e.settings.GlobalConcurrencyLimit); most > 0 {
		switch {
		case x.DryRun != nil && e.inside.Now() < most:
			return true
		case x.DryRun != nil || !e.inside.Enter(most):
			x.DryRun.GovernedBy("globalConcurrencyLimit" + inEdge)
			e.overloaded(x, "requests", "The gateway has reached its limit of concurrent requests.")
			return false
		}
		e.inside.HoldRequest(x)
		x.WaitLimit = (*waitLimit)(e)
	}
	return true
}

// maxWaiting is how many requests may wait beside those within globalConcurrencyLimit, unless that limit is higher.
const maxWaiting = 10_000

// waitLimit keeps waiting requests out of globalConcurrencyLimit, so that one stuck cluster doesn't use it up.
type waitLimit Edge

func (w *waitLimit) BeginWait() bool {
	if !w.waiting.Enter(int64(max(maxWaiting, w.settings.GlobalConcurrencyLimit))) {
		return false
	}
	w.inside.Leave()
	return true
}

// EndWait refuses no request: it has waited for its place already.
func (w *waitLimit) EndWait() {
	w.inside.Reenter()
	w.waiting.Leave()
}

// Unbounded returns the WaitLimit for requests whose number the operator has limited elsewhere.
func (w *waitLimit) Unbounded() exchange.WaitLimit { return (*unboundedWait)(w) }

type unboundedWait Edge

func (w *unboundedWait) BeginWait() bool {
	w.inside.Leave()
	return true
}

func (w *unboundedWait) EndWait() { w.inside.Reenter() }

// take counts a request for its client, or only returns the client's state in a dry run.
func (e *Edge) take(x *exchange.Exchange) (r Result, known bool) {
	if e.together != nil {
		return e.together.take(x)
	}
	id, known := client(x)
	if !known {
		return r, false
	}
	return e.requests.take(id, timeOf(x), x.DryRun == nil), true
}

func (e *Edge) overloaded(x *exchange.Exchange, reason, detail string) {
	if x.DryRun == nil {
		e.counter.Shed(reason)
	}
	x.Fail(errcode.Overloaded.Problem(detail, failure.RetryAfter))
}

// bypasses reports whether the section exempts a request. A request to upgrade the connection can be exempt because of
// its path, but not because of a file extension.
func (e *Edge) bypasses(x *exchange.Exchange) bool {
	target := x.Request.Target
	if slices.ContainsFunc(e.settings.BypassPathPrefixes, func(p spec.Prefix) bool { return under(target, string(p)) }) {
		return true
	}
	return e.settings.ExemptExtensions != nil && *e.settings.ExemptExtensions && x.Request.Upgrade == "" && hasExtension(target)
}

// hasExtension reports whether the last segment of a target's path ends with a file extension.
func hasExtension(target []byte) bool {
	path, _, _ := bytes.Cut(target, []byte("?"))
	name := path[bytes.LastIndexByte(path, '/')+1:]
	dot := bytes.LastIndexByte(name, '.')
	return dot > 0 && dot < len(name)-1
}
