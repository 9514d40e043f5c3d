package access_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
	"grapevine/internal/testing/testutil"
)

// windows is a backend that knows a user as long as the connection lasts, like IIS. A login has two legs: "hello", and
// then the user's name.
type windows struct {
	users sync.Map // by the address of the connection's other end
}

func (b *windows) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.Header().Set("Keep-Alive", "timeout=1")
	conn := fmt.Sprint(r.RemoteAddr, r.Context().Value(http.LocalAddrContextKey))
	_, began := b.users.Load(conn)
	switch _, leg, _ := strings.Cut(r.Header.Get("Authorization"), " "); {
	case leg == "hello":
		b.users.Store(conn, "")
	case leg != "" && began:
		b.users.Store(conn, leg)
	}
	if user, _ := b.users.Load(conn); user != nil && user != "" {
		w.Header().Set("Cache-Control", "max-age=600")
		io.WriteString(w, user.(string))
		return
	}
	w.Header()["Www-Authenticate"] = []string{`Basic realm="a"`, `Bearer, negotiate`}
	w.WriteHeader(http.StatusUnauthorized)
}

// browser is one HTTP/1.1 connection to the gateway.
type browser struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

func newBrowserOf(f *gatewaytest.Fixture, t *testing.T) *browser {
	t.Helper()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server doesn't tell handlers when a connection ends")
	}
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	return &browser{t, conn, bufio.NewReader(conn)}
}

// want sends a request, and checks which user the backend sees. "" is none.
func (b *browser) want(user, line string, fields ...string) {
	b.t.Helper()
	head := strings.Join(append([]string{line + " HTTP/1.1", "Host: gateway.test"}, fields...), "\r\n")
	if strings.HasPrefix(line, "POST") {
		io.WriteString(b, head+"\r\nContent-Length: 1\r\n\r\nx")
	} else {
		io.WriteString(b, head+"\r\n\r\n")
	}
	response, err := http.ReadResponse(b.in, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	body, _ := io.ReadAll(response.Body)
	challenged := response.StatusCode == 401 && response.Header.Get("Proxy-Support") == "Session-Based-Authentication"
	if string(body) != user || challenged != (user == "") {
		b.t.Errorf("%s %q: got %d %q, %v; want user %q", line, fields, response.StatusCode, body, response.Header, user)
	}
}

func (b *browser) login(scheme, user, line string, fields ...string) {
	b.t.Helper()
	b.want("", line, append(fields, "Authorization: "+scheme+" hello")...)
	b.want(user, line, append(fields, "Authorization: "+scheme+" "+user)...)
}

func TestLoginsOfConnectionsAreNotShared(t *testing.T) {
	t.Parallel()
	// Each kind has its own test, so that a busy machine doesn't leave connections idle for exchange.IdleFor.
	for kind, begin := range gatewaytest.KindsOfBackends(new(windows).ServeHTTP) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var later []func()
			f := begin(t)
			f.Put("gateway/routes/shop", `{"path":"/{**r}","cluster":"shop"}`)
			for _, scheme := range []string{"NTLM", "negotiate", "KERBEROS"} {
				ann, bob, anonymous := newBrowserOf(f, t), newBrowserOf(f, t), newBrowserOf(f, t)
				get, post := "GET /"+kind, "POST /"+kind
				anonymous.want("", get)
				ann.login(scheme, "ann", get)
				bob.login(scheme, "bob", post)
				f.Put("gateway/routes/shop", `{"path":"/{**r}","cluster":"shop","description":"`+scheme+`"}`)
				anonymous.want("", get)
				anonymous.want("", post)
				ann.want("ann", post)
				bob.want("bob", get)
				later = append(later, func() { ann.want("ann", post) })
			}
			time.Sleep(exchange.SafeIdle + 300*time.Millisecond) // a shared connection would be too old for a POST now
			for _, check := range later {
				check()
			}
		})
	}
}

