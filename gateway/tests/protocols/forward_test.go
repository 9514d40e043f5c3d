package protocols_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// The backend receives the raw bytes of the target, without the prefix (tyk#3387, traefik#2382).
func TestForwardedTarget(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	f.Put("gateway/routes/booking", `{"path":"/booking/{**rest}","pathRemovePrefix":"/booking","backends":["`+to+`"]}`)
	f.Put("gateway/routes/events", `{"path":"/{id}/events","pathRemovePrefix":"/{id}/events","backends":["`+to+`"]}`)
	f.Put("gateway/routes/plain", gatewaytest.Route("/plain/{**rest}", to))
	for _, tt := range []struct{ target, want string }{
		{"/booking/health?x=1", "/health?x=1"},
		{"/booking", "/"},
		{"/booking/", "/"},
		{"/booking?x=1", "/?x=1"},
		{"/booking/a%2Fb%20c", "/a%2Fb%20c"},
		{"/booking/a%252Fb%3F%23%25;v=1", "/a%252Fb%3F%23%25;v=1"},
		{"/%62ooking/x", "/x"},
		{"/booking//x", "/x"},
		{"/plain/../booking/x", "/x"},
		{"/1/events", "/"},
		{"/2/events", "/"},
		{"/plain/?a=%zz&b=1;admin=1", "/plain/?a=%zz&b=1;admin=1"},
		{"/plain//a/./b/../c/", "/plain/a/c/"},
		{"/plain/%7Euser", "/plain/%7Euser"},
		{"http://gateway.test/plain/abs?q", "/plain/abs?q"},
	} {
		if got := f.Get(tt.target).Seen(t).Target; got != tt.want {
			t.Errorf("GET %s: the backend got %s; want %s", tt.target, got, tt.want)
		}
	}
}

func TestRefusedTargets(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	f.Put("gateway/routes/all", gatewaytest.Route("/{**rest}", to))
	f.Put("gateway/routes/admin", gatewaytest.Route("/admin/{**rest}", to))
	for _, target := range []string{"/..", "/a/../..", `/a\b`, "/a%5Cb", "/a%00", "/x/..;/admin", "/x/..%2fadmin", "/admin%2fx", "/%2e%2e/x"} {
		f.Get(target).WantProblem(t, 400, "bad_path")
	}
	if got := f.Get("/other%2fx").Seen(t).Target; got != "/other%2fx" {
		t.Errorf("the backend got an encoded slash as %s", got)
	}
}

// The client's Connection field can't remove fields that the gateway adds (GHSA-62c8-mh53-4cqv), and hop-by-hop fields are not
// forwarded.
func TestHopByHop(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	header := f.Raw("GET / HTTP/1.1\nHost: gateway.test\nConnection: close, X-Forwarded-Host, X-Forwarded-Proto, X-Real-Ip, X-Correlation-ID, X-A\n" +
		"X-A: 1\nX-B: 2\nKeep-Alive: timeout=5\nProxy-Authorization: x\nTE: trailers, deflate\nUpgrade: h2c\nHTTP2-Settings: AAA\n\n").Seen(t).Header
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-For", "X-Forwarded-Port", "X-Real-Ip", "X-Correlation-Id", "X-B"} {
		if header.Get(name) == "" {
			t.Errorf("the backend did not get %s: %v", name, header)
		}
	}
	for _, name := range []string{"X-A", "Keep-Alive", "Proxy-Authorization", "Upgrade", "Http2-Settings"} {
		if header.Get(name) != "" {
			t.Errorf("the backend got %s: %s", name, header.Get(name))
		}
	}
	// TE applies only to this hop, so Connection names it (RFC 9110 §10.1.4).
	if te, connection := header["Te"], header["Connection"]; !slices.Equal(te, []string{"trailers"}) || !slices.Equal(connection, []string{"TE"}) {
		t.Errorf("TE = %v, Connection = %v; want trailers and TE", te, connection)
	}
}

func TestResponseHopByHop(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "X-Internal")
		w.Header().Set("X-Internal", "1")
		w.Header().Set("Keep-Alive", "timeout=5")
		w.Header().Set("X-Kept", "1")
	})))
	got := f.Get("/").Header
	if got.Get("X-Internal") != "" || got.Get("Keep-Alive") != "" || got.Get("X-Kept") != "1" {
		t.Errorf("the client got %v", got)
	}
}

