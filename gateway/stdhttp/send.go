package stdhttp

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/httpsyntax"
)

// convert sends the request with UpstreamOptions.Send.
func (u *Upstream) convert(x *exchange.Exchange, options exchange.Bounds) error {
	a := newAttempt(x, options)
	request, sent := awaitable(a.request(u), x.Request.Upgrade != "")
	response, err := u.send(request)
	switch {
	case err != nil:
		return a.fail(u.host, err)
	case response.StatusCode == http.StatusSwitchingProtocols && switchedTo(response, x.Request.Upgrade):
		if err := sent(); err != nil {
			return a.fail(u.host, errors.Join(err, response.Body.Close()))
		}
		a.fillTunnel(response)
		return nil
	case response.StatusCode < 200 || response.StatusCode > 599:
		return a.fail(u.host, errors.Join(errNotFinal, response.Body.Close()))
	}
	a.fill(response)
	return nil
}

// errNotFinal is the error for a 101 that was not requested, since it is not followed by HTTP, and for an
// invalid status.
var errNotFinal = &refusal{"no_final_status", errors.New("sent no final status")}

type attempt struct {
	x       *exchange.Exchange
	options exchange.Bounds
	ctx     context.Context
	cancel  context.CancelCauseFunc
	// timer ends the attempt with exchange.ErrTimeout. It limits one wait after another: for the connection, for
	// each part of the request's body, for the response's head, and for each part of its body.
	timer *time.Timer

	connected atomic.Bool
	reading   atomic.Bool // a read of the client's body is in progress
	stalled   atomic.Bool // the value of reading when the timer expired
	answered  atomic.Bool // the response's head has arrived
	// bodyErr is the error of the client's body, if it is not io.EOF.
	bodyErr atomic.Pointer[error]

	// mu is held while a goroutine of the transport uses the exchange. It guards ended. These goroutines may
	// outlive the attempt, and a server may reuse an exchange once it has finished.
	mu    sync.Mutex
	ended bool
}

// withExchange calls f with the exchange, unless the attempt has ended.
func (a *attempt) withExchange(f func(x *exchange.Exchange)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.ended {
		f(a.x)
	}
}

// end ends the attempt. After that the transport's goroutines can't access the exchange.
func (a *attempt) end() {
	a.timer.Stop()
	a.mu.Lock()
	a.ended = true
	a.mu.Unlock()
	a.cancel(nil)
}

func newAttempt(x *exchange.Exchange, options exchange.Bounds) *attempt {
	a := &attempt{x: x, options: options}
	a.ctx, a.cancel = context.WithCancelCause(x.Context())
	a.timer = time.AfterFunc(options.Connect, a.expire)
	return a
}

// expire ends the attempt with a timeout. The transport waits for a read of the client's body to return, so the
// read is ended too.
func (a *attempt) expire() {
	a.stalled.Store(a.reading.Load())
	a.cancel(exchange.ErrTimeout)
	if a.stalled.Load() {
		a.withExchange(func(x *exchange.Exchange) {
			if x.Request.Abandon != nil {
				x.Request.Abandon()
			}
		})
	}
}

// awaitHead starts the timeout for the head when the request has been sent. If the head has already arrived, the
// idle timeout applies instead.
func (a *attempt) awaitHead() {
	a.timer.Reset(a.options.Timeout)
	if a.answered.Load() {
		a.timer.Reset(a.options.Idle)
	}
}

// request returns the http.Request for the exchange.
func (a *attempt) request(u *Upstream) *http.Request {
	req := &a.x.Request
	host := string(req.Authority)
	out := &http.Request{
		Method:        req.Method,
		URL:           httpsyntax.URL(u.scheme, u.host, host, string(req.Target)),
		Host:          host,
		Header:        make(http.Header, len(req.Fields)+1),
		ContentLength: req.ContentLength,
		ProtoMajor:    1, ProtoMinor: 1,
	}
	copyFields(out.Header, req.Fields)
	hideIdempotency(out.Header)
	if !req.Fields.Has("User-Agent") {
		out.Header["User-Agent"] = nil // prevents net/http from adding its own
	}
	if req.Expects && req.Body != nil && a.options.Continue > 0 {
		out.Header["Expect"] = []string{"100-continue"}
		out.Close = true // otherwise the transport sends the body even if the destination has refused it
	}
	if req.Upgrade != "" { // these fields make the transport use HTTP/1.1
		out.Header["Connection"], out.Header["Upgrade"] = []string{"Upgrade"}, []string{req.Upgrade}
		if req.Fields.Has("TE") { // RFC 9110 §10.1.4
			out.Header["Connection"] = []string{"Upgrade, TE"}
		}
	}
	if req.Body != nil {
		out.Body = &attemptBody{a: a, body: req.Body, trailers: a.announceTrailers(out)}
	}
	return out.WithContext(httptrace.WithClientTrace(a.ctx, a.trace(out.Header, u.protocol)))
}

// hideIdempotency changes the case of two fields, so that the transport doesn't find them. It would otherwise
// send a POST with them a second time.
func hideIdempotency(h http.Header) {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, there := h[name]; there {
			delete(h, name)
			h[strings.ToLower(name)] = values
		}
	}
}

// announceTrailers passes the request's trailer names to the transport, which reads the values after the body.
func (a *attempt) announceTrailers(out *http.Request) http.Header {
	if len(a.x.Request.Trailers) == 0 {
		return nil
	}
	out.Trailer = make(http.Header, len(a.x.Request.Trailers))
	for _, trailer := range a.x.Request.Trailers {
		out.Trailer[textproto.CanonicalMIMEHeaderKey(string(trailer.Name))] = nil
	}
	out.ContentLength = -1 // trailers require the chunked coding
	return out.Trailer
}

