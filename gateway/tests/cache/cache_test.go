package cache_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/httpcache/purge"
	"grapevine/kv"
)

// cachedSite is a gateway whose route r has a cache. The backend's bodies begin with the number of the request. A request
// sets the response's headers with Set-NAME, and its status with Status; neither is in the key.
type cachedSite struct {
	*gatewaytest.Fixture
	backend  string
	requests atomic.Int64
	last     atomic.Pointer[http.Request]
	// before may be set to take part in the response. It returns false if it has responded.
	before atomic.Pointer[func(w http.ResponseWriter, r *http.Request) bool]
}

const (
	fresh  = "Set-Cache-Control: max-age=3600"
	public = "Set-Cache-Control: public, max-age=3600"
	aged   = "Set-Age: 4000" // with fresh, the response is stale at once
)

// startCached starts a site whose route has these fields.
func startCached(t *testing.T, fields string) *cachedSite {
	return startCachedIn(gatewaytest.Start(t, ""), fields)
}

func startCachedIn(f *gatewaytest.Fixture, fields string) *cachedSite {
	t, s := f.T, &cachedSite{Fixture: f}
	s.backend = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		n := s.requests.Add(1)
		s.last.Store(r)
		for name, values := range r.Header {
			if name, ok := strings.CutPrefix(name, "Set-"); ok {
				w.Header()[name] = values
			}
		}
		if before := s.before.Load(); before != nil && !(*before)(w, r) {
			return
		}
		status, _ := strconv.Atoi(r.Header.Get("Status"))
		w.WriteHeader(cmp.Or(status, 200))
		fmt.Fprint(w, n, r.Header.Get("Pad"))
	})
	s.setRoute(fields)
	return s
}

func (s *cachedSite) setRoute(fields string) {
	s.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/{**rest}","backends":[%q],%s}`, s.backend, fields))
}

func (s *cachedSite) use(before func(w http.ResponseWriter, r *http.Request) bool) {
	s.before.Store(&before)
}

// want checks the body of the response to a GET, and a part of its Cache-Status.
func (s *cachedSite) want(body, status, target string, fields ...string) gatewaytest.Answer {
	s.T.Helper()
	a := s.Get(target, fields...)
	if got := a.Header.Get("Cache-Status"); a.Body != body || !strings.Contains(got, status) {
		s.T.Errorf("GET %s %q: got %d %.80q with %q; want %.80q with %q", target, fields, a.StatusCode, a.Body, got, body, status)
	}
	return a
}

func (s *cachedSite) wantExplained(part, target string, fields ...string) gateway.Explanation {
	s.T.Helper()
	q := gateway.Question{URL: "http://gateway.test" + target}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		q.Fields = append(q.Fields, exchange.Field{Name: []byte(name), Value: []byte(value)})
	}
	e, err := s.Gateway.Table().Explain(q)
	if err != nil || !strings.Contains(e.Detail, part) {
		s.T.Errorf("explanation of %s: got %q, %v; want %q in it", target, e.Detail, err, part)
	}
	return e
}

