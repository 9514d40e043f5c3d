package mirror

import (
	"cmp"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// Header marks copies, so that a service can skip side effects such as sending mail. Clients can't send this header.
const Header = "X-Gateway-Mirrored"

// Target is a cluster that gets copies.
type Target interface {
	// Enter adds one copy to the number of copies in flight. If too many copies are in flight, it doesn't add one,
	// and returns false.
	Enter() bool
	// Leave subtracts the copy that Enter has added.
	Leave()
	// Send sends a copy and fills in the head of the response. If the copy can't be sent or gets no response, Send sets
	// x.Reason.
	Send(x *exchange.Exchange)
}

// Counter counts copies in metrics.
type Counter interface {
	// Mirrored counts a copy that was sent. class is the class of the response's status, such as 2xx, or "failed" if
	// there was no complete response.
	Mirrored(class string)
	// NotMirrored counts a request that was chosen for a copy, but was not copied. reason is one of the constants
	// below, or a problem code of the gateway.
	NotMirrored(reason string)
}

// Reasons why a chosen request is not copied. The problem codes of the gateway are further reasons, for example
// circuit_open.
const (
	reasonLongLived  = "long_lived"
	reasonInFlight   = "too_many_copies"
	reasonLargeBody  = "body_too_large"
	reasonSlowBody   = "body_too_slow"
	reasonBudget     = "inflight_bytes"
	reasonPartOfBody = "body_incomplete"
)

// Options contains the dependencies that the step of a route needs in addition to its configuration.
type Options struct {
	Share  *Share
	Copies *Copies
	// Choose returns the cluster for the copy of a request, or nil and the reason why the request must not be copied.
	Choose  func(x *exchange.Exchange) (to Target, reason string)
	Counter Counter
	Logger  *slog.Logger
	// Complete gets the fields of each copy, after the changes of the mirror. It may be nil.
	Complete func(exchange.Fields)
}

// New returns the step that copies requests, or the zero Step if s is nil.
func New(s *spec.Mirror, o Options) exchange.Step {
	if s == nil {
		return exchange.Step{}
	}
	m := &mirror{
		Options: o, spec: s, headers: action.NewHeaders(s.Headers),
		mostBody: int(cmp.Or(s.MaxBodyBytes, spec.DefaultMirrorBody)), timeout: Timeout(s),
	}
	return exchange.Step{Name: "mirror", Request: m.mirror}
}

// Timeout returns the time limit for a mirrored request. It applies separately to receiving the client's body, to
// waiting for the response, and to reading the response.
func Timeout(s *spec.Mirror) time.Duration {
	return time.Duration(cmp.Or(s.Timeout, spec.DefaultMirrorTimeout))
}

type mirror struct {
	Options
	spec     *spec.Mirror
	headers  *action.Headers
	mostBody int
	timeout  time.Duration
}

// mirror copies the request if it is chosen. It always returns true: the request itself continues unchanged.
func (m *mirror) mirror(x *exchange.Exchange) bool {
	switch {
	case x.DryRun != nil:
		m.explain(x)
	case m.Share.next(m.spec.Percent):
		m.start(x)
	}
	return true
}

func (m *mirror) explain(x *exchange.Exchange) {
	note := fmt.Sprintf("%s%% of the requests are copied to cluster %s", strconv.FormatFloat(m.spec.Percent, 'f', -1, 64), m.spec.Cluster)
	if to, reason := m.choose(x); to == nil {
		note += ", but not this one: " + reason
	}
	x.DryRun.Note(note)
}

// choose returns the cluster for the copy of a request, or nil and the reason why the request is not copied.
func (m *mirror) choose(x *exchange.Exchange) (to Target, reason string) {
	switch {
	case limit.IsLongLived(&x.Request): // the copy of a long-lived request has no client that would end it
		return nil, reasonLongLived
	case x.Request.ContentLength > int64(m.mostBody):
		return nil, reasonLargeBody
	}
	return m.Choose(x)
}

// start sends a copy of the request, at once or when its body is complete.
func (m *mirror) start(x *exchange.Exchange) {
	to, reason := m.choose(x)
	switch {
	case to == nil:
		m.Counter.NotMirrored(reason)
	case !to.Enter():
		m.Counter.NotMirrored(reasonInFlight)
	case x.Request.Body == nil:
		m.duplicate(x, to).send()
	default:
		keepBody(x, m.duplicate(x, to), m.mostBody, m.timeout)
	}
}
