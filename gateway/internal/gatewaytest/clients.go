package gatewaytest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/qpack"
	"github.com/quic-go/quic-go"
	quichttp3 "github.com/quic-go/quic-go/http3"
	"github.com/quic-go/quic-go/quicvarint"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
	"grapevine/kv"
)

// Cookie returns the cookie of that name that the response sets, or nil.
func (a Answer) Cookie(name string) *http.Cookie {
	for _, c := range a.Cookies() {
		if c.Name == name {
			return c
		}
	}
	return nil
}

func OverQUIC(t *testing.T, g *gateway.Gateway, certificate tls.Certificate) (*url.URL, http.RoundTripper) {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	MustSucceed(t, err)
	server := &http3.Server{Handler: g, Refuse: g.Refuse, Limits: g.Limits}
	served := make(chan error, 1)
	go func() { served <- server.Serve(socket, &tls.Config{Certificates: []tls.Certificate{certificate}}) }()
	client := &quichttp3.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true,
		QUICConfig: &quic.Config{HandshakeIdleTimeout: Patience, MaxIdleTimeout: Patience},
	}
	t.Cleanup(func() { MustSucceed(t, errors.Join(client.Close(), server.Close(), <-served)) })
	return &url.URL{Scheme: "https", Host: socket.LocalAddr().String()}, client
}

func MustSucceed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ListenTLS serves the gateway over TLS until the test ends.
func (f *Fixture) ListenTLS() (address string) {
	f.T.Helper()
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.T.Fatal(err)
	}
	server := &http1.Server{Handler: f.Gateway, Refuse: f.Gateway.Refuse, HTTP2: f.Gateway.HTTP2()}
	served := make(chan error, 1)
	go func() { served <- server.Serve(f.Gateway.Certificates().Listen(plain)) }()
	f.T.Cleanup(func() {
		server.Close()
		if err := <-served; err != nil {
			f.T.Error(err)
		}
	})
	return plain.Addr().String()
}