func TestCacheHit(t *testing.T) {
	s := startCached(t, `"cache":"on","transforms":{"response":{"append":{"X-Route":"r"}}}`)
	s.wantExplained("Cache miss: this node has no response", "/a")
	first := s.want("1", "grapevine; fwd=miss; stored", "/a", fresh, `Set-ETag: "v1"`, "Set-Age: 100")
	a := s.want("1", "grapevine; hit; ttl=3", "/a")
	if age, _ := strconv.Atoi(a.Header.Get("Age")); age < 100 || len(a.Header.Values("X-Route")) != 1 || a.Header.Get("X-Correlation-Id") == first.Header.Get("X-Correlation-Id") {
		t.Errorf("header of the hit: %v", a.Header)
	}
	if e := s.wantExplained("Cache hit: the stored response is fresh for another", "/a"); e.Status != 200 || e.Forward != nil {
		t.Errorf("explanation of a hit: status %d, forward %v", e.Status, e.Forward)
	}
	if a := s.want("", "hit", "/a", `If-None-Match: "v0", W/"v1"`); a.StatusCode != 304 {
		t.Errorf("a known tag: got %d, want 304", a.StatusCode)
	}
	head, err := http.NewRequest("HEAD", "http://"+s.Address+"/a", nil)
	if err != nil {
		t.Fatal(err)
	}
	head.Host, head.Close = "gateway.test", true
	if r, err := http.DefaultClient.Do(head); err != nil || r.ContentLength != 1 || !strings.Contains(r.Header.Get("Cache-Status"), "hit") {
		t.Errorf("HEAD: got %+v, %v", r, err)
	}
	s.want("2", "fwd=bypass", "/a", `If-Match: "v1"`)
	s.want("3", "fwd=request", "/b", fresh, "Cache-Control: no-store")
	if c := maps.Collect(s.Gateway.Table().AllRequestCounts)["r"]; c.CacheHits < 2 || c.CacheMisses != 1 || c.CacheStale != 0 {
		t.Errorf("counts: %+v", c)
	}
}

// The first request may store its response. The second shows whether it gets it.
func TestCacheKeepsUsersApart(t *testing.T) {
	const token, cookie = "Authorization: Bearer ann", "Cookie: session=ann"
	type h = []string
	s := startCached(t, `"cache":{"lifetime":"1h","cookies":["lang"],"headers":["X-Theme"]}`)
	s.Put("gateway/config/headers", `{"trustedProxies":["127.0.0.1"]}`)
	s.Put("gateway/config/identity", `{"trustHeaders":true}`)
	for i, c := range []struct {
		first, second h
		hit           bool
	}{
		{nil, nil, true},
		{h{token}, h{token}, false},
		{h{token, fresh}, nil, false},
		{h{token, "Set-Cache-Control: max-age=60, must-revalidate"}, nil, false},
		{h{token, "Set-Cache-Control: public"}, nil, false},
		{h{token, public}, h{"Authorization: Bearer bob"}, true},
		{h{token, "Set-Cache-Control: s-maxage=3600"}, nil, true},
		{h{fresh}, h{token}, false},
		{h{"Set-Cache-Control: public"}, h{token}, false},
		{h{"X-API-Key: ann", fresh}, nil, false},
		{h{"X-User-Id: ann", fresh}, nil, false},
		{h{"Authorization: NTLM YQ==", public}, nil, false},
		{h{cookie}, nil, false},
		{nil, h{cookie}, false},
		{h{cookie, fresh}, h{"Cookie: session=bob"}, true},
		{h{cookie, fresh, "Set-Vary: Cookie"}, h{"Cookie: session=bob"}, false},
		{h{"Cookie: lang=de"}, h{"Cookie: lang=de"}, true},
		{h{"Cookie: lang=de"}, h{"Cookie: lang=en"}, false},
		{h{"Set-Set-Cookie: session=ann"}, nil, false},
		{h{"Set-Set-Cookie: session=ann", fresh}, nil, true},
		{h{"Set-Cache-Control: private"}, nil, false},
		{h{`Set-Cache-Control: a="b, private`}, nil, false},
		{h{"Set-Cache-Control: no-store"}, nil, false},
		{h{"Status: 403"}, nil, false},
		{h{"Status: 401", public}, nil, false},
		{h{"X-Theme: dark"}, nil, false},
		{h{"X_Theme: dark"}, h{"X-Theme: dark"}, false},
		{h{"Set-Vary: Accept-Language", "Accept-Language: de, EN"}, h{"Set-Vary: Accept-Language", "Accept-Language: de,en"}, true},
		{h{"Set-Vary: Accept-Language", "Accept_Language: de"}, nil, false},
		{h{"Set-Vary: *"}, nil, false},
		{h{"Host: other.test"}, nil, false},
		{h{"X-Forwarded-Proto: https"}, nil, false},
		{h{"X-Forwarded-Host: other.test"}, nil, false},
		{h{"X-Forwarded-Port: 1"}, nil, false},
		{h{"X-Forwarded-Prefix: /other"}, nil, false},
		{h{"X-Original-URL: /other"}, nil, false},
		{h{"X-HTTP-Method-Override: DELETE"}, nil, false},
		{h{"Forwarded: for=192.0.2.1;host=other.test"}, h{"Forwarded: for=192.0.2.1;host=gateway.test"}, false},
		{h{"Forwarded: for=192.0.2.1;proto=http", "X-Forwarded-For: 192.0.2.1"}, h{"Forwarded: for=192.0.2.2;proto=http"}, true},
	} {
		target := fmt.Sprint("/", i)
		first, second := s.Get(target, c.first...), s.Get(target, c.second...)
		if hit := first.Body == second.Body; hit != c.hit || second.Header.Get("Set-Cookie") != "" {
			t.Errorf("%q and then %q: hit is %v, want %v; header %v", c.first, c.second, hit, c.hit, second.Header)
		}
		if got, sets := first.Header.Get("Set-Cookie"), strings.Contains(fmt.Sprint(c.first), "Set-Cookie"); sets != (got == "session=ann") {
			t.Errorf("%q: got the cookie %q", c.first, got)
		}
	}
	s.wantExplained("not stored because the request has an identity", "/1", token)
	s.Get("/private", "Set-Cache-Control: private")
	s.wantExplained("not stored because it has Cache-Control: private", "/private")
}

