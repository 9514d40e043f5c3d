package gateway_test

import (
	"net"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// on returns a fixture whose requests go to a named listener.
func (f *fixture) on(name spec.ListenerName) *fixture {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	server := f.gateway.ListenerServer(name)
	go server.Serve(l)
	f.t.Cleanup(func() { server.Close() })
	return &fixture{t: f.t, address: l.Addr().String()}
}

func (f *fixture) wantAnswer(want int, method, target string, fields ...string) {
	f.t.Helper()
	if a := f.ask(method, target, fields...); a.StatusCode != want {
		f.t.Errorf("%s %s %q: got %d, want %d", method, target, fields, a.StatusCode, want)
	}
}

func TestRoutesExistOnlyOnTheirListeners(t *testing.T) {
	f := start(t, `
listeners: {internal: "http://127.0.0.1:0"}
routes:
  a-private: {path: /same, order: -1, listeners: [internal], respond: {status: 201}}
  public: {path: /same, respond: {status: 202}}
  post: {path: /post, hosts: [private.test], methods: [POST], listeners: [internal], cors: {origins: ["*"]}, respond: {}}
  secure: {path: /secure, listeners: [https], respond: {}}
  only-public: {path: /public, respond: {}}
`)
	internal := f.on("internal")
	f.wantAnswer(202, "GET", "/same")
	internal.wantAnswer(201, "GET", "/same")
	internal.wantAnswer(404, "GET", "/public")
	f.wantAnswer(404, "GET", "/secure")
	preflight := "OPTIONS /post HTTP/1.1\nHost: private.test\nOrigin: https://a.test\nAccess-Control-Request-Method: POST\n\n"
	for on, want := range map[*fixture][2]int{f: {404, 404}, internal: {405, 204}} {
		if got := [2]int{on.raw("GET /post HTTP/1.1\nHost: private.test\n\n").StatusCode, on.raw(preflight).StatusCode}; got != want {
			t.Errorf("another method and a preflight: got %v, want %v", got, want)
		}
	}
	if found, hosts := f.gateway.Table().Lint(), f.gateway.Table().Hosts(); len(found)+len(hosts) > 0 {
		t.Errorf("lint finds %v, and ACME would order %v", found, hosts)
	}
	if e, err := f.gateway.Table().Explain(gateway.Question{URL: "/same"}); err != nil || len(e.Candidates) != 1 {
		t.Errorf("the candidates on http: %+v, %v", e.Candidates, err)
	}
	f.on("removed").wantAnswer(503, "GET", "/same")
}

func TestInvalidRoutesKeepTheirListeners(t *testing.T) {
	f := start(t, `{listeners: {internal: "http://127.0.0.1:0"}, routes: {all: {path: "/{**rest}", listeners: [http, internal], respond: {status: 202}}}}`)
	internal := f.on("internal")
	f.put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	f.put("gateway/routes/r", `{"path":"/r","listeners":["internal"],"cluster":"missing"}`)
	f.wantAnswer(202, "GET", "/r")
	internal.wantAnswer(503, "GET", "/r")

	f.put("gateway/routes/r", `{"path":"/r","listeners":["internal"],"respond":{}}`)
	f.put("gateway/routes/r", `{"path":"/r","listeners":"?","respond":{}}`)
	f.wantAnswer(503, "GET", "/r")
	internal.wantAnswer(503, "GET", "/r")

	f.put("gateway/listeners/internal", `{"clientCertificates":{"ca":"secret:missing"}}`)
	internal.wantAnswer(503, "GET", "/other")
	f.wantAnswer(202, "GET", "/other")
}

func TestSettingsOfListeners(t *testing.T) {
	f := start(t, `
config: {https: {redirect: on}, headers: {trustedProxies: [loopback], proxyProtocol: [loopback]}, access: {ipDenyList: [192.0.2.1]}}
listeners:
  same: http://127.0.0.1:0
  own: {address: "http://127.0.0.1:0", trustedProxies: [], proxyProtocol: [], edge: {permitLimit: 2, window: 24h}}
  old: {address: "http://127.0.0.1:0", redirect: on}
routes: {r: {path: /r, listeners: [http, same, own], respond: {}}}
`)
	f.on("old").wantAnswer(308, "GET", "/r")
	own, proxied := f.on("own"), []string{"X-Forwarded-Proto: https", "X-Forwarded-For: 192.0.2.1"}
	const withHeader = "PROXY TCP4 192.0.2.9 127.0.0.1 1 2\nGET /r HTTP/1.1\nHost: h\n\n"
	own.wantAnswer(200, "GET", "/r")
	own.wantAnswer(200, "GET", "/r", proxied...)
	f.put("gateway/config/timeouts", `{"timeout":"9s"}`) // a new table continues the counts
	own.wantAnswer(429, "GET", "/r")
	if a := own.raw(withHeader); a.StatusCode != 400 {
		t.Errorf("a PROXY header that the listener doesn't allow: got %d", a.StatusCode)
	}
	same := f.on("same")
	for _, other := range []*fixture{f, same} {
		other.wantAnswer(403, "GET", "/r", proxied...)
	}
	f.wantAnswer(308, "GET", "/r")
	if a := same.raw(withHeader); a.StatusCode != 200 { // the redirect would lead to another listener
		t.Errorf("a PROXY header that all listeners allow: got %d", a.StatusCode)
	}
}

func TestLoginsAndMetadataStayOnTheirListeners(t *testing.T) {
	f := start(t, `
listeners: {internal: "http://127.0.0.1:0", other: "http://127.0.0.1:0"}
secrets: {client: secret}
config: {auth: {providers: {main: {authority: "`+testutil.RefusingURL()+`", requireHttpsMetadata: false, audience: api, login: {clientId: c, clientSecret: "secret:client"}}}}}
routes:
  app: {path: /app, listeners: [internal], auth: {login: true}, respond: {}}
  api: {path: /api, listeners: [internal], auth: {resourceMetadata: true}, respond: {}}
`)
	callback := string((&spec.Login{}).WithDefaults("main").CallbackPath)
	for _, path := range []string{callback, "/.well-known/oauth-protected-resource/api", "/.well-known/oauth-protected-resource"} {
		for _, listener := range []string{"http", "https", "other", "internal"} {
			e, err := f.gateway.Table().Explain(gateway.Question{URL: "http://h" + path, Listener: listener})
			if err != nil || (e.AnsweredBy != "") != (listener == "internal") {
				t.Errorf("%s on %s: answered by %q, %v", path, listener, e.AnsweredBy, err)
			}
		}
		if a := f.get(path); a.StatusCode != 404 || strings.Contains(a.Header.Get("Set-Cookie"), "=") {
			t.Errorf("%s on http: got %d", path, a.StatusCode)
		}
	}
}

func TestTenantHeaderNeedsAProxyOfTheListener(t *testing.T) {
	f := start(t, `
config: {headers: {trustedProxies: [loopback]}, tenancy: {trustHeader: true, required: true}}
listeners: {direct: {address: "http://127.0.0.1:0", trustedProxies: []}}
tenants: {acme: {}}
routes: {r: {path: /r, listeners: [http, direct], respond: {}}}
`)
	f.wantAnswer(200, "GET", "/r", "X-Tenant-Id: acme")
	if a := f.on("direct").get("/r", "X-Tenant-Id: acme"); a.StatusCode == 200 {
		t.Error("a client of a listener without proxies has named its tenant")
	}
}

func TestAnnouncementsDontPublishInternalRoutes(t *testing.T) {
	f := start(t, `
listeners: {internal: "http://127.0.0.1:0"}
routes:
  admin: {path: "/admin/{**rest}", listeners: [internal], respond: {status: 201}}
  status: {path: /admin/status, respond: {status: 202}}
  dashboard: {path: "/{**rest}", listeners: [internal], respond: {status: 203}}
`)
	a, internal, service := announceTo(t, f), f.on("internal"), backend(t, "service")
	a.announce("dashboard/1", "/dashboard", service)
	a.announce("below/1", "/admin/users", service)
	a.announce("shop/1", "/shop", service)
	for path, want := range map[string][2]int{"/dashboard": {404, 203}, "/admin/users": {404, 201}, "/admin/status": {202, 201}, "/shop": {200, 203}} {
		f.wantAnswer(want[0], "GET", path)
		internal.wantAnswer(want[1], "GET", path)
	}
}

func TestKeysThatLiftRestrictionsOfListenersAreReported(t *testing.T) {
	f := start(t, `listeners: {partners: {address: "https://127.0.0.1:0", minVersion: "1.3"}}`)
	const key, value, want = "gateway/listeners/partners", `{"trustedProxies":[]}`, `minVersion "1.3": is no longer enforced`
	testutil.Contains(t, f.gateway.Table().Unenforced(key, nil, []byte(value)).Error(), want)
	f.put(key, value)
	testutil.Contains(t, strings.Join(f.lint(), "\n"), want+", because the key replaces")

	if found := f.gateway.Table().Unenforced("gateway/routes/r", []byte(`{"path":"/","listeners":["partners"],"respond":{}}`), nil); found != nil {
		t.Errorf("deleting a private route has the notices %v", found)
	}
}

func TestManagedRoutesReserveNothing(t *testing.T) {
	f := start(t, `listeners: {internal: "http://127.0.0.1:0"}`)
	f.put("gateway/routes/generated", `{"path":"/shop","managedBy":"HTTPRoute a/b","listeners":["internal"],"respond":{}}`)
	announceTo(t, f).announce("shop/1", "/shop", backend(t, "service"))
	f.wantAnswer(200, "GET", "/shop")
}