func ReadCertificate(t *testing.T, name string, pair certstest.Pair) *certs.Certificate {
	t.Helper()
	c, _, err := certs.Read(name, pair.CertPEM(), pair.KeyPEM())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (f *Fixture) WantAnswer(want int, method, target string, fields ...string) {
	f.T.Helper()
	if a := f.Ask(method, target, fields...); a.StatusCode != want {
		f.T.Errorf("%s %s %q: got %d, want %d", method, target, fields, a.StatusCode, want)
	}
}

// GrpcStatus sends a call with further header lines, and returns its status and message once the gateway has finished it.
func (f *Fixture) GrpcStatus(path string, body io.Reader, fields ...string) string {
	f.T.Helper()
	request, err := http.NewRequestWithContext(f.T.Context(), "POST", "http://"+f.Address+path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Add(name, value)
	}
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	defer f.Unfinished.Wait(f.T, conn)
	defer conn.Close()
	transport := &http.Transport{Protocols: OnlyHTTP2(), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	client, err := transport.NewClientConn(f.T.Context(), "http", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	response, err := client.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err.Error()
	}
	get := func(name string) string { return cmp.Or(response.Trailer.Get(name), response.Header.Get(name)) }
	return get("Grpc-Status") + " " + get("Grpc-Message")
}

// OnlyHTTP2 selects HTTP/2 with and without TLS.
func OnlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// ServeHTTP2 starts a backend that supports only HTTP/2 without TLS, like most gRPC servers.
func ServeHTTP2(t *testing.T, handler http.HandlerFunc) (address string) {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = OnlyHTTP2()
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

// GrpcClient returns a client that uses only HTTP/2.
func GrpcClient(t *testing.T) *http.Client {
	transport := &http.Transport{Protocols: OnlyHTTP2()}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: Patience}
}

// Call sends a gRPC call with this body. It returns when the head of the response has arrived.
func (f *Fixture) Call(ctx context.Context, client *http.Client, path string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, "POST", "http://"+f.Address+path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc+proto")
	request.Header.Set("TE", "trailers")
	return client.Do(request)
}

func (f *Fixture) MustCall(client *http.Client, path string, body io.Reader) (response *http.Response, got string) {
	f.T.Helper()
	response, err := f.Call(f.T.Context(), client, path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		f.T.Fatal(err)
	}
	return response, string(b)
}

const Trailer = http.TrailerPrefix

// sender sends a request with fields as in package hostile. With trailers, it has a body of one byte. The result is a
// status with its problem code, or "reset" with an error code.
type sender func(fields, trailers []string) string

// Protocols returns a sender for each version of HTTP.
func (f *Fixture) Protocols(t *testing.T) map[string]sender {
	if OverNetHTTP {
		t.Skip("net/http's server has its own limits")
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(Patience))
		return conn
	}
	conn := f.DialHTTP3(t)
	return map[string]sender{
		"1.1": func(fields, trailers []string) string { return sendHTTP1(t, dial(), fields, trailers) },
		"2":   func(fields, trailers []string) string { return sendHTTP2(t, dial(), fields, trailers) },
		"3":   func(fields, trailers []string) string { return sendHTTP3(t, conn, fields, trailers) },
	}
}

var problemTitle = regexp.MustCompile(`"title":"(\w+)"`)

func outcome(status string, body []byte) string {
	if code := problemTitle.FindSubmatch(body); code != nil {
		return status + " " + string(code[1])
	}
	return status
}

func CutField(field string) (name, value string) {
	name, value, _ = strings.Cut(field[1:], ": ")
	return field[:1] + name, value
}

func sendHTTP1(t *testing.T, conn net.Conn, fields, trailers []string) string {
	defer conn.Close()
	method, target, lines := "", "a.example:80", ""
	for _, field := range fields {
		switch name, value := CutField(field); name {
		case ":method":
			method = value
		case ":path":
			target = value
		case ":authority":
			lines += "Host: " + value + "\r\n"
		case ":scheme":
		default:
			lines += field + "\r\n"
		}
	}
	if trailers != nil {
		lines += "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n" + strings.Join(trailers, "\r\n") + "\r\n"
	}
	io.WriteString(conn, method+" "+target+" HTTP/1.1\r\n"+lines+"\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(response.Body)
	return outcome(fmt.Sprint(response.StatusCode), body)
}

func sendHTTP2(t *testing.T, conn net.Conn, fields, trailers []string) string {
	defer conn.Close()
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	write := func(fields []string, end bool) {
		for _, field := range fields {
			name, value := CutField(field)
			encoder.WriteField(hpack.HeaderField{Name: name, Value: value})
		}
		const most = 16 << 10
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndStream: end, EndHeaders: block.Len() <= most, BlockFragment: block.Bytes()[:min(most, block.Len())]})
		for block.Next(most); block.Len() > 0; {
			part := block.Next(most)
			framer.WriteContinuation(1, block.Len() == 0, part)
		}
	}
	io.WriteString(conn, http2.ClientPreface)
	framer.WriteSettings()
	if write(fields, trailers == nil); trailers != nil {
		framer.WriteData(1, false, []byte("x"))
		write(trailers, true)
	}
	status, body := "", []byte(nil)
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		switch frame := frame.(type) {
		case *http2.RSTStreamFrame:
			return "reset " + frame.ErrCode.String()
		case *http2.MetaHeadersFrame:
			status = frame.PseudoValue("status")
		case *http2.DataFrame:
			body = append(body, frame.Data()...)
		}
		if frame.Header().StreamID == 1 && frame.Header().Flags.Has(http2.FlagDataEndStream) {
			return outcome(status, body)
		}
	}
}

func (f *Fixture) DialHTTP3(t *testing.T) *quic.Conn {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http3.Server{Handler: f.Gateway, Refuse: f.Gateway.Refuse, Limits: f.Gateway.Limits}
	config := &tls.Config{Certificates: []tls.Certificate{certstest.NewAuthority(t, "Root").Issue(t, "a.example").TLS()}}
	served := make(chan error, 1)
	go func() { served <- server.Serve(socket, config) }()
	conn, err := quic.DialAddr(t.Context(), socket.LocalAddr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}},
		&quic.Config{HandshakeIdleTimeout: Patience, MaxIdleTimeout: Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.CloseWithError(quic.ApplicationErrorCode(quichttp3.ErrCodeNoError), "")
		if err := errors.Join(server.Close(), <-served); err != nil {
			t.Error(err)
		}
	})
	return conn
}