func TestCacheFollowsAccessChecks(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	auth := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Pass") == "" {
			w.WriteHeader(403)
		}
	})
	s.setRoute(fmt.Sprintf(`"cache":{"lifetime":"1h","duringMaintenance":true},"forwardAuth":{"url":%q}`, auth))
	s.want("1", "fwd=miss", "/own", "X-Pass: ann", fresh)
	s.want("2", "fwd=miss", "/own", "X-Pass: bob", fresh)
	s.want("3", "stored", "/shared", "X-Pass: ann", public)
	for _, maintenance := range []string{`{"enabled":false}`, `{"enabled":true}`} {
		s.Put("gateway/maintenance", maintenance)
		s.want("3", "hit", "/shared", "X-Pass: bob")
		if a := s.Get("/shared"); a.StatusCode != 403 {
			t.Errorf("maintenance %s: got %d %q, want 403", maintenance, a.StatusCode, a.Body)
		}
	}
}

func TestCacheKeyHasTenantClusterAndVersion(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	cluster := fmt.Sprintf(`{"destinations":{"a":%q}}`, s.backend)
	split := `{"path":"/{**rest}","cache":"on","split":[{"cluster":"a","weight":%d},{"cluster":"b","weight":0,"headers":[{"name":"X-Canary","present":true}]}]}`
	s.Txn(kv.Put("gateway/clusters/a", []byte(cluster)), kv.Put("gateway/clusters/b", []byte(cluster)), kv.Put("gateway/routes/r", fmt.Appendf(nil, split, 1)))
	s.want("1", "stored", "/", fresh)
	s.want("2", "stored", "/", fresh, "X-Canary: 1")

	s.Put("gateway/routes/r", fmt.Sprintf(split, 2))
	s.Put("gateway/config/timeouts", `{"timeout":"5m"}`)
	s.Put("gateway/clusters/b", fmt.Sprintf(`{"destinations":{"other":%q}}`, s.backend))
	s.want("1", "hit", "/")
	s.want("3", "stored", "/", fresh, "X-Canary: 1")

	s.setRoute(`"cache":"on"`)
	s.want("4", "stored", "/", fresh)
	s.setRoute(`"cache":"on","transforms":{"request":{"set":{"X-Mode":"new"}}}`)
	s.want("5", "stored", "/", fresh)

	s.Txn(kv.Put("gateway/config/tenancy", []byte(`{"trustHeader":true}`)), kv.Put("gateway/config/headers", []byte(`{"trustedProxies":["127.0.0.1"]}`)),
		kv.Put("gateway/tenants/one", []byte(`{}`)), kv.Put("gateway/tenants/two", []byte(`{}`)))
	s.want("6", "stored", "/t", fresh, "X-Tenant-Id: one")
	s.want("7", "stored", "/t", fresh, "X-Tenant-Id: two")
	s.want("6", "hit", "/t", "X-Tenant-Id: one")

	versions := `{"destinations":{"a":{"address":%[1]q,"version":"1"},"b":{"address":%[1]q,"version":"2"}},"versions":{"default":%[2]q},"affinity":{"cookie":"sticky"}}`
	s.Txn(kv.Delete("gateway/config/tenancy"), kv.Put("gateway/clusters/a", fmt.Appendf(nil, versions, s.backend, "1")),
		kv.Put("gateway/routes/r", []byte(`{"path":"/","cluster":"a","cache":{"lifetime":"1h"}}`)))
	cookie, _, _ := strings.Cut(s.want("8", "stored", "/").Header.Get("Set-Cookie"), ";")
	s.want("9", "stored", "/", fresh, "X-Api-Version: 2")
	if a := s.want("8", "hit", "/", "Cookie: "+cookie); !strings.HasPrefix(cookie, "sticky=") || a.Header.Get("Set-Cookie") != "" {
		t.Errorf("the cookie for affinity is %q, and the hit has %v", cookie, a.Header)
	}
	s.Put("gateway/clusters/a", fmt.Sprintf(versions, s.backend, "2"))
	s.want("10", "stored", "/")
}

