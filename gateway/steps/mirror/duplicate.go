package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/inflight"
	"grapevine/internal/base/panics"
)

// maxResponse is the maximum number of bytes that the gateway reads from the response to a copy. Like other clients,
// the gateway reads the whole body, so that the connection can be reused. Reading the rest of a larger response
// would only waste bandwidth.
const maxResponse = 16 << 20

// duplicate is the copy of a request. Until it is finished or dropped, its target counts it as a copy in flight, see
// Target.Enter.
type duplicate struct {
	m  *mirror
	to Target
	x  *exchange.Exchange
	// cancel releases the context of x.
	cancel context.CancelFunc
	// claim counts the body. It may be nil.
	claim *inflight.Claim
	// trailers returns the trailers of the original request, once its body is complete. It is nil if the request has
	// no body.
	trailers func() exchange.Fields
}

// exchanges holds finished copies for reuse.
var exchanges = sync.Pool{New: func() any { return new(exchange.Exchange) }}

// duplicate copies the head of a request, because the memory of the original request is reused after its exchange has
// finished.
func (m *mirror) duplicate(x *exchange.Exchange, to Target) *duplicate {
	copied := exchanges.Get().(*exchange.Exchange)
	// The time limits for the parts of a copy restart whenever data is sent or received. This limit for the whole copy
	// never restarts.
	ctx, cancel := context.WithTimeout(m.Copies.ctx, parts*m.timeout)
	copied.Reset(ctx)
	copied.Started, copied.Route, copied.CorrelationID, copied.TraceID = x.Started, x.Route, strings.Clone(x.CorrelationID), x.TraceID
	inflight.Of(x).Attach(copied)
	copied.Identity = x.Identity // for the claims of endpoints
	if x.OnRetry != nil {        // it signs the identity again after a wait
		copied.OnRetry = x.OnRetry
		copied.Principal, copied.Tenant = strings.Clone(x.Principal), strings.Clone(x.Tenant)
	}
	from, r := &x.Request, &copied.Request
	r.Method, r.Protocol, r.Scheme, r.Peer, r.Client = from.Method, from.Protocol, from.Scheme, from.Peer, from.Client
	kept := make(memory, 0, len(from.Target)+len(from.Authority)+sizeOf(from.Fields))
	r.Target, r.Authority = kept.keep(from.Target), kept.keep(from.Authority)
	r.Fields = kept.keepFields(r.Fields, from.Fields)
	r.Fields.Set(Header, mirrored)
	if m.headers.Apply(&r.Fields); m.Complete != nil {
		m.Complete(r.Fields)
	}
	if m.headers != nil && m.headers.Authority != nil {
		r.Authority = m.headers.Authority
	}
	return &duplicate{m: m, to: to, x: copied, cancel: cancel}
}

func (d *duplicate) end() {
	d.cancel()
	d.claim.End()
}

// parts is the number of parts of a copy that have their own time limits: the request's body, the response's head,
// and the response's body.
const parts = 3

var mirrored = []byte("true")

// memory holds the bytes of a copied head.
type memory []byte

func (m *memory) keep(b []byte) []byte {
	begin := len(*m)
	*m = append(*m, b...)
	return (*m)[begin:len(*m):len(*m)]
}

func (m *memory) keepFields(to, from exchange.Fields) exchange.Fields {
	for _, f := range from {
		to = append(to, exchange.Field{Name: m.keep(f.Name), Value: m.keep(f.Value)})
	}
	return to
}

func sizeOf(fields exchange.Fields) (size int) {
	for _, f := range fields {
		size += len(f.Name) + len(f.Value)
	}
	return size
}

// content is the body of a copy, in memory. It has a method Buffered, so that http1 sends the body together with the
// head.
type content struct{ *bytes.Reader }

// Buffered implements http1.Buffered.
func (c content) Buffered() int { return c.Len() }

// sendWith sends the copy with a body.
func (d *duplicate) sendWith(body []byte) {
	r := &d.x.Request
	r.Body, r.ContentLength = content{bytes.NewReader(body)}, int64(len(body))
	if trailers := d.trailers(); len(trailers) > 0 {
		kept := make(memory, 0, sizeOf(trailers))
		r.Trailers = kept.keepFields(nil, trailers)
	}
	d.send()
}

// send sends the copy in a new goroutine.
func (d *duplicate) send() {
	if !d.m.Copies.start(d.run) {
		d.end()
		d.to.Leave()
	}
}

// drop releases a copy that was not sent, and counts the reason.
func (d *duplicate) drop(reason string) {
	d.m.Counter.NotMirrored(reason)
	d.end()
	d.to.Leave()
	exchanges.Put(d.x)
}

var errPanicked = errors.New("mirroring panicked")

func (d *duplicate) run() {
	defer d.to.Leave()
	defer d.end()
	defer func() {
		if cause := recover(); cause != nil { // a panic while a copy is sent must not end the process
			panics.Recovered(cause)
			d.m.Logger.Error("mirroring panicked", "route", d.x.Route, d.x.LogIDs(), "err", cause, "stack", string(debug.Stack()))
			d.x.Finish(errPanicked)
		}
	}()
	d.to.Send(d.x)
	err := d.discard()
	d.count()
	d.x.Finish(err)
	exchanges.Put(d.x)
}

// discard reads the response's body and drops the data. It returns an error if it has not read the body to its end.
func (d *duplicate) discard() error {
	body := d.x.Response.Body
	if body == nil || d.x.Reason != "" {
		return nil
	}
	switch _, err := io.CopyN(io.Discard, body, maxResponse); err {
	case nil:
		return errEnough
	case io.EOF:
		return nil
	default:
		d.x.BodyErr = err
		return err
	}
}

var errEnough = errors.New("the rest of the response is not needed")

func (d *duplicate) count() {
	switch {
	case d.m.Copies.ctx.Err() != nil: // the gateway is shutting down
	case d.x.Reason != "" && d.x.Attempts == 0:
		d.m.Counter.NotMirrored(d.x.Reason)
	case d.x.Reason != "" || d.x.BodyErr != nil:
		d.m.Counter.Mirrored("failed")
	default:
		d.m.Counter.Mirrored(strconv.Itoa(d.x.Response.Status/100) + "xx")
	}
}
