package backends_test

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// shadow is a backend for tests. The gateway sends copies of requests to it.
type shadow struct {
	t   *testing.T
	got chan gatewaytest.Seen
	url string
}

func newShadow(t *testing.T) *shadow {
	s := &shadow{t: t, got: make(chan gatewaytest.Seen, 1000)}
	s.url = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.got <- gatewaytest.Seen{Backend: "shadow", Method: r.Method, Target: r.RequestURI, Host: r.Host, Body: string(body), Header: r.Header}
		http.Error(w, "the shadow is broken", 500)
	})
	return s
}

func (s *shadow) next() gatewaytest.Seen {
	s.t.Helper()
	select {
	case got := <-s.got:
		return got
	case <-time.After(gatewaytest.WaitTimeout):
		s.t.Fatal("no copy arrived")
		return gatewaytest.Seen{}
	}
}

// startMirror starts a gateway with the route r. This route forwards requests to a backend, and copies them to
// the cluster shadow. The parameter shadow is the address of this cluster, and mirror contains further JSON
// fields of the route's mirror.
func startMirror(t *testing.T, shadow, mirror string) *gatewaytest.Fixture {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/shadow", `{"destinations":{"a":"`+shadow+`"}}`)
	setMirror(f, gatewaytest.Backend(t, "main"), mirror)
	return f
}

func setMirror(f *gatewaytest.Fixture, backend, mirror string) {
	f.Put("gateway/routes/r", `{"path":"/r/{**rest}","pathRemovePrefix":"/r","backends":["`+backend+`"],"transforms":{"request":{"set":{"X-Added":"yes"}}},
		"mirror":{"cluster":"shadow","percent":100`+mirror+`}}`)
}

const (
	mirrored   = `grapevine_mirrored_total{class="%s",route="r"}`
	mirrorLoss = `grapevine_mirror_dropped_total{reason="%s",route="r"}`
)

// A copy is equal to the request that the backend gets, except for the additional header X-Gateway-Mirrored. The
// gateway removes this header from the requests of clients. Clients don't notice errors of the shadow.
func TestMirror(t *testing.T) {
	t.Parallel()
	s := newShadow(t)
	f := startMirror(t, s.url, "")
	for _, request := range []string{
		"GET /r/a?b=c HTTP/1.1\nHost: shop.test\nConnection: close\nCookie: sid=1\nAuthorization: Basic YTpi\nX-Gateway-Mirrored: true\n\n",
		"POST /r/a HTTP/1.1\nHost: shop.test\nConnection: close\nContent-Length: 5\n\nhello",
		"PUT /r/a HTTP/1.1\nHost: shop.test\nConnection: close\nTransfer-Encoding: chunked\nx_gateway_mirrored: true\n\n5\nhello\n6\n world\n0\n\n",
		"POST /r/empty HTTP/1.1\nHost: shop.test\nConnection: close\nContent-Length: 0\n\n",
	} {
		got, copied := f.Raw(request).Seen(t), s.next()
		if got.Backend != "main" || copied.Header.Get("X-Gateway-Mirrored") != "true" || copied.Header.Get("X-Added") != "yes" {
			t.Errorf("%q: got %+v and the copy %+v", request, got, copied)
		}
		copied.Backend = "main"
		delete(copied.Header, "X-Gateway-Mirrored")
		delete(copied.Header, "Content-Length") // copies always have a Content-Length, even if the body of the original request is chunked
		delete(got.Header, "Content-Length")
		if fmt.Sprint(got) != fmt.Sprint(copied) {
			t.Errorf("%q:\n%+v\nis copied as\n%+v", request, got, copied)
		}
	}
	f.AwaitMetric(t, fmt.Sprintf(mirrored, "5xx"), 4)
	f.Delete("gateway/routes/r")
	f.AwaitMetric(t, fmt.Sprintf(mirrored, "5xx"), -1) // the metrics of a deleted route are deleted too
}