func TestCacheRemovesParametersOutsideTheKey(t *testing.T) {
	s := startCached(t, `"cache":{"ignoreQuery":["utm_*"]},"transforms":{"query":{"set":{"utm_own":"1"}}}`)
	s.want("1", "stored", "/?page=1&utm%5Fa=x", fresh)
	if got := s.last.Load().RequestURI; got != "/?page=1&utm_own=1" {
		t.Errorf("the backend got %s", got)
	}
	s.want("1", "hit", "/?utm_b=y&page=1")
	s.want("2", "stored", "/?page=2", fresh)
	s.Gateway.PurgeCache(purge.Purge{URL: "/?page=1&utm_c=z"})
	s.want("3", "miss", "/?page=1")
	s.want("2", "hit", "/?page=2")
	s.setRoute(`"cache":{"query":["page"]}`)
	s.want("4", "stored", "/?a=1&page=1", fresh)
	s.want("4", "hit", "/?page=1&b=2")
	s.want("5", "stored", "/?page=1&b=2;page=2", fresh)
}

func TestCacheKeepsEncodingsApartWithoutVary(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.want("1", "stored", "/", fresh, "Accept-Encoding: br", "Set-Content-Encoding: br")
	s.want("1", "hit", "/", "Accept-Encoding: br")
	s.want("2", "stored", "/", fresh, "Accept-Encoding: identity")
	s.want("2", "hit", "/", "Accept-Encoding: identity")
}

func TestCacheValidates(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.want("1", "stored", "/", fresh, aged, `Set-ETag: "v1"`, "Set-X-Kept: a", "Set-X-New: a")
	a := s.want("1", "fwd=stale; fwd-status=304; stored", "/", fresh, "Status: 304", "Set-X-New: b", `If-None-Match: "v0"`)
	if got := s.last.Load().Header.Get("If-None-Match"); got != `"v1"` || a.Header.Get("X-Kept") != "a" || a.Header.Get("X-New") != "b" {
		t.Errorf("the backend got If-None-Match %s, and the client %v", got, a.Header)
	}
	s.want("1", "hit", "/")
}

