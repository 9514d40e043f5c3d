package gatewaytest

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	quichttp3 "github.com/quic-go/quic-go/http3"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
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
		QUICConfig: &quic.Config{HandshakeIdleTimeout: WaitTimeout, MaxIdleTimeout: WaitTimeout},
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

var problemTitle = regexp.MustCompile(`"title":"(\w+)"`)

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
		case <-time.After(WaitTimeout):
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
	conn.SetDeadline(time.Now().Add(WaitTimeout))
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