// The gateway copies requests at even intervals: with 25 percent, every fourth request. A change of the route
// doesn't restart the count.
func TestMirrorShare(t *testing.T) {
	t.Parallel()
	s := newShadow(t)
	f := startMirror(t, s.url, "")
	for _, row := range []struct {
		percent string
		want    []string // paths of the copied requests, out of 20 requests
	}{
		{"25", []string{"/4", "/8", "/12", "/16", "/20"}},
		{"0", nil},
		{"7.5", []string{"/14"}},               // the 54th request of this test
		{"12.5", []string{"/4", "/12", "/20"}}, // the 64th, 72nd and 80th request of this test
	} {
		f.Put("gateway/routes/r", `{"path":"/r/{**rest}","pathRemovePrefix":"/r","backends":["`+gatewaytest.Backend(t, "main")+`"],"mirror":{"cluster":"shadow","percent":`+row.percent+`}}`)
		for i := range 20 {
			f.Get(fmt.Sprint("/r/", i+1)).Seen(t)
		}
		var got []string
		for range row.want {
			got = append(got, s.next().Target)
		}
		slices.SortFunc(got, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
		if !slices.Equal(got, row.want) {
			t.Errorf("%s %%: copies of %q; want %q", row.percent, got, row.want)
		}
	}
	f.AwaitMetric(t, fmt.Sprintf(mirrored, "5xx"), 9)
}

// Clients get their responses even if the shadow refuses connections or sends invalid responses.
func TestMirrorWithBrokenShadow(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		address string
		metric  string
	}{
		"refuses": {testutil.RefusingURL(), fmt.Sprintf(mirrored, "failed")},
		"resets":  {gatewaytest.TCP(t, func(c net.Conn) { c.(*net.TCPConn).SetLinger(0); c.Close() }), fmt.Sprintf(mirrored, "failed")},
		"garbage": {gatewaytest.TCP(t, func(c net.Conn) { io.WriteString(c, "SSH-2.0-x\r\n\r\n"); c.Close() }), fmt.Sprintf(mirrored, "failed")},
		"half": {gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "9")
			w.Write([]byte("half"))
		}), fmt.Sprintf(mirrored, "failed")},
		"endless":  {gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { writeForever(w) }), fmt.Sprintf(mirrored, "2xx")},
		"switches": {gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(101) }), fmt.Sprintf(mirrored, "failed")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startMirror(t, row.address, "")
			for range 3 {
				f.Get("/r/a").Seen(t)
			}
			f.AwaitMetric(t, row.metric, 3)
		})
	}
}

func writeForever(w io.Writer) {
	for page := make([]byte, 64<<10); ; {
		if _, err := w.Write(page); err != nil {
			return
		}
	}
}

// A copy ends after its timeout, even if the shadow never stops sending.
func TestMirrorWithSlowResponse(t *testing.T) {
	t.Parallel()
	f := startMirror(t, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		for {
			io.WriteString(w, "x")
			http.NewResponseController(w).Flush()
			select {
			case <-time.After(time.Millisecond):
			case <-r.Context().Done():
				return
			}
		}
	}), `,"timeout":"500ms"`)
	f.Get("/r/a").Seen(t)
	f.AwaitMetric(t, fmt.Sprintf(mirrored, "failed"), 1)
}