func sendHTTP3(t *testing.T, conn *quic.Conn, fields, trailers []string) string {
	const data, headers = 0, 1 // types of frames
	stream, err := conn.OpenStreamSync(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	write := func(fields []string) {
		var block bytes.Buffer
		encoder := qpack.NewEncoder(&block)
		for _, field := range fields {
			name, value := CutField(field)
			encoder.WriteField(qpack.HeaderField{Name: name, Value: value})
		}
		stream.Write(append(quicvarint.Append([]byte{headers}, uint64(block.Len())), block.Bytes()...))
	}
	if write(fields); trailers != nil {
		stream.Write([]byte{data, 1, 'x'})
		write(trailers)
	}
	stream.Close()
	received, err := io.ReadAll(stream)
	if reset, is := errors.AsType[*quic.StreamError](err); is {
		return "reset " + quichttp3.ErrCode(reset.ErrorCode).String()
	}
	if err != nil || len(received) == 0 || received[0] != headers {
		t.Fatalf("got %q, %v", received, err)
	}
	_, n, _ := quicvarint.Parse(received[1:])
	status, err := qpack.NewDecoder().Decode(received[1+n:])()
	if err != nil {
		t.Fatal(err)
	}
	return outcome(status.Value, received)
}

// HTTP2Client sends frames unchanged, even invalid ones.
type HTTP2Client struct {
	T      *testing.T
	conn   io.ReadWriteCloser
	Framer *http2.Framer
	Next   uint32
}

func DialHTTP2(t *testing.T, f *Fixture) *HTTP2Client {
	t.Helper()
	server := httptest.NewUnstartedServer(f.Gateway)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	conn, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(Patience))
	c := &HTTP2Client{T: t, conn: conn, Framer: http2.NewFramer(conn, conn), Next: 1}
	c.Framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	if err := c.Framer.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *HTTP2Client) Write(id uint32, last bool, lines []string) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, line := range lines {
		at := strings.Index(line[1:], ": ") + 1 // the first byte can be the colon of a pseudo-header
		if err := encoder.WriteField(hpack.HeaderField{Name: line[:at], Value: line[at+2:]}); err != nil {
			c.T.Fatal(err)
		}
	}
	if err := c.Framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndStream: last, EndHeaders: true}); err != nil {
		c.T.Fatal(err)
	}
}

func (c *HTTP2Client) Read(id uint32) Answer {
	c.T.Helper()
	a := Answer{Response: &http.Response{Header: http.Header{}}}
	for {
		frame, err := c.Framer.ReadFrame()
		if err != nil {
			c.T.Fatal(err)
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = c.Framer.WriteSettingsAck()
			}
		case *http2.MetaHeadersFrame:
			for _, field := range frame.Fields {
				a.Header.Add(strings.TrimPrefix(field.Name, ":"), field.Value)
			}
			_, err = fmt.Sscan(a.Header.Get("Status"), &a.StatusCode)
		case *http2.DataFrame:
			a.Body += string(frame.Data())
		case *http2.RSTStreamFrame:
			return Answer{Response: new(http.Response)}
		case *http2.GoAwayFrame:
			if frame.ErrCode != http2.ErrCodeNo {
				return Answer{Response: new(http.Response)}
			}
		}
		if err != nil {
			c.T.Fatal(err)
		}
		if frame.Header().StreamID == id && frame.Header().Flags.Has(http2.FlagDataEndStream) {
			return a
		}
	}
}

// Routes writes several routes in one transaction. The keys of values are their ids.
func (f *Fixture) Routes(values map[string]string) {
	f.T.Helper()
	var ops []kv.Op
	for _, id := range slices.Sorted(maps.Keys(values)) {
		ops = append(ops, kv.Put(kv.Key("gateway/routes/"+id), []byte(values[id])))
	}
	f.Txn(ops...)
}

// Forwarding returns the value of a route with these JSON fields and one backend.
func Forwarding(fields, to string) string { return `{` + fields + `,"backends":["` + to + `"]}` }