func TestForwardedFromUntrustedClient(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	header := f.Get("/", "Host: Shop.test:8443", "X-Forwarded-For: 1.2.3.4", "X-Forwarded-Proto: https", "X-Forwarded-Host: evil", "X-Real-IP: 1.2.3.4",
		"Forwarded: for=1.2.3.4", "X_Forwarded_For: 1.2.3.4", "X-Forwarded_Proto: https", "X_Correlation_ID: evil").Seen(t).Header
	want := map[string]string{
		"X-Forwarded-For": "127.0.0.1", "X-Real-Ip": "127.0.0.1", "X-Forwarded-Proto": "http", "X-Forwarded-Host": "Shop.test:8443", "X-Forwarded-Port": "8443",
	}
	for name, value := range want {
		if got := header.Values(name); !slices.Equal(got, []string{value}) {
			t.Errorf("%s = %v; want %s", name, got, value)
		}
	}
	for name := range header {
		if strings.Contains(name, "_") || name == "Forwarded" {
			t.Errorf("the backend got %s", name)
		}
	}
}

func TestForwardedFromTrustedProxy(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback","10.0.0.0/8"]}`)
	header := f.Get("/", "X-Forwarded-For: 6.6.6.6, 1.2.3.4, 10.0.0.7", "X-Forwarded-Proto: https", "X-Forwarded-Host: shop.test").Seen(t).Header
	want := map[string]string{
		"X-Forwarded-For": "6.6.6.6, 1.2.3.4, 10.0.0.7, 127.0.0.1", "X-Real-Ip": "1.2.3.4", "X-Forwarded-Proto": "https", "X-Forwarded-Host": "shop.test",
	}
	for name, value := range want {
		if got := header.Get(name); got != value {
			t.Errorf("%s = %s; want %s", name, got, value)
		}
	}
}

func TestCorrelation(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Correlation-ID", "the-backends-own")
		w.Header().Set("X-Got", r.Header.Get("X-Correlation-ID"))
	})))
	trace := "0af7651916cd43dd8448eb211c80319c"
	for _, tt := range []struct{ name, field, want string }{
		{"sent", "X-Correlation-ID: order/7:a.b_c-d", "order/7:a.b_c-d"},
		{"trace", "traceparent: 00-" + trace + "-b7ad6b7169203331-01", trace},
		{"sent before trace", "X-Correlation-ID: mine\ntraceparent: 00-" + trace + "-b7ad6b7169203331-01", "mine"},
		{"zero trace", "traceparent: 00-00000000000000000000000000000000-b7ad6b7169203331-01", ""},
		{"bad byte", "X-Correlation-ID: a b", ""},
		{"too long", "X-Correlation-ID: " + strings.Repeat("a", 129), ""},
		{"none", "X-Other: 1", ""},
	} {
		header := f.Get("/", tt.field).Header
		got := header.Values("X-Correlation-ID")
		if len(got) != 1 || got[0] != header.Get("X-Got") {
			t.Errorf("%s: the client got %v, the backend %q", tt.name, got, header.Get("X-Got"))
		} else if tt.want != "" && got[0] != tt.want || tt.want == "" && len(got[0]) != 32 {
			t.Errorf("%s: id %q; want %q", tt.name, got[0], tt.want)
		}
	}
}

func TestRoundRobin(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "a"), gatewaytest.Backend(t, "b"), gatewaytest.Backend(t, "c")))
	got := ""
	for range 6 {
		got += f.Get("/").Seen(t).Backend
	}
	if len(got) != 6 || !strings.Contains("abcabcab", got) {
		t.Errorf("turns %s; want a rotation of abcabc", got)
	}
}