// A shadow that never responds does not delay clients. At most 256 copies wait for its responses. These copies
// end when the gateway is closed.
func TestMirrorWithHangingShadow(t *testing.T) {
	// This test runs alone, because all requests must be sent before the first copy times out.
	f := startMirror(t, gatewaytest.Accept(t, func(c net.Conn) { t.Cleanup(func() { c.Close() }) }), `,"timeout":"5m"`)
	f.Put("gateway/config/timeouts", `{"connect":"5m","cap":"5m"}`)
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for range 300 {
		response, err := client.Get("http://" + f.Address + "/r/a")
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	f.WantMetric(fmt.Sprintf(mirrorLoss, "too_many_copies"), 300-256)
}

// A request is not copied if its body is too large, incomplete or too slow. The backend still gets large bodies
// unchanged.
func TestMirrorBodies(t *testing.T) {
	t.Parallel()
	s := newShadow(t)
	f := startMirror(t, s.url, `,"maxBodyBytes":"10B"`)
	ten, eleven := "0123456789", "0123456789a"
	for _, request := range []string{
		"POST /r/a HTTP/1.1\nHost: a\nConnection: close\nContent-Length: 11\n\n" + eleven,
		"POST /r/a HTTP/1.1\nHost: a\nConnection: close\nTransfer-Encoding: chunked\n\na\n" + ten + "\n1\na\n0\n\n",
	} {
		if got := f.Raw(request).Seen(t); got.Body != eleven {
			t.Errorf("the backend got %q", got.Body)
		}
	}
	f.WantMetric(fmt.Sprintf(mirrorLoss, "body_too_large"), 2)
	for _, request := range []string{
		"POST /r/a HTTP/1.1\nHost: a\nConnection: close\nContent-Length: 10\n\n" + ten,
		"POST /r/a HTTP/1.1\nHost: a\nConnection: close\nTransfer-Encoding: chunked\n\na\n" + ten + "\n0\n\n",
	} {
		if f.Raw(request).Seen(t); s.next().Body != ten {
			t.Error("the copy has another body")
		}
	}
	setMirror(f, gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusForbidden) }), `,"maxBodyBytes":"1MiB"`)
	if got := f.Raw("POST /r/a HTTP/1.1\nHost: a\nContent-Length: 1000000\n\nonly this much"); got.StatusCode != 403 {
		t.Errorf("got %d", got.StatusCode)
	}
	f.AwaitMetric(t, fmt.Sprintf(mirrorLoss, "body_incomplete"), 1)
	setMirror(f, gatewaytest.Backend(t, "main"), `,"timeout":"1ms"`)
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "POST /r/a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhel")
	f.AwaitMetric(t, fmt.Sprintf(mirrorLoss, "body_too_slow"), 1)
}

// A route can change the headers of copies, for example to remove credentials or to set another host.
func TestMirrorHeaders(t *testing.T) {
	t.Parallel()
	s := newShadow(t)
	f := startMirror(t, s.url, `,"headers":{"remove":["Cookie","Authorization"],"set":{"Host":"shop.test-shadow","X-Added":"by mirror"}}`)
	got := f.Get("/r/a", "Host: shop.test", "Cookie: a=b", "Authorization: Basic YTpi").Seen(t)
	if got.Host != "shop.test" || got.Header.Get("Cookie") != "a=b" || got.Header.Get("Authorization") != "Basic YTpi" || got.Header.Get("X-Added") != "yes" {
		t.Errorf("the backend got %+v", got)
	}
	copied := s.next()
	if copied.Host != "shop.test-shadow" || copied.Header.Get("Cookie")+copied.Header.Get("Authorization") != "" || copied.Header.Get("X-Added") != "by mirror" {
		t.Errorf("the copy is %+v", copied)
	}
}

// WebSockets and event streams are not copied, because the copies would stay open. During a maintenance of the shadow,
// no request is copied.
func TestMirrorLeavesOut(t *testing.T) {
	t.Parallel()
	s := newShadow(t)
	f := startMirror(t, s.url, "")
	f.Get("/r/stream", "Accept: text/event-stream").Seen(t)
	f.WantMetric(fmt.Sprintf(mirrorLoss, "long_lived"), 1)
	if note := mirrorNote(f, "GET /r/a\nAccept: text/event-stream"); note != "100% of the requests are copied to cluster shadow, but not this one: long_lived" {
		t.Errorf("explained as %q", note)
	}
	f.Put("gateway/maintenance/shadow", `{"enabled":true}`)
	f.Get("/r/maintained").Seen(t)
	f.WantMetric(fmt.Sprintf(mirrorLoss, "maintenance"), 1)
	if note := mirrorNote(f, "GET /r/a"); note != "100% of the requests are copied to cluster shadow, but not this one: maintenance" {
		t.Errorf("explained as %q", note)
	}
	f.Delete("gateway/maintenance/shadow")
	if note := mirrorNote(f, "GET /r/a"); note != "100% of the requests are copied to cluster shadow" {
		t.Errorf("explained as %q", note)
	}
	f.Get("/r/copied").Seen(t)
	if got := s.next(); got.Target != "/copied" {
		t.Errorf("a copy of %s arrived", got.Target)
	}
}

func mirrorNote(f *gatewaytest.Fixture, request string) string {
	for _, step := range f.ExplainRequest(request).Steps {
		if step.Name == "mirror" {
			return step.Note
		}
	}
	return ""
}