// Send sends a request. Its first line consists of the method and the target, and the other lines are header
// fields.
func (f *Fixture) Send(request string) Answer {
	f.T.Helper()
	lines := strings.Split(request, "\n")
	method, target, _ := strings.Cut(lines[0], " ")
	if method == "HEAD" {
		return f.Head(target, lines[1:]...)
	}
	return f.Ask(method, target, lines[1:]...)
}

// Begin sends a GET request without waiting for the response. end waits for it.
func (f *Fixture) Begin(target string, fields ...string) (end func() Answer) {
	answered := make(chan Answer, 1)
	go func() { answered <- f.Get(target, fields...) }()
	return func() Answer {
		f.T.Helper()
		select {
		case got := <-answered:
			return got
		case <-time.After(Patience):
			f.T.Fatalf("GET %s got no response", target)
			return Answer{}
		}
	}
}

// Head sends a HEAD request and checks that nothing follows the response head.
func (f *Fixture) Head(target string, fields ...string) Answer {
	f.T.Helper()
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(Patience))
	lines := append([]string{"HEAD " + target + " HTTP/1.1"}, fields...)
	if !slices.ContainsFunc(fields, func(field string) bool { return strings.HasPrefix(field, "Host:") }) {
		lines = append(lines, "Host: gateway.test")
	}
	io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\nConnection: close\r\n\r\n")
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, &http.Request{Method: "HEAD"})
	if err != nil {
		f.T.Fatalf("HEAD %s: %v", target, err)
	}
	response.Body.Close()
	rest, err := io.ReadAll(reader)
	if err != nil {
		f.T.Fatalf("HEAD %s: %v", target, err)
	}
	return Answer{response, string(rest)}
}

// Outcome returns the name of the backend that responded, or the status.
func (a Answer) Outcome(t *testing.T) string {
	t.Helper()
	if a.StatusCode != 200 {
		return fmt.Sprint(a.StatusCode)
	}
	return a.Seen(t).Backend
}

// StartFixedBackend starts a backend that uses as little CPU as possible: it sends the same bytes after each
// request's head. fields are additional header lines.
func StartFixedBackend(b testing.TB, fields ...string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { listener.Close() })
	response := []byte("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n" + strings.Join(fields, "") + "Content-Length: 100\r\n\r\n" + string(make([]byte, 100)))
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				buffer := make([]byte, 4096)
				for {
					if n, err := conn.Read(buffer); err != nil || n < 4 {
						return
					}
					if _, err := conn.Write(response); err != nil {
						return
					}
				}
			}()
		}
	}()
	return "http://" + listener.Addr().String()
}

// NewProxyClient returns a function that sends one request over a kept-alive connection through the engine, all steps
// and a route, to a backend.
func NewProxyClient(b testing.TB, more ...kv.Op) (ask func()) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	Apply(b, store, append(more, kv.Put("gateway/routes/r", []byte(Route("/r/{**rest}", StartFixedBackend(b)))))...)
	return NewClientOf(b, store, nil)
}

func NewClientOf(b testing.TB, store *kv.Store, file *spec.File) (ask func()) {
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file, Spans: func([]trace.Span) {}})
	if err := g.Load(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(g.Close)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	server := &http1.Server{Handler: g, Cooperative: true}
	go server.Serve(listener)
	b.Cleanup(func() { server.Close() })
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	request := []byte("GET /r/a HTTP/1.1\r\nHost: www.example.com\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n")
	reader := bufio.NewReader(conn)
	return func() {
		if _, err := conn.Write(request); err != nil {
			b.Fatal(err)
		}
		for {
			line, err := reader.ReadSlice('\n')
			if err != nil {
				b.Fatal(err)
			}
			if len(line) == 2 {
				break
			}
		}
		if _, err := reader.Discard(100); err != nil {
			b.Fatal(err)
		}
	}
}

// Allocations returns the allocations of a request. Other goroutines and a busy machine only add to them, so it tries
// several times.
func Allocations(ask func()) float64 {
	n := testing.AllocsPerRun(500, ask)
	for try := 0; n > 0 && try < 5; try++ {
		n = testing.AllocsPerRun(500, ask)
	}
	return n
}