// Routes are chosen by host, path template and method.
func TestMatching(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	for id, value := range map[string]string{
		"root":     `{"path":"/{**rest}"`,
		"exact":    `{"path":"/{**rest}","hosts":["shop.test"]`,
		"wild":     `{"path":"/{**rest}","hosts":["*.shop.test"]`,
		"longwild": `{"path":"/{**rest}","hosts":["*.eu.shop.test"]`,
		"w":        `{"path":"/{w}/b/c/d"`,
		"ax":       `{"path":"/a/{x}/c/{y}"`,
		"get":      `{"path":"/m","methods":["GET"]`,
		"post":     `{"path":"/n","methods":["POST"],"hosts":["only.test"]`,
		"first":    `{"path":"/{**rest}","hosts":["order.test"],"order":-1`,
		"second":   `{"path":"/a/b","hosts":["order.test"]`,
	} {
		f.Put("gateway/routes/"+id, value+`,"backends":["`+gatewaytest.Backend(t, id)+`"]}`)
	}
	for _, tt := range []struct{ host, target, want string }{
		{"other.test", "/x", "root"},
		{"shop.test", "/x", "exact"},
		{"SHOP.test.:80", "/x", "exact"},
		{"a.shop.test", "/x", "wild"},
		{"a.b.shop.test", "/x", "wild"},
		{"a.eu.shop.test", "/x", "longwild"},
		{"x.test", "/a/b/c/d", "w"},
		{"x.test", "/a/b/c/e", "ax"},
		{"x.test", "/a/b/c/d/", "w"},
		{"x.test", "/m", "get"},
		{"order.test", "/a/b", "first"},
	} {
		if got := f.Get(tt.target, "Host: "+tt.host).Seen(t).Backend; got != tt.want {
			t.Errorf("%s%s went to %s; want %s", tt.host, tt.target, got, tt.want)
		}
	}
	if got := f.Ask("POST", "/m", "Content-Length: 0").Seen(t).Backend; got != "root" {
		t.Errorf("POST /m went to %s; want the next candidate, root", got)
	}
	f.Delete("gateway/routes/root")
	refused := f.Ask("DELETE", "/m")
	refused.WantProblem(t, 405, "method_not_allowed")
	if refused.Header.Get("Allow") != "GET" {
		t.Errorf("Allow = %q; want GET", refused.Header.Get("Allow"))
	}
	f.Get("/nowhere").WantProblem(t, 404, "no_route")
}

// A route that leads back to the gateway fails after a few hops, before connections run out.
func TestLoop(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/loop", gatewaytest.Route("/loop", "http://"+f.Address))
	f.Get("/loop").WantProblem(t, 508, "loop_detected")
	f.AwaitMetric(t, `grapevine_requests_total{class="5xx",route="loop"}`, 5)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	if got := f.Get("/r", "Via: 1.0 fred, 1.1 proxy").Seen(t).Header["Via"]; !slices.Equal(got, []string{"1.0 fred, 1.1 proxy, 1.1 grapevine"}) {
		t.Errorf("Via = %v", got)
	}
}

func TestOptionsOfTheServer(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	f.Ask("CONNECT", "/r").WantProblem(t, 501, "method_not_supported")
	if got := f.Ask("OPTIONS", "*"); got.StatusCode != 200 && got.StatusCode != 204 {
		t.Errorf("OPTIONS *: %d %s", got.StatusCode, got.Body)
	}
}

// An invalid headers section of an operator means that no proxy is trusted. The file's section doesn't apply
// either.
func TestInvalidTrustedProxiesTrustNoProxy(t *testing.T) {
	f := gatewaytest.Start(t, "config: {headers: {trustAllProxies: true}}")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	realIP := func() string { return f.Get("/", "X-Forwarded-For: 6.6.6.6").Seen(t).Header.Get("X-Real-Ip") }
	if got := realIP(); got != "6.6.6.6" {
		t.Errorf("with the file's trusted proxies: %s", got)
	}
	f.Put("gateway/config/headers", `{"trustedProxies":["nonsense"]}`)
	if got := realIP(); got != "127.0.0.1" {
		t.Errorf("with an invalid section: %s; want the peer's address", got)
	}
	f.Delete("gateway/config/headers")
	if got := realIP(); got != "6.6.6.6" {
		t.Errorf("after the section was deleted: %s", got)
	}
}

// A route may remove or change the correlation id in its responses, like any other field.
func TestRouteChangesTheCorrelationID(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Correlation-ID", "the-backends-own") })
	for changes, want := range map[string]string{
		`{"remove":["x-correlation-id"]}`:          "[]",
		`{"set":{"X-Correlation-ID":"ours"}}`:      "[ours]",
		`{"append":{"X-Correlation-ID":"second"}}`: "[mine second]",
		`{"remove":["X-Other"]}`:                   "[mine]",
	} {
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","backends":[%q],"transforms":{"response":%s}}`, backend, changes))
		f.Put("gateway/routes/fails", fmt.Sprintf(`{"path":"/fails","backends":[%q],"transforms":{"response":%s}}`, testutil.RefusingURL(), changes))
		for target, status := range map[string]int{"/r": 200, "/fails": 503} {
			a := f.Get(target, "X-Correlation-ID: mine")
			if got := fmt.Sprint(a.Header.Values("X-Correlation-ID")); got != want || a.StatusCode != status {
				t.Errorf("%s with %s: %d with %s, want %s", target, changes, a.StatusCode, got, want)
			}
		}
	}
}