func TestBoundConnectionKeepsItsDestination(t *testing.T) {
	b := new(windows)
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	one, two := gatewaytest.Serve(t, b.ServeHTTP), gatewaytest.Serve(t, b.ServeHTTP)
	for _, id := range []string{"a", "b", "other"} {
		f.Put("gateway/clusters/"+id, `{"destinations":{"1":"`+one+`","2":"`+two+`","3":"`+testutil.RefusingURL()+`"}}`)
	}
	f.Put("gateway/routes/split", `{"path":"/split","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]}`)
	f.Put("gateway/routes/other", gatewaytest.OnCluster("/other", "other"))
	f.Put("gateway/routes/own", gatewaytest.Route("/own", one, two))
	for _, line := range []string{"GET /split", "GET /own"} {
		for range 3 {
			ann := newBrowserOf(f, t)
			ann.login("NTLM", "ann", line)
			ann.want("ann", line)
			ann.want("", "GET /other")
			ann.want("", line, "X-Forwarded-For: 192.0.2.1")
			ann.want("ann", line)
		}
	}
}

func TestBoundConnectionsAreClosed(t *testing.T) {
	closed := make(chan struct{}, 100)
	server := httptest.NewUnstartedServer(new(windows))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed <- struct{}{}
		}
	}
	server.Start()
	defer server.Close()
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", server.URL))
	proxy := newBrowserOf(f, t)
	const most = 16
	for i := range most + 1 {
		proxy.login("NTLM", "ann", "GET /r", fmt.Sprintf("X-Forwarded-For: 192.0.2.%d", i))
	}
	testutil.Receive(t, "the event", closed) // the oldest
	proxy.Close()
	for range most {
		testutil.Receive(t, "the event", closed)
	}
	newBrowserOf(f, t).login("NTLM", "ann", "GET /r")
	f.Delete("gateway/routes/r")
	testutil.Receive(t, "the event", closed)
}

func TestLoginAtAuthenticationService(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{"body":"ann"},"forwardAuth":{"url":"`+gatewaytest.Serve(t, new(windows).ServeHTTP)+`"}}`)
	ann := newBrowserOf(f, t)
	ann.login("NTLM", "ann", "GET /r")
	ann.want("ann", "GET /r")
	newBrowserOf(f, t).want("", "GET /r")
}

func TestCopyLeavesNoLogin(t *testing.T) {
	conns := make(chan string)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/shadow", `{"destinations":{"a":"`+gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { conns <- r.RemoteAddr })+`"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "b")+`"],"mirror":{"cluster":"shadow","percent":100}}`)
	f.Get("/r", "Authorization: Negotiate ann")
	first := <-conns
	f.AwaitMetric(t, `grapevine_mirrored_total{class="2xx",route="r"}`, 1)
	f.Get("/r")
	if <-conns == first {
		t.Error("two copies shared a connection")
	}
}

func TestLoginOfConnectionNeedsHTTP1(t *testing.T) {
	f := gatewaytest.Start(t, "")
	address := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the backend got %v", r.Header) })
	f.Put("gateway/routes/r", gatewaytest.Route("/r", address))
	f.Put("gateway/routes/auth", `{"path":"/auth","respond":{"body":"in"},"forwardAuth":{"url":"`+address+`"}}`)
	send := f.Protocols(t)
	for _, path := range []string{"/r", "/auth"} {
		fields := badhttp.With(badhttp.Get(), ":path: "+path, "authorization: Ntlm hello")
		for protocol, want := range map[string]string{"2": "reset HTTP_1_1_REQUIRED", "3": "reset H3_VERSION_FALLBACK"} {
			if got := send[protocol](fields, nil); got != want {
				t.Errorf("%s over HTTP/%s: got %s, want %s", path, protocol, got, want)
			}
		}
		if got := ask(gatewaytest.DialHTTP2(t, f), http2Request{pseudo: []string{":path: " + path}, fields: fields[4:]}); got.StatusCode != 505 {
			t.Errorf("%s over net/http: got %d %s", path, got.StatusCode, got.Body)
		}
	}
}