// A new route is refused if its mirror names a cluster that does not exist. But if the cluster is deleted later,
// the route still works.
func TestMirrorToMissingCluster(t *testing.T) {
	t.Parallel()
	f := startMirror(t, newShadow(t).url, "")
	err := f.Check(kv.Put("gateway/routes/q", []byte(`{"path":"/q","backends":["http://a"],"mirror":{"cluster":"shadwo","percent":1}}`)))
	if want := `gateway/routes/q: mirror.cluster "shadwo": no such cluster; existing: shadow`; err == nil || err.Error() != want {
		t.Errorf("got %v; want %s", err, want)
	}
	if err := f.Check(kv.Delete("gateway/clusters/shadow")); err != nil {
		t.Errorf("the cluster can't be deleted: %v", err)
	}
	f.Put("gateway/routes/same", `{"path":"/same","cluster":"shadow","mirror":{"cluster":"shadow","percent":1}}`)
	if notices := f.Gateway.Table().Notices().Error(); notices != `gateway/routes/same: mirror.cluster "shadow": is also the cluster that gets the requests, so it executes them twice` {
		t.Errorf("notices: %s", notices)
	}
	f.Delete("gateway/routes/same")
	f.Delete("gateway/clusters/shadow")
	f.Get("/r/a").Seen(t)
	f.WantMetric(fmt.Sprintf(mirrorLoss, "cluster_unavailable"), 1)
	if notices := f.Gateway.Table().Notices().Error(); notices != `gateway/routes/r: mirror.cluster "shadow": no such cluster` {
		t.Errorf("notices: %s", notices)
	}
}

// If a tenant's own cluster serves a request, the gateway copies the request only to a cluster of the same
// tenant.
func TestMirrorOfTenants(t *testing.T) {
	t.Parallel()
	s, own := newShadow(t), newShadow(t)
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	f.Put("gateway/clusters/shadow", `{"destinations":{"a":"`+s.url+`"}}`)
	f.Put("gateway/clusters/acme-shadow", `{"destinations":{"a":"`+own.url+`"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"booking","mirror":{"cluster":"shadow","percent":100}}`)
	f.Get("/r", "Host: acme.example.com").WantTenant(t, "acme", "acme")
	f.WantMetric(fmt.Sprintf(mirrorLoss, "tenant_cluster"), 1)
	f.Get("/r", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	if got := s.next(); got.Host != "globex.example.com" {
		t.Errorf("a copy for %s arrived", got.Host)
	}
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool","shadow":"acme-shadow"}}`)
	f.Get("/r", "Host: acme.example.com").WantTenant(t, "acme", "acme")
	if got := own.next(); got.Host != "acme.example.com" {
		t.Errorf("a copy for %s arrived", got.Host)
	}
	if found := f.Lint(); slices.ContainsFunc(found, func(line string) bool { return strings.Contains(line, "gateway/tenants/acme") }) {
		t.Errorf("lint: %q", found)
	}
}

// The gateway copies a gRPC call after the client has sent the last message. This also works if the shadow
// supports only HTTP/2.
func TestMirrorOfGRPC(t *testing.T) {
	t.Parallel()
	s := &shadow{t: t, got: make(chan gatewaytest.Seen, 1)}
	answer := func(w http.ResponseWriter, r *http.Request) (body string) {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("Content-Type", "application/grpc+proto")
		w.Header().Set(gatewaytest.Trailer+"Grpc-Status", "0")
		return string(b)
	}
	f := startMirror(t, gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		s.got <- gatewaytest.Seen{Backend: r.Proto, Target: r.RequestURI, Body: answer(w, r), Header: r.Header}
	}), "")
	setMirror(f, gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, answer(w, r)) }), "")
	if response, body := f.MustCall(gatewaytest.GrpcClient(t), "/r/shop.Orders/List", strings.NewReader("message")); body != "message" || response.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("got %q, %v", body, response.Trailer)
	}
	if got := s.next(); got.Backend != "HTTP/2.0" || got.Target != "/shop.Orders/List" || got.Body != "message" || got.Header.Get("TE") != "trailers" {
		t.Errorf("the copy is %+v", got)
	}
	f.AwaitMetric(t, fmt.Sprintf(mirrored, "2xx"), 1)
}