func (a *attempt) trace(header http.Header, protocol Protocol) *httptrace.ClientTrace {
	hasBody := a.x.Request.Body != nil
	return &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			if protocol != HTTP2 {
				nameTE(header, got.Conn)
			}
			a.connected.Store(true)
			a.withExchange((*exchange.Exchange).MarkReached)
			if hasBody {
				a.timer.Reset(a.options.Idle)
			} else {
				a.timer.Reset(a.options.Timeout)
			}
		},
		Got1xxResponse: func(status int, header textproto.MIMEHeader) error {
			a.withExchange(func(x *exchange.Exchange) { x.RelayInterim(status, appendHeader(nil, http.Header(header))) })
			return nil
		},
	}
}

// nameTE lists TE in the Connection field if the connection uses HTTP/1.1 (RFC 9110 §10.1.4). HTTP/2 has no
// Connection field. The protocol is known only once there is a connection.
func nameTE(header http.Header, conn net.Conn) {
	if len(header["Te"]) == 0 || len(header["Upgrade"]) > 0 {
		return
	}
	if isHTTP2(conn) {
		delete(header, "Connection")
	} else {
		header["Connection"] = []string{"TE"}
	}
}

// isHTTP2 reports whether the TLS handshake has chosen HTTP/2.
func isHTTP2(conn net.Conn) bool {
	secure, ok := conn.(*tls.Conn)
	return ok && secure.ConnectionState().NegotiatedProtocol == "h2"
}

// fail ends the attempt and returns the error with its phase.
func (a *attempt) fail(destination string, err error) error {
	phase := exchange.PhaseExchange
	timedOut := errors.Is(context.Cause(a.ctx), exchange.ErrTimeout)
	if timedOut {
		err = exchange.ErrTimeout
	}
	switch clientErr := a.bodyErr.Load(); {
	case timedOut && a.stalled.Load():
		phase = exchange.PhaseRequestBody
	case timedOut && a.connected.Load(): // before the client's context, which abandoning the body may cancel
		phase = exchange.PhaseTimeout
	case !timedOut && a.x.Context().Err() != nil:
		phase = a.x.Ended()
	case !a.connected.Load():
		phase = exchange.PhaseConnect
	case clientErr != nil:
		phase, err = exchange.PhaseRequestBody, *clientErr
	}
	if phase == exchange.PhaseExchange {
		err = asRefusal(asReset(err))
	}
	a.end()
	return &exchange.AttemptError{Phase: phase, Destination: destination, Err: err}
}

func (a *attempt) fill(response *http.Response) {
	a.answered.Store(true)
	a.timer.Reset(a.options.Idle)
	resp := &a.x.Response
	resp.Status = response.StatusCode
	if _, phrase, said := strings.Cut(response.Status, " "); said && response.ProtoMajor == 1 {
		resp.SetPhrase([]byte(phrase))
	}
	resp.Fields = appendHeader(resp.Fields[:0], response.Header)
	resp.Fields.Del("Content-Length") // it is in ContentLength
	resp.ContentLength = response.ContentLength
	if resp.Status == http.StatusNotModified {
		resp.ContentLength = -1 // the transport sets 0, which is not the length for a GET
	}
	resp.Trailers = appendNames(resp.Trailers[:0], response.Trailer)
	if response.Body != http.NoBody {
		resp.Body = &responseBody{a: a, response: response}
		return
	}
	if response.ProtoMajor == 2 && len(response.Header["Content-Length"]) == 0 {
		resp.ContentLength = -1 // for example a gRPC response without a body
	}
	a.end()
}

// attemptBody is the request's body for the transport. Close doesn't close the client's body, so that another
// destination can still get it.
type attemptBody struct {
	a        *attempt
	body     io.Reader
	trailers http.Header
	err      error // returned by all further reads
}

// Read never reads a body after its end. The transport does that to detect excess data, but the server may
// already serve the next request.
func (b *attemptBody) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	b.a.reading.Store(true)
	n, err := b.body.Read(p)
	b.a.reading.Store(false)
	switch b.err = err; err {
	case nil:
		b.a.timer.Reset(b.a.options.Idle)
	case io.EOF:
		b.a.withExchange(b.takeTrailers)
		b.a.awaitHead()
	default:
		b.a.bodyErr.Store(&err)
	}
	return n, err
}

func (b *attemptBody) takeTrailers(x *exchange.Exchange) {
	for _, trailer := range x.Request.Trailers {
		if _, announced := b.trailers[textproto.CanonicalMIMEHeaderKey(string(trailer.Name))]; announced {
			b.trailers.Add(string(trailer.Name), string(trailer.Value))
		}
	}
}

func (b *attemptBody) Close() error { return nil }

// responseBody is the destination's body. Closing it ends the attempt.
type responseBody struct {
	a        *attempt
	response *http.Response
	pending  *pendingRead // nil unless ReadWithin was called
}

func (b *responseBody) Read(p []byte) (int, error) {
	b.a.timer.Reset(b.a.options.Idle)
	n, err := b.response.Body.Read(p)
	if err == io.EOF {
		resp := &b.a.x.Response
		resp.Trailers = appendTrailers(resp.Trailers[:0], b.response.Trailer)
	} else if err != nil && errors.Is(context.Cause(b.a.ctx), exchange.ErrTimeout) {
		err = exchange.ErrTimeout
	} else if err != nil {
		err = asRefusal(asReset(err))
	}
	return n, err
}

func (b *responseBody) Close() error {
	b.pending.abandon(b.a)
	err := b.response.Body.Close()
	b.a.end()
	return err
}
