package stdhttp

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/textproto"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

// Adapter converts each request of a net/http server to an Exchange. The server may use HTTP/1.1 or HTTP/2.
type Adapter struct {
	Handler exchange.Handler
	// Refuse responds to a request that is not valid HTTP. If it is nil, the response is only the problem.
	Refuse func(*exchange.Exchange, exchange.Problem)
	// Exchanges allows ending requests in progress. It may be nil.
	Exchanges *Exchanges
}

// ServeHTTP handles one request. It panics with http.ErrAbortHandler to close the connection if a response was
// cut off after its head was sent.
func (f Adapter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Without full duplex, an HTTP/1.1 server reads the whole request body before the response can begin.
	if r.ProtoMajor == 1 {
		_ = http.NewResponseController(w).EnableFullDuplex()
	}
	x := exchanges.Get().(*exchange.Exchange)
	parent, detach := r.Context(), func() bool { return false }
	if r.ProtoMajor == 1 && r.ContentLength != 0 {
		// net/http ends the context when a read fails. After Abandon, that doesn't mean that the client has left.
		var cancel context.CancelFunc
		parent, cancel = context.WithCancel(context.WithoutCancel(parent))
		defer cancel()
		detach = context.AfterFunc(r.Context(), cancel)
		defer detach()
	}
	ctx, canceler, end := f.Exchanges.begin(parent)
	defer end()
	x.Reset(ctx)
	x.Canceler = canceler
	x.Started = time.Now()
	fillRequest(x, r)
	body, _ := x.Request.Body.(*requestBody) // steps may replace x.Request.Body
	// A step may add a body to a request that has none. The deadline would then end net/http's own read, and so the context.
	if body != nil {
		x.Request.Abandon = func() {
			detach()
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) // as in stopBody
		}
	}
	defer func() {
		x.Finish(http.ErrAbortHandler) // the exchange is only unfinished here after a panic
		if body == nil {               // a body refers to x, and may still have a reader
			x.Reset(context.Background())
			exchanges.Put(x)
		}
	}()
	interim := &interimWriter{w: w}
	if relaysInterim(r) {
		x.Interim = interim.relay
	}
	switch {
	case strings.ContainsFunc(x.Request.Method, notInToken):
		f.refuse(x, errcode.BadMethod.Problem("The method has an invalid character."))
	case !isTarget(x.Request.Target):
		f.refuse(x, errcode.BadTarget.Problem("The path or query has an invalid byte, such as a space or a control character."))
	case hasUnderscoreFraming(x.Request.Fields):
		f.refuse(x, errcode.UnderscoreFraming.Problem(`A field is named like Content-Length or Transfer-Encoding, but with "_".`))
	default:
		f.Handler.Serve(x)
	}
	interim.close()
	if resetter, ok := w.(streamResetter); ok && x.RequiresHTTP1() {
		resetter.RequireHTTP1()
		x.Finish(nil)
		return
	}
	if r.ProtoMajor == 1 && body.unread() {
		w.Header().Set("Connection", "close") // otherwise the rest of the body would be read as a request
	}
	err := writeResponse(w, r, x)
	complete := err == nil || endCall(w, r, x)
	stopBody(w, body)
	x.Finish(err)
	if !complete {
		abort(w, r)
	}
}

var exchanges = sync.Pool{New: func() any {
	x := new(exchange.Exchange)
	x.Use(new(exchange.Memory))
	return x
}}

// streamResetter is a ResponseWriter that can ask its client for HTTP/1.1 instead of responding. The writers of net/http can't.
type streamResetter interface{ RequireHTTP1() }

func (f Adapter) refuse(x *exchange.Exchange, p exchange.Problem) {
	if f.Refuse == nil {
		x.Fail(p)
		return
	}
	f.Refuse(x, p)
}

// notInToken reports whether c is not allowed in a token, such as a method (RFC 9110 §5.6.2).
func notInToken(c rune) bool {
	return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
}

// hasUnderscoreFraming reports whether a field is named like Content-Length or Transfer-Encoding, but with "_". Some
// backends read "_" as "-" (RFC 3875 §4.1.18), and would use the field to find the end of the body. fields must not
// contain the real fields Content-Length and Transfer-Encoding.
func hasUnderscoreFraming(fields exchange.Fields) bool {
	for i := range fields {
		if exchange.SameField(fields[i].Name, "Content-Length") || exchange.SameField(fields[i].Name, "Transfer-Encoding") {
			return true
		}
	}
	return false
}

// isTarget reports whether a target has no space or control character, as in HTTP/1.1. net/http accepts some.
func isTarget(target []byte) bool {
	for _, c := range target {
		if c <= ' ' || c == 0x7f {
			return false
		}
	}
	return true
}

