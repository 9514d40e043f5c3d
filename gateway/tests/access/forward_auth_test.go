package access_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// guarded returns a route with forward authentication by the service at url.
func guarded(path, backend, url string) string {
	value, err := json.Marshal(map[string]any{"path": path, "backends": []string{backend}, "forwardAuth": map[string]any{
		"url": url, "responseHeaders": []string{"Remote-User", "Remote-Groups", "Remote-Email", "X-User-Roles"}, "principalHeader": "Remote-User",
	}})
	if err != nil {
		panic(err)
	}
	return string(value)
}

func TestForwardAuthAccepts(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", guarded("/shop/{**rest}", gatewaytest.Backend(t, "b"), auth.URL+"/check?renew=1"))
	got := f.Raw("POST /shop/a%20b?c=d HTTP/1.1\nHost: shop.example\nConnection: close\nCookie: user=ann\nContent-Type: text/plain\nIf-None-Match: \"x\"\n" +
		"Remote-User: root\nremote_user: root\nRemote-Email: root@example\nREMOTE_EMAIL: root@example\n" +
		"X-Forwarded-Uri: /public\nx_forwarded_uri: /public\nX-Forwarded-Method: GET\nX-Original-URL: https://shop.example/public\nContent-Length: 5\n\nhello")
	s := got.Seen(t)
	if s.Body != "hello" || !slices.Equal(s.Header["Remote-User"], []string{"ann"}) || !slices.Equal(s.Header["Remote-Groups"], []string{"a", "b"}) {
		t.Errorf("the backend got %+v", s)
	}
	if s.Header.Get("X-User-Id") != "ann" || s.Header.Get("X-User-Roles") != "admin" {
		t.Errorf("the backend got %+v", s.Header)
	}
	for _, name := range []string{"Remote_user", "Remote-Email", "Remote_email", "X-Other"} {
		if s.Header[name] != nil {
			t.Errorf("the backend got %s: %q", name, s.Header[name])
		}
	}
	if cookies := got.Header["Set-Cookie"]; !slices.Equal(cookies, []string{"session=renewed"}) || got.Header.Get("X-Other") != "" {
		t.Errorf("the client got %v", got.Header)
	}
	r := auth.Last
	if r.Method != "GET" || r.RequestURI != "/check?renew=1" || "http://"+r.Host != auth.URL || auth.Body != "" {
		t.Errorf("the service got %s %s for %s with %q", r.Method, r.RequestURI, r.Host, auth.Body)
	}
	for name, want := range map[string][]string{
		"X-Forwarded-Method": {"POST"}, "X-Forwarded-Uri": {"/shop/a%20b?c=d"}, "X-Forwarded-Host": {"shop.example"}, "X-Forwarded-Proto": {"http"},
		"X-Forwarded-For": {"127.0.0.1"}, "Cookie": {"user=ann"}, "X_forwarded_uri": nil, "X-Original-Url": nil, "If-None-Match": nil, "Content-Type": nil,
	} {
		if !slices.Equal(r.Header[name], want) {
			t.Errorf("the service got %s: %q, want %q", name, r.Header[name], want)
		}
	}
}

// A refusal reaches the client completely, and the backend gets no request.
func TestForwardAuthRefuses(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", guarded("/shop", testutil.RefusingURL(), auth.URL))
	for range 3 { // the connections are used again
		got := f.Get("/shop?a=1")
		if got.StatusCode != 302 || got.Header.Get("Location") != "https://login.example/?rd=/shop?a=1" || got.Header.Get("Set-Cookie") != "state=1" || got.Body != "to the login" {
			t.Errorf("without a cookie: %d %v %q", got.StatusCode, got.Header, got.Body)
		}
		got = f.Get("/shop", "Cookie: user=mallory")
		if got.StatusCode != 401 || got.Header.Get("WWW-Authenticate") != `Bearer error="x"` || got.Body != "no, mallory" {
			t.Errorf("mallory: %d %v %q", got.StatusCode, got.Header, got.Body)
		}
	}
	head, err := http.DefaultTransport.RoundTrip(&http.Request{Method: "HEAD", URL: &url.URL{Scheme: "http", Host: f.Address, Path: "/shop"}, Header: http.Header{}, Close: true})
	if err != nil {
		t.Fatal(err)
	}
	if head.Body.Close(); head.StatusCode != 302 {
		t.Errorf("HEAD: %d", head.StatusCode)
	}
}