// Every response has a Date. If a route removes the backend's Date, the gateway adds its own.
func TestRouteChangesTheDate(t *testing.T) {
	f := gatewaytest.Start(t, "")
	const backends, own = "Tue, 01 Jan 2030 00:00:00 GMT", "Wed, 02 Jan 2030 00:00:00 GMT"
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Date", backends) })
	date := func(changes string) []string {
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","backends":[%q],"transforms":{"response":%s}}`, backend, changes))
		return f.Get("/r").Header.Values("Date")
	}
	if got := date(`{}`); !slices.Equal(got, []string{backends}) {
		t.Errorf("unchanged: %q", got)
	}
	if got := date(`{"set":{"Date":"` + own + `"}}`); !slices.Equal(got, []string{own}) {
		t.Errorf("set: %q", got)
	}
	got := date(`{"remove":["date"]}`)
	if len(got) != 1 || got[0] == backends {
		t.Fatalf("removed: %q", got)
	}
	if _, err := http.ParseTime(got[0]); err != nil {
		t.Errorf("removed: %v", err)
	}
}

// Max-Forwards limits the hops of OPTIONS and TRACE. The last hop answers.
func TestMaxForwards(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "b")))
	for _, row := range []struct{ method, sent, want string }{
		{"OPTIONS", "1", "0"},
		{"TRACE", "10", "9"},
		{"GET", "0", "0"},
		{"OPTIONS", "many", "many"},
		{"OPTIONS", "-1", "-1"},
	} {
		seen := f.Ask(row.method, "/a", "Max-Forwards: "+row.sent).Seen(t)
		if got := seen.Header.Get("Max-Forwards"); got != row.want || seen.Method != row.method {
			t.Errorf("%s with %s: the backend got %s with %q, want %q", row.method, row.sent, seen.Method, got, row.want)
		}
	}
	if a := f.Ask("OPTIONS", "/a", "Max-Forwards: 0"); a.StatusCode != 204 || a.Body != "" || a.Header.Get("X-Correlation-ID") == "" {
		t.Errorf("OPTIONS: %d %q", a.StatusCode, a.Body)
	}
	a := f.Ask("TRACE", "/a?b", "Max-Forwards: 0", "Cookie: secret", "Via: 1.0 fred")
	const want = "TRACE /a?b HTTP/1.1\r\nHost: gateway.test\r\nVia: 1.0 fred, 1.1 grapevine\r\nMax-Forwards: 0\r\n\r\n"
	if a.StatusCode != 200 || a.Header.Get("Content-Type") != "message/http" || a.Body != want {
		t.Errorf("TRACE: %d %s %q", a.StatusCode, a.Header.Get("Content-Type"), a.Body)
	}
}

// The host of an absolute-form target overrides the Host field, for the gateway and for the backend.
func TestAbsoluteForm(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/a", fmt.Sprintf(`{"path":"/{**r}","hosts":["a.test"],"backends":[%q]}`, gatewaytest.Backend(t, "a")))
	f.Put("gateway/routes/b", fmt.Sprintf(`{"path":"/{**r}","hosts":["b.test"],"backends":[%q]}`, gatewaytest.Backend(t, "b")))
	seen := f.Ask("GET", "http://b.test/x", "Host: a.test").Seen(t)
	if seen.Backend != "b" || seen.Host != "b.test" || seen.Target != "/x" || seen.Header.Get("X-Forwarded-Host") != "b.test" {
		t.Errorf("got %+v", seen)
	}
}

// A route may let its backend refuse an upload by the head, before the body is sent.
func TestAskBackend(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Expect", r.Header.Get("Expect"))
		w.WriteHeader(413)
	})
	for asks, want := range map[string]string{"true": "100-continue", "false": ""} {
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","backends":[%q],"askBackend":%s}`, backend, asks))
		request := "PUT /r HTTP/1.1\nHost: a.test\nContent-Length: 5\nExpect: 100-continue\n\n"
		if want == "" && gatewaytest.OverNetHTTP {
			continue // net/http sends a 100 even if the body has arrived, which raw can't read
		}
		if want == "" {
			request += "hello" // the gateway asks for the body itself and reads it
		}
		if a := f.Raw(request); a.StatusCode != 413 || a.Header.Get("X-Expect") != want {
			t.Errorf("askBackend %s: %d, the backend saw %q", asks, a.StatusCode, a.Header.Get("X-Expect"))
		}
	}
}