func TestCacheServesRanges(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.use(func(w http.ResponseWriter, r *http.Request) bool {
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader("0123456789"))
		return false
	})
	s.want("12", "fwd=miss", "/", fresh, `Set-ETag: "v1"`, "Range: bytes=1-2")
	s.want("0123456789", "grapevine", "/") // the range has started a fetch of the whole
	for value, want := range map[string]string{
		"bytes=2-4": "206 bytes 2-4/10 234", "bytes=8-": "206 bytes 8-9/10 89", "bytes=-3": "206 bytes 7-9/10 789", "bytes=9-99": "206 bytes 9-9/10 9",
		"bytes=10-": "416 bytes */10 ", "bytes=-0": "416 bytes */10 ", "bytes=0-1,4-5": "200  0123456789", "bytes=4-2": "200  0123456789",
		"bytes=0-0\nIf-Range: \"v1\"": "206 bytes 0-0/10 0", "bytes=0-0\nIf-Range: \"v0\"": "200  0123456789",
	} {
		if a := s.Get("/", "Range: "+value); fmt.Sprintf("%d %s %s", a.StatusCode, a.Header.Get("Content-Range"), a.Body) != want {
			t.Errorf("%s: got %d %v %q, want %s", value, a.StatusCode, a.Header, a.Body, want)
		}
	}
	if n := s.requests.Load(); n != 2 {
		t.Errorf("the backend got %d requests, want 2", n)
	}
}

func TestCacheWithCompressionCORSAndHTTP2(t *testing.T) {
	s := startCached(t, `"cache":"on","compression":"on","cors":{"origins":["https://a.test"]},"retry":{"attempts":1,"on":["503"]}`)
	s.use(func(w http.ResponseWriter, _ *http.Request) bool {
		if s.requests.Load() == 1 {
			w.WriteHeader(503)
		}
		return s.requests.Load() > 1
	})
	pad := strings.Repeat("a", 2000)
	a := s.Get("/", fresh, "Pad: "+pad, `Set-ETag: "v1"`, "Accept-Encoding: gzip", "Origin: https://a.test")
	if a.Header.Get("Content-Encoding") != "gzip" || a.Header.Get("Access-Control-Allow-Origin") != "https://a.test" {
		t.Errorf("the miss: %v", a.Header)
	}
	if a := s.want("2"+pad, "hit", "/", "Origin: https://b.test"); a.Header.Get("Access-Control-Allow-Origin") != "" || a.Header.Get("ETag") != `"v1"` {
		t.Errorf("another origin, without compression: %v", a.Header)
	}
	if a := s.want("", "hit", "/", "Accept-Encoding: gzip", "If-None-Match: "+a.Header.Get("ETag")); a.StatusCode != 304 {
		t.Errorf("the tag of the compressed response: got %d, want 304", a.StatusCode)
	}
	s.want("2a", "hit", "/", "Accept-Encoding: gzip", "Range: bytes=0-1")

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	for _, want := range []string{"stored", "hit"} {
		r := s.open(transport, "/h2", fresh, "Pad: "+pad)
		if body := readAll(r); r.ProtoMajor != 2 || !r.Uncompressed || body != "3"+pad || !strings.Contains(r.Header.Get("Cache-Status"), want) {
			t.Errorf("HTTP/2: got %+v %.20q, want %s", r, body, want)
		}
	}
}

// open returns the response to a GET as soon as it has a head. Without one, it has the status 0.
func (s *cachedSite) open(transport http.RoundTripper, target string, fields ...string) *http.Response {
	request, _ := http.NewRequestWithContext(s.T.Context(), "GET", "http://"+s.Address+target, nil)
	request.Host = "gateway.test"
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Add(name, value)
	}
	r, err := transport.RoundTrip(request)
	if err != nil {
		s.T.Error(err)
		return &http.Response{Body: http.NoBody}
	}
	return r
}