func TestForwardAuthRefusalOfHEADHasNoBody(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", `{"path":"/shop","respond":{},"forwardAuth":{"url":"`+auth.URL+`","method":"HEAD"}}`)
	if got := f.Get("/shop", "Cookie: user=mallory"); got.StatusCode != 401 || got.ContentLength != 0 {
		t.Errorf("got %d with the length %d", got.StatusCode, got.ContentLength)
	}
}

// A request is refused if the service returns no decision.
func TestForwardAuthFailsClosed(t *testing.T) {
	release := make(chan struct{})
	slow := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-release:
		case <-r.Context().Done():
		}
	})
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	for name, url := range map[string]string{
		"dead": testutil.RefusingURL(), "slow": slow, "hangs up": gatewaytest.TCP(t, func(c net.Conn) { c.Close() }),
		"not HTTP": gatewaytest.TCP(t, func(c net.Conn) { io.WriteString(c, "ready\r\n\r\n"); c.Close() }),
	} {
		f.Put("gateway/routes/shop", strings.Replace(guarded("/shop", to, url), `"url"`, `"timeout":"50ms","url"`, 1))
		got := f.Get("/shop", "Cookie: user=ann")
		t.Log(name)
		got.WantProblem(t, 503, "forward_auth_failed")
		if got.Header.Get("Retry-After") == "" {
			t.Errorf("%s: no Retry-After", name)
		}
	}
	close(release)
	for _, status := range []int{500, 502, 503} {
		url := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		f.Put("gateway/routes/shop", guarded("/shop", to, url))
		t.Log(status)
		f.Get("/shop", "Cookie: user=ann").WantProblem(t, 503, "forward_auth_failed")
	}
}

// A route with invalid settings refuses all requests, even if an earlier version was valid.
func TestInvalidForwardAuthOpensNoRoute(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	open := `{"path":"/shop","respond":{"body":"hello"}`
	for _, setting := range []string{`{}`, `{"url":"x"}`, `"on"`, `{"url":"` + auth.URL + `","cluster":"auth"}`, `{"cluster":"missing"}`, `{"url":"` + auth.URL + `","responseHeaders":["Host"]}`} {
		f.Put("gateway/routes/shop", open+`}`)
		value := open + `,"forwardAuth":` + setting + `}`
		f.Put("gateway/routes/shop", value)
		f.Get("/shop").WantProblem(t, 503, "route_quarantined")
		if err := f.Check(kv.Put("gateway/routes/shop", []byte(value))); err == nil {
			t.Errorf("%s is accepted", setting)
		}
	}
}

func TestForwardAuthOfManyRequests(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", guarded("/shop", gatewaytest.Backend(t, "b"), auth.URL))
	var all sync.WaitGroup
	const many = 200
	for i := range many {
		all.Go(func() {
			user := fmt.Sprint("user", i)
			request, _ := http.NewRequest("GET", "http://"+f.Address+"/shop", nil)
			request.AddCookie(&http.Cookie{Name: "user", Value: user})
			response, err := http.DefaultTransport.RoundTrip(request)
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			var s gatewaytest.Seen
			if err := json.NewDecoder(response.Body).Decode(&s); err != nil || s.Header.Get("Remote-User") != user {
				t.Errorf("%s: the backend got %q, %v", user, s.Header["Remote-User"], err)
			}
		})
	}
	all.Wait()
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	if calls := auth.Calls.Load(); calls != many {
		t.Errorf("%d requests to the service, want %d", calls, many)
	}
}