// relaysInterim reports whether 1xx responses are relayed to the client. HTTP/1.0 has none (RFC 9110 §15.2), and
// to a client that waits for a 100, the server sends its own from another goroutine.
func relaysInterim(r *http.Request) bool {
	return r.ProtoAtLeast(1, 1) && r.Header.Get("Expect") == ""
}

// abort closes the client's connection so that the response does not appear complete. In HTTP/1.0 a normal close
// may be the end of the body, so the connection is reset.
func abort(w http.ResponseWriter, r *http.Request) {
	if !r.ProtoAtLeast(1, 1) {
		reset(w)
	}
	panic(http.ErrAbortHandler)
}

func reset(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	var plain any = conn
	for {
		if lingerer, ok := plain.(interface{ SetLinger(int) error }); ok {
			_ = lingerer.SetLinger(0)
			return
		}
		wrapped, ok := plain.(interface{ NetConn() net.Conn })
		if !ok {
			return
		}
		plain = wrapped.NetConn()
	}
}

// fillRequest fills in the exchange's request. net/http has removed Host and Transfer-Encoding from r.Header.
func fillRequest(x *exchange.Exchange, r *http.Request) {
	req := &x.Request
	req.Method = r.Method
	req.Target = originForm([]byte(r.RequestURI))
	req.Authority = []byte(r.Host)
	req.Protocol = protocol(r)
	req.Scheme = "http"
	if r.TLS != nil {
		req.Scheme = "https"
		req.ServerName = r.TLS.ServerName
		if len(r.TLS.PeerCertificates) > 0 {
			req.TLS = r.TLS
		}
		if len(r.TLS.VerifiedChains) > 0 {
			req.Certificate = r.TLS.VerifiedChains[0][0]
		}
	}
	req.Fields = appendHeader(req.Fields, r.Header)
	req.Fields.Del("Content-Length") // it is in ContentLength
	req.Fields.Del("Host")           // HTTP/2 and HTTP/3 allow it beside :authority
	req.Trailers = appendNames(req.Trailers, r.Trailer)
	if r.Body != nil && r.Body != http.NoBody {
		req.Body = &requestBody{r: r, to: req, count: &x.BytesIn}
		req.ContentLength = r.ContentLength
		req.Expects = strings.EqualFold(r.Header.Get("Expect"), "100-continue")
	}
	// For a peer without an IP address (a unix socket), it stays the zero AddrPort.
	if peer, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		req.Peer = netip.AddrPortFrom(peer.Addr().Unmap(), peer.Port())
		req.Client = req.Peer.Addr()
	}
}

// protocol returns the HTTP version, without a minor number from HTTP/2 on (RFC 9110 §2.5).
func protocol(r *http.Request) string {
	if r.ProtoMajor >= 2 {
		return strconv.Itoa(r.ProtoMajor)
	}
	return strings.TrimPrefix(r.Proto, "HTTP/")
}

// originForm removes scheme and authority from an absolute-form target (RFC 9112 §3.2.2). net/http has already
// set the request's host from them.
func originForm(target []byte) []byte {
	if len(target) == 0 || target[0] == '/' || target[0] == '*' {
		return target
	}
	_, rest, absolute := bytes.Cut(target, []byte("://"))
	if !absolute {
		return target
	}
	end := bytes.IndexAny(rest, "/?")
	switch {
	case end < 0:
		return []byte("/")
	case rest[end] == '?':
		return append([]byte("/"), rest[end:]...)
	}
	return rest[end:]
}

// requestBody sets the exchange's trailers when the body has been read to its end. An upstream may still read
// the body when the response has started or finished. stop ensures that nothing is read after the handler
// returns.
type requestBody struct {
	r     *http.Request
	to    *exchange.Request
	count *int64      // number of bytes read
	ended atomic.Bool // the body was read to its end

	// mu is held during reads. It guards stopped.
	mu      sync.Mutex
	stopped bool
}

// timedBody is a body whose reads have a time limit. The bodies of net/http have no limit.
type timedBody interface{ AllowPause(time.Duration) }

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stopped {
		return 0, http.ErrBodyReadAfterClose
	}
	if timed, ok := b.r.Body.(timedBody); ok {
		timed.AllowPause(b.to.BodyTimeout)
	}
	n, err := b.r.Body.Read(p)
	*b.count += int64(n)
	if err == io.EOF {
		b.to.Trailers = appendTrailers(b.to.Trailers[:0], b.r.Trailer)
		b.to.DropTrailers()
		b.ended.Store(true)
	}
	return n, err
}

// unread reports whether the client may still be sending its body. b may be nil.
func (b *requestBody) unread() bool { return b != nil && !b.ended.Load() }

