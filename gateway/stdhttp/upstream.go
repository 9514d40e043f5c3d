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
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/rawtarget"
)

const (
	// idlePerDestination is the maximum number of idle connections to a destination. Further connections are
	// closed when their requests end.
	idlePerDestination = 1024
	// continueTimeout is used in place of exchange.Bounds.Continue, unless that is 0.
	continueTimeout = time.Second
	// MaxResponseHead limits the size of a response's head.
	MaxResponseHead = 256 << 10
)

// Upstream sends exchanges to one destination. It is safe for concurrent use. Close closes idle connections.
type Upstream struct {
	scheme, host string
	protocol     Protocol
	dedicated    bool
	transports   atomic.Pointer[transports]
	conns        conns
	send         func(*http.Request) (*http.Response, error) // nil: transports are used

	// replacing is held while transports are replaced.
	replacing sync.Mutex
}

// UpstreamOptions are options for NewUpstream. The zero value works.
type UpstreamOptions struct {
	// Dial opens connections. If it is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is the configuration for https origins. If it is nil, the system's certificate authorities are
	// trusted.
	TLS *tls.Config
	// Protocol selects the version of HTTP. The default is Negotiated.
	Protocol Protocol
	// Dedicated is for the requests of one client connection. With HTTP1, they use the same connection however long it
	// was idle, until the destination closes it or Close is called.
	Dedicated bool
	// Send replaces the upstream's own connections, unless it is nil. It must call GotConn of the request's
	// httptrace.ClientTrace before it sends anything.
	Send func(*http.Request) (*http.Response, error)
}

// Protocol selects the version of HTTP for the requests to a destination.
type Protocol int

const (
	// Negotiated: HTTP/2 if the TLS handshake chooses it, otherwise HTTP/1.1.
	Negotiated Protocol = iota
	// HTTP1: only HTTP/1.1.
	HTTP1
	// HTTP2: only HTTP/2, also without TLS (prior knowledge, RFC 9113 §3.3).
	HTTP2
)

// NewUpstream returns an upstream for an origin such as http://10.0.0.5:8080.
func NewUpstream(origin *url.URL, options UpstreamOptions) *Upstream {
	u := &Upstream{scheme: origin.Scheme, host: origin.Host, protocol: options.Protocol, send: options.Send}
	if u.conns.dial = options.Dial; u.conns.dial == nil {
		u.conns.dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	secure := options.TLS.Clone() // nil stays nil
	if secure == nil {
		secure = new(tls.Config)
	}
	secure.ClientSessionCache = tls.NewLRUClientSessionCache(1) // shared by both transports and their replacements
	transport := &http.Transport{
		DialContext:            u.conns.connect,
		TLSClientConfig:        secure,
		DisableCompression:     true, // the client's Accept-Encoding is forwarded unchanged
		MaxIdleConns:           0,
		MaxIdleConnsPerHost:    idlePerDestination,
		IdleConnTimeout:        exchange.IdleFor,
		MaxResponseHeaderBytes: MaxResponseHead,
		ExpectContinueTimeout:  continueTimeout,
	}
	if u.dedicated = options.Dedicated && u.protocol == HTTP1; u.dedicated {
		transport.IdleConnTimeout = 0
	}
	u.useProtocol(transport)
	u.transports.Store(newTransports(transport))
	return u
}

// Close closes the idle connections. Those in use close after their idle timeout.
func (u *Upstream) Close() { u.transports.Load().closeIdle() }

// RoundTrip sends x's request and fills in the head of x's response. The body is streamed. The error is an
// *exchange.AttemptError. If its phase is PhaseConnect, the caller can send the request again, because its body can
// still be read from the beginning.
func (u *Upstream) RoundTrip(x *exchange.Exchange, options exchange.Bounds) error {
	if u.protocol == HTTP1 || x.Request.Upgrade != "" {
		return u.roundTrip(x, options, nil)
	}
	return u.roundTripAgain(x, options)
}

// roundTrip sends the request once. If the request may have to be sent again, body is its body, otherwise nil.
func (u *Upstream) roundTrip(x *exchange.Exchange, options exchange.Bounds, body *keptBody) error {
	a := newAttempt(x, options)
	a.body = body
	request, sent := awaitable(a.request(u), x.Request.Upgrade != "")
	response, err := u.do(request)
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
	u.adoptIdleTimeout(response)
	return nil
}

func (u *Upstream) do(request *http.Request) (*http.Response, error) {
	switch {
	case u.send != nil:
		return u.send(request)
	case u.dedicated, u.protocol == HTTP2: // an HTTP/2 server that closes a connection reports which requests it has not served, so they can be sent again
		return u.transports.Load().lasting.RoundTrip(request)
	}
	return u.transports.Load().of(request).RoundTrip(request)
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
	// body is the request's body if the request may have to be sent again, otherwise nil.
	body *keptBody
	// bodyErr is the error of the client's body, if it is not io.EOF.
	bodyErr atomic.Pointer[error]

	// mu is held while a goroutine of the transport uses the exchange. It guards ended. These goroutines may
	// outlive the attempt, and a front may reuse an exchange once it has finished.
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
		URL:           rawtarget.URL(u.scheme, u.host, host, string(req.Target)),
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
			if a.body != nil {
				a.body.keep.Store(protocol == HTTP2 || isHTTP2(got.Conn))
			}
			a.connected.Store(true)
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
		err = asRefusal(asReset(asRefusedStream(err)))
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

// Read never reads a body after its end. The transport does that to detect excess data, but the front may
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