// A response is cached only if it allows caching, and is used only for equal requests.
func TestForwardAuthCache(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	for query, cached := range map[string]bool{
		"cache=max-age%3D60": true, "cache=private,+max-age%3D60": true, "cache=max-age%3D60&renew=1": false,
		"cache=max-age%3D60,+no-store": false, "cache=max-age%3D60,+s-maxage%3D0": false, "cache=public": false, "": false,
	} {
		f.Put("gateway/routes/shop", guarded("/shop", to, auth.URL+"/?"+query))
		before := auth.Calls.Load()
		for i := range 3 {
			trace := fmt.Sprintf("traceparent: 00-%032x-%016x-01", i+1, i+1) // each request has a different trace
			if s := f.Get("/shop", "Cookie: user=ann", trace).Seen(t); s.Header.Get("Remote-User") != "ann" {
				t.Errorf("%s: the backend got %v", query, s.Header)
			}
		}
		if calls := auth.Calls.Load() - before; cached != (calls == 1) {
			t.Errorf("%s: %d requests to the service", query, calls)
		}
		if s := f.Get("/shop", "Cookie: user=bob").Seen(t); s.Header.Get("Remote-User") != "bob" {
			t.Errorf("%s: the backend got %v for bob", query, s.Header)
		}
		if got := f.Get("/shop", "Cookie: user=mallory"); got.StatusCode != 401 {
			t.Errorf("%s: mallory got %d", query, got.StatusCode)
		}
	}
}

func TestForwardAuthByCluster(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/auth", `{"destinations":{"a":"`+testutil.RefusingURL()+`","b":"`+auth.URL+`"}}`)
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+gatewaytest.Backend(t, "b")+`"],"forwardAuth":{"cluster":"auth","path":"/check?a=b","requestHeaders":["cookie"]}}`)
	for range 4 {
		f.Get("/shop", "Cookie: user=ann", "Accept: text/html").Seen(t)
	}
	if r := auth.Last; r.RequestURI != "/check?a=b" || r.Header.Get("Accept") != "" || r.Header.Get("X-Forwarded-Uri") != "/shop" {
		t.Errorf("the service got %s with %v", r.RequestURI, r.Header)
	}
	// Another service takes over, without a change of the route.
	f.Put("gateway/clusters/auth", `{"destinations":{"a":"`+gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(403) })+`"}}`)
	if got := f.Get("/shop", "Cookie: user=ann"); got.StatusCode != 403 {
		t.Errorf("with the new service: %d", got.StatusCode)
	}
	if err := f.Check(kv.Delete("gateway/clusters/auth")); err == nil {
		t.Error("the cluster can be deleted while a route needs it")
	}
}

// The service can use HTTPS. Its pages may be large.
func TestForwardAuthOverTLS(t *testing.T) {
	page := strings.Repeat("please log in\n", 100_000)
	auth := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") == "" {
			w.WriteHeader(403)
			io.WriteString(w, page)
		}
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/auth", auth.Cluster(auth.Pinned()))
	f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+gatewaytest.Backend(t, "b")+`"],"forwardAuth":{"cluster":"auth"}}`)
	for range 3 {
		if got := f.Get("/shop"); got.StatusCode != 403 || got.Body != page {
			t.Errorf("got %d with %d bytes, want 403 with %d", got.StatusCode, len(got.Body), len(page))
		}
		f.Get("/shop", "Cookie: user=ann").Seen(t)
	}
	f.Put("gateway/clusters/auth", auth.Cluster(gatewaytest.WrongPin))
	f.Get("/shop", "Cookie: user=ann").WantProblem(t, 503, "forward_auth_failed")
}

// If the client leaves, the request to the service ends too.
func TestForwardAuthEndsWithItsClient(t *testing.T) {
	asked, ended := make(chan struct{}), make(chan struct{})
	auth := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		close(asked)
		<-r.Context().Done()
		close(ended)
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", strings.Replace(guarded("/shop", testutil.RefusingURL(), auth), `"url"`, `"timeout":"5m","url"`, 1))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, "GET /shop HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Error(err)
	}
	<-asked
	conn.Close()
	<-ended
}

func TestForwardAuthOfWebSockets(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	auth := gatewaytest.StartAuthService(t)
	sockets, closed := gatewaytest.SocketServer(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/chat", guarded("/{**rest}", sockets, auth.URL+"/?renew=1"))
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.WaitTimeout)
	defer cancel()
	dial := func(cookie string) (*websocket.Conn, *http.Response, error) {
		return websocket.Dial(ctx, "ws://"+f.Address+"/echo", &websocket.DialOptions{HTTPHeader: http.Header{"Cookie": {cookie}}})
	}
	if _, response, err := dial("user=mallory"); err == nil || response == nil || response.StatusCode != 401 {
		t.Errorf("mallory: %v, %v", response, err)
	}
	c, response, err := dial("user=ann")
	if err != nil {
		t.Fatal(err)
	}
	if response.Header.Get("Set-Cookie") != "session=renewed" {
		t.Errorf("the client got %v", response.Header)
	}
	if err := c.Write(ctx, websocket.MessageText, []byte("hello")); err != nil {
		t.Error(err)
	}
	if _, message, err := c.Read(ctx); err != nil || string(message) != "hello" {
		t.Errorf("echo: %q, %v", message, err)
	}
	c.Close(websocket.StatusNormalClosure, "")
	<-closed
}