// stopBody ends the current read of the body and all later ones. The bytes that the client still sends don't
// belong to any request, so its connection must close too. ServeHTTP has announced that.
func stopBody(w http.ResponseWriter, b *requestBody) {
	if !b.unread() {
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) // fails only if there is no connection to read from
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
}

// interimWriter relays 1xx responses. They come from the transport's goroutine, so close must be called before
// the final head is written.
type interimWriter struct {
	// mu guards w and closed.
	mu     sync.Mutex
	w      http.ResponseWriter
	closed bool
}

func (i *interimWriter) relay(status int, fields exchange.Fields) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed || status == http.StatusSwitchingProtocols || status == http.StatusContinue {
		return
	}
	header := i.w.Header()
	copyFields(header, fields)
	i.w.WriteHeader(status)
	clear(header)
}

func (i *interimWriter) close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
}

// writeResponse writes the head, body and trailers. After an error the client's connection must be aborted. A
// client that has left gets no response.
func writeResponse(w http.ResponseWriter, r *http.Request, x *exchange.Exchange) error {
	resp := &x.Response
	if resp.Status == 0 {
		return cmp.Or(r.Context().Err(), io.ErrUnexpectedEOF)
	}
	header := w.Header()
	copyFields(header, resp.Fields)
	if len(header["Content-Type"]) == 0 {
		header["Content-Type"] = nil // prevents net/http from guessing it
	}
	if resp.ContentLength >= 0 && lengthAllowed(resp.Status) {
		header["Content-Length"] = []string{strconv.FormatInt(resp.ContentLength, 10)}
	}
	announced := announce(header, resp.Trailers)
	w.WriteHeader(cmp.Or(resp.SentStatus, resp.Status))
	if err := copyBody(w, r, x); err != nil {
		return err
	}
	writeTrailers(header, resp.Trailers, announced)
	return nil
}

// announce adds a Trailer field with the names of the trailers that are already known, and returns these names.
func announce(header http.Header, trailers exchange.Fields) map[string]bool {
	announced := map[string]bool{}
	for _, trailer := range trailers {
		name := textproto.CanonicalMIMEHeaderKey(string(trailer.Name))
		if !announced[name] {
			announced[name] = true
			header.Add("Trailer", name)
		}
	}
	return announced
}

// writeTrailers sets the trailers in the way that net/http requires. An announced trailer is set by its name,
// and replaces a field of the head with the same name. Other trailers get a prefix.
func writeTrailers(header http.Header, trailers exchange.Fields, announced map[string]bool) {
	for name := range announced {
		header.Del(name)
	}
	for _, trailer := range trailers {
		name := textproto.CanonicalMIMEHeaderKey(string(trailer.Name))
		if !announced[name] {
			name = http.TrailerPrefix + name
		}
		header.Add(name, string(trailer.Value))
	}
}

// endCall ends a broken gRPC response with an error status in the trailers. It returns false if this is not possible.
func endCall(w http.ResponseWriter, r *http.Request, x *exchange.Exchange) bool {
	trailers := x.CutOffTrailers()
	if trailers == nil || r.ProtoMajor < 2 || x.Response.Status == 0 {
		return false
	}
	writeTrailers(w.Header(), trailers, nil)
	return true
}

// lengthAllowed reports whether a response may have a Content-Length: not with 1xx and 204 (RFC 9110 §8.6).
func lengthAllowed(status int) bool {
	return status >= 200 && status != http.StatusNoContent
}

const copyBufferSize = 32 << 10

var copyBuffers = sync.Pool{New: func() any { return new([copyBufferSize]byte) }}

// copyBody sends the response's body. It flushes after each read, except the last one if the length is known.
func copyBody(w http.ResponseWriter, r *http.Request, x *exchange.Exchange) error {
	resp := &x.Response
	if resp.Body == nil || r.Method == http.MethodHead {
		return nil
	}
	buffer := copyBuffers.Get().(*[copyBufferSize]byte)
	defer copyBuffers.Put(buffer)
	flusher := http.NewResponseController(w)
	if resp.ContentLength < 0 { // a stream, whose first byte may take long
		if err := flusher.Flush(); err != nil {
			return err
		}
	}
	for left := resp.ContentLength; ; {
		n, readErr := resp.Body.Read(buffer[:])
		if n > 0 {
			sent, err := w.Write(buffer[:n])
			x.BytesOut += int64(sent)
			if err != nil {
				return err
			}
			left -= int64(n)
		}
		switch {
		case readErr == io.EOF && left > 0 && resp.ContentLength > 0:
			x.BodyErr = io.ErrUnexpectedEOF
			return x.BodyErr
		case readErr == io.EOF, readErr != nil && x.Unsubscribed():
			return nil
		case readErr != nil:
			x.BodyErr = readErr
			return readErr
		}
		if left != 0 {
			if err := flusher.Flush(); err != nil {
				return err
			}
		}
	}
}