func readAll(r *http.Response) string {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

func TestCacheCoversFailures(t *testing.T) {
	s := startCached(t, `"cache":{"staleIfError":"1h"}`)
	s.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"resilience":{"circuitBreaker":{"failureThreshold":20}}}`, s.backend))
	s.Put("gateway/routes/r", `{"path":"/{**rest}","cluster":"c","cache":{"staleIfError":"1h"}}`)
	s.want("1", "stored", "/a", fresh, aged)
	s.want("2", "stored", "/own", "Set-Cache-Control: max-age=3600, stale-if-error=10", aged, `Set-ETag: "a"`)
	s.want("3", "stored", "/strict", "Set-Cache-Control: max-age=3600, must-revalidate", aged, `Set-ETag: "a"`)
	s.want("4", "stored", "/gone", fresh, aged)
	s.want("5", "fwd-status=404", "/gone", "Status: 404", "Set-Cache-Control: no-store")
	for i, target := range []string{"/own", "/strict", "/gone"} {
		s.want(fmt.Sprint(6+i), "fwd=", target, "Status: 503")
	}
	s.want("1", "grapevine; fwd=stale; fwd-status=500; ttl=-4", "/a", "Status: 500", fresh)
	s.use(func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Content-Length", "100")
		io.WriteString(w, "cut off")
		return false
	})
	s.want("1", "detail=stale-if-error", "/a", fresh)
	s.use(func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) })
	for before := int64(0); before != s.requests.Load(); { // until the breaker is open
		before = s.requests.Load()
		s.want("1", "detail=stale-if-error", "/a")
	}
	s.Get("/other").WantProblem(t, 503, "circuit_open")
	if e := s.wantExplained("is served if the backend fails", "/a"); e.Status != 200 {
		t.Errorf("explained status %d, want 200", e.Status)
	}
	s.Gateway.PurgeCache(purge.Purge{Route: "r"})
	s.Get("/a").WantProblem(t, 503, "circuit_open")
}

func TestCacheCoversTimeouts(t *testing.T) {
	s := startCached(t, `"cache":{"staleIfError":"1h"}`)
	s.want("1", "stored", "/", fresh, aged)
	s.use(func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return false })
	s.setRoute(`"cache":{"staleIfError":"1h"},"timeout":"1ms"`)
	s.want("1", "detail=stale-if-error", "/")
	s.Get("/other").WantProblem(t, 504, "timeout")
}

func TestCacheInMaintenance(t *testing.T) {
	for _, key := range []string{"gateway/maintenance", "gateway/maintenance/r"} {
		s := startCached(t, `"cache":{"staleIfError":"1h","duringMaintenance":true}`)
		s.want("1", "stored", "/", fresh, aged)
		s.Put(key, `{"enabled":true}`)
		s.want("1", "detail=maintenance", "/")
		s.Get("/other").WantProblem(t, 503, "maintenance")
		s.Ask("POST", "/").WantProblem(t, 503, "maintenance")
		if stored, other := s.wantExplained("stale", "/"), s.wantExplained("maintenance", "/other"); stored.Status != 200 || other.Status != 503 {
			t.Errorf("explained statuses %d and %d, want 200 and 503", stored.Status, other.Status)
		}
		s.Put(key, `{"enabled":true,"allow":["127.0.0.1"]}`)
		s.want("2", "", "/", fresh)
		s.Put(key, `{"enabled":true}`)
		s.want("1", "detail=maintenance", "/")

		s.Delete(key)
		s.setRoute(`"cache":"on"`)
		s.want("3", "stored", "/", fresh)
		s.Put(key, `{"enabled":true}`)
		s.Get("/").WantProblem(t, 503, "maintenance")
	}
}

func TestCachePurgeBehindAProxyThatChangesHost(t *testing.T) {
	const forwarded = "X-Forwarded-Host: WWW.example.com:8443, edge.test"
	s := startCached(t, `"cache":"on"`)
	s.Put("gateway/config/headers", `{"trustedProxies":["127.0.0.1"]}`)
	s.want("1", "stored", "/a", fresh, forwarded)
	s.Gateway.PurgeCache(purge.Purge{URL: "https://other.example.com/a"})
	s.want("1", "hit", "/a", forwarded)
	for i, p := range []purge.Purge{{URL: "https://www.example.com/a"}, {Prefix: "https://www.example.com/"}, {URL: "http://gateway.test/a"}} {
		s.Gateway.PurgeCache(p)
		s.want(fmt.Sprint(i+2), "stored", "/a", fresh, forwarded)
	}
}

func TestCachePurge(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	pages := [][]string{
		{"/a", "Set-Cache-Tag: news, sport"},
		{"/%61"},
		{"/a?x=1"},
		{"/a/b", "Set-Surrogate-Key: old news"},
		{"/a", "Host: other.test"},
		{"/v", "Set-Vary: X-V", "X-V: 1"},
		{"/v", "Set-Vary: X-V", "X-V: 2"},
	}
	misses := func() (which string) {
		for i, page := range pages {
			if a := s.Get(page[0], append(page[1:], fresh)...); !strings.Contains(a.Header.Get("Cache-Status"), "hit") {
				which += fmt.Sprint(i)
			}
		}
		return which
	}
	misses()
	for p, want := range map[purge.Purge]string{
		{URL: "https://Gateway.test:8443/a"}: "01", {URL: "/a"}: "014", {URL: "/a?x=1"}: "2", {URL: "/v"}: "56", {URL: "/none"}: "",
		{Prefix: "/a/"}: "3", {Prefix: "http://other.test"}: "4", {Prefix: "/"}: "0123456", {Route: "r"}: "0123456", {Route: "other"}: "",
		{Tag: "news"}: "03", {Tag: "sport"}: "0", {Tag: "new"}: "", {}: "0123456",
	} {
		s.Gateway.PurgeCache(p)
		if got := misses(); got != want {
			t.Errorf("%v: the misses are %q, want %q", p, got, want)
		}
	}
	for want, fields := range map[string][]string{
		"": {"Status: 500"}, "01": {"Set-Location: http://other.test/a"}, "013": {"Set-Location: a/b"}, "0156": {"Set-Content-Location: http://gateway.test/v"},
	} {
		s.Ask("POST", "/a", fields...)
		if got := misses(); got != want {
			t.Errorf("POST with %q: the misses are %q, want %q", fields, got, want)
		}
	}
}

// A response that is not stored arrives as the backend sends it, and the backend notices when its client leaves.
func TestCachePassesStreamsOn(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"1h"}`)
	left := make(chan struct{})
	s.use(func(w http.ResponseWriter, r *http.Request) bool {
		io.WriteString(w, "data: a\n\n")
		w.(http.Flusher).Flush()
		if w.Header().Set(http.TrailerPrefix+"X-Sum", "7"); r.URL.Path == "/events" {
			<-r.Context().Done()
			left <- struct{}{}
		}
		return false
	})
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	for range 2 { // the second request finds the note of the first
		r := s.open(transport, "/events", "Set-Content-Type: text/event-stream")
		if _, err := io.ReadFull(r.Body, make([]byte, 9)); err != nil {
			t.Error(err)
		}
		r.Body.Close()
		<-left
		for target, field := range map[string]string{"/shared": fresh, "/private": "Set-Cache-Control: private"} {
			r := s.open(transport, target, field)
			if body := readAll(r); body != "data: a\n\n" || r.Trailer.Get("X-Sum") != "7" {
				t.Errorf("%q: got %q with the trailers %v", target, body, r.Trailer)
			}
		}
	}
}

func TestCacheHitAllocatesNothing(t *testing.T) {
	if gatewaytest.RaceEnabled {
		t.Skip("sync.Pool drops items at random under the race detector")
	}
	for _, vary := range []string{"", "Vary: Accept, Accept-Encoding\r\n"} {
		if n := gatewaytest.Allocations(gatewaytest.NewProxyClient(t, gatewaytest.CachedRoute(t, vary))); n > 0 {
			t.Errorf("%q: %v allocations per hit", vary, n)
		}
	}
}