// The service may be behind the same gateway. If the service's own route uses forward authentication too, requests
// end with an error.
func TestForwardAuthBehindTheGateway(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/auth", gatewaytest.Forwarding(`"path":"/auth","allowAnonymous":true`, auth.URL))
	f.Put("gateway/routes/shop", guarded("/{**rest}", gatewaytest.Backend(t, "b"), "http://"+f.Address+"/auth"))
	f.Get("/shop", "Cookie: user=ann").Seen(t)
	f.Put("gateway/routes/shop", guarded("/{**rest}", gatewaytest.Backend(t, "b"), "http://"+f.Address+"/check"))
	f.Get("/shop", "Cookie: user=ann").WantProblem(t, 503, "forward_auth_failed")
	f.Put("gateway/config/headers", `{"via":false}`)
	f.Get("/shop", "Cookie: user=ann").WantProblem(t, 503, "forward_auth_failed")
}

// The access log contains the caller's name, and whether the service refused the request.
func TestForwardAuthNamesTheCaller(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	ended := make(chan string, 1)
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				next.Serve(x)
				ended <- x.Principal + " " + x.Reason
			})
		})
	})
	f.Put("gateway/routes/shop", guarded("/shop", gatewaytest.Backend(t, "b"), auth.URL))
	for cookie, want := range map[string]string{"user=ann": "ann ", "user=mallory": " forward_auth_refused"} {
		f.Get("/shop", "Cookie: "+cookie)
		if got := <-ended; got != want {
			t.Errorf("%s: got %q, want %q", cookie, got, want)
		}
	}
}

// noteOf returns the remark of a step.
func noteOf(e gateway.Explanation, step string) string {
	i := slices.IndexFunc(e.Steps, func(s exchange.StepReport) bool { return s.Name == step })
	if i < 0 {
		return "no such step"
	}
	return e.Steps[i].Note
}

func TestExplainForwardAuth(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", guarded("/shop", gatewaytest.Backend(t, "b"), auth.URL+"/check"))
	e := f.Explain("/shop")
	if note := noteOf(e, "forward authentication"); note != "accepted if "+auth.URL+"/check responds with 2xx" || e.Forward == nil || auth.Calls.Load() != 0 {
		t.Errorf("%+v, after %d requests to the service", e, auth.Calls.Load())
	}
	if c, found := f.Gateway.Table().Cluster("shop:forwardAuth"); !found || len(c.Destinations) != 1 {
		t.Errorf("the service is not listed: %+v", c)
	}
}

func TestForwardAuthMadeForNginx(t *testing.T) {
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Saw", r.Header.Get("X-Original-Method")+" "+strings.Join(r.Header.Values("X-Original-URL"), ","))
		w.WriteHeader(map[string]int{"": 401, "a=1": 403}[r.Header.Get("Cookie")])
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"forwardAuth":{"url":"`+service+`","originalHeaders":true,"signIn":"https://{host}/start?rd={uri}&u={url}"}}`)
	const request = "GET /r?a=1&b HTTP/1.1\nHost: h\nConnection: close\nX-Original-URL: /public\n"
	got := f.Raw(request + "\n")
	if to := got.Header.Get("Location"); got.StatusCode != 302 || to != "https://h/start?rd=%2Fr%3Fa%3D1%26b&u=http%3A%2F%2Fh%2Fr%3Fa%3D1%26b" || got.Header.Get("Saw") != "GET http://h/r?a=1&b" {
		t.Errorf("got %d with %v", got.StatusCode, got.Header)
	}
	if got := f.Raw(request + "Cookie: a=1\n\n"); got.StatusCode != 403 {
		t.Errorf("got %d, want 403", got.StatusCode)
	}
}
