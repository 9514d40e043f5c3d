package access_test

import (
	"net"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// on returns a fixture whose requests go to a named listener.
func on(f *gatewaytest.Fixture, name spec.ListenerName) *gatewaytest.Fixture {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.T.Fatal(err)
	}
	server := f.Gateway.ListenerServer(name)
	go server.Serve(l)
	f.T.Cleanup(func() { server.Close() })
	return &gatewaytest.Fixture{T: f.T, Address: l.Addr().String()}
}

func TestRoutesExistOnlyOnTheirListeners(t *testing.T) {
	f := gatewaytest.Start(t, `
listeners: {internal: "http://127.0.0.1:0"}
routes:
  a-private: {path: /same, order: -1, listeners: [internal], respond: {status: 201}}
  public: {path: /same, respond: {status: 202}}
  post: {path: /post, hosts: [private.test], methods: [POST], listeners: [internal], cors: {origins: ["*"]}, respond: {}}
  secure: {path: /secure, listeners: [https], respond: {}}
  only-public: {path: /public, respond: {}}
`)
	internal := on(f, "internal")
	f.WantAnswer(202, "GET", "/same")
	internal.WantAnswer(201, "GET", "/same")
	internal.WantAnswer(404, "GET", "/public")
	f.WantAnswer(404, "GET", "/secure")
	preflight := "OPTIONS /post HTTP/1.1\nHost: private.test\nOrigin: https://a.test\nAccess-Control-Request-Method: POST\n\n"
	for on, want := range map[*gatewaytest.Fixture][2]int{f: {404, 404}, internal: {405, 204}} {
		if got := [2]int{on.Raw("GET /post HTTP/1.1\nHost: private.test\n\n").StatusCode, on.Raw(preflight).StatusCode}; got != want {
			t.Errorf("another method and a preflight: got %v, want %v", got, want)
		}
	}
	if found, hosts := f.Gateway.Table().Lint(), f.ACMEHosts(); len(found)+len(hosts) > 0 {
		t.Errorf("lint finds %v, and ACME would order %v", found, hosts)
	}
	if e, err := f.Gateway.Table().Explain(gateway.Question{URL: "/same"}); err != nil || len(e.Candidates) != 1 {
		t.Errorf("the candidates on http: %+v, %v", e.Candidates, err)
	}
	on(f, "removed").WantAnswer(503, "GET", "/same")
}

func TestInvalidRoutesKeepTheirListeners(t *testing.T) {
	f := gatewaytest.Start(t, `{listeners: {internal: "http://127.0.0.1:0"}, routes: {all: {path: "/{**rest}", listeners: [http, internal], respond: {status: 202}}}}`)
	internal := on(f, "internal")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	f.Put("gateway/routes/r", `{"path":"/r","listeners":["internal"],"cluster":"missing"}`)
	f.WantAnswer(202, "GET", "/r")
	internal.WantAnswer(503, "GET", "/r")

	f.Put("gateway/routes/r", `{"path":"/r","listeners":["internal"],"respond":{}}`)
	f.Put("gateway/routes/r", `{"path":"/r","listeners":"?","respond":{}}`)
	f.WantAnswer(503, "GET", "/r")
	internal.WantAnswer(503, "GET", "/r")

	f.Put("gateway/listeners/internal", `{"clientCertificates":{"ca":"secret:missing"}}`)
	internal.WantAnswer(503, "GET", "/other")
	f.WantAnswer(202, "GET", "/other")
}

func TestSettingsOfListeners(t *testing.T) {
	f := gatewaytest.Start(t, `
config: {https: {redirect: on}, headers: {trustedProxies: [loopback], proxyProtocol: [loopback]}, access: {ipDenyList: [192.0.2.1]}}
listeners:
  same: http://127.0.0.1:0
  own: {address: "http://127.0.0.1:0", trustedProxies: [], proxyProtocol: [], edge: {permitLimit: 2, window: 24h}}
  old: {address: "http://127.0.0.1:0", redirect: on}
routes: {r: {path: /r, listeners: [http, same, own], respond: {}}}
`)
	on(f, "old").WantAnswer(308, "GET", "/r")
	own, proxied := on(f, "own"), []string{"X-Forwarded-Proto: https", "X-Forwarded-For: 192.0.2.1"}
	const withHeader = "PROXY TCP4 192.0.2.9 127.0.0.1 1 2\nGET /r HTTP/1.1\nHost: h\n\n"
	own.WantAnswer(200, "GET", "/r")
	own.WantAnswer(200, "GET", "/r", proxied...)
	f.Put("gateway/config/timeouts", `{"timeout":"9s"}`) // a new table continues the counts
	own.WantAnswer(429, "GET", "/r")
	if a := own.Raw(withHeader); a.StatusCode != 400 {
		t.Errorf("a PROXY header that the listener doesn't allow: got %d", a.StatusCode)
	}
	same := on(f, "same")
	for _, other := range []*gatewaytest.Fixture{f, same} {
		other.WantAnswer(403, "GET", "/r", proxied...)
	}
	f.WantAnswer(308, "GET", "/r")
	if a := same.Raw(withHeader); a.StatusCode != 200 { // the redirect would lead to another listener
		t.Errorf("a PROXY header that all listeners allow: got %d", a.StatusCode)
	}
}

func TestLoginsAndMetadataStayOnTheirListeners(t *testing.T) {
	f := gatewaytest.Start(t, `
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
			e, err := f.Gateway.Table().Explain(gateway.Question{URL: "http://h" + path, Listener: listener})
			if err != nil || (e.AnsweredBy != "") != (listener == "internal") {
				t.Errorf("%s on %s: answered by %q, %v", path, listener, e.AnsweredBy, err)
			}
		}
		if a := f.Get(path); a.StatusCode != 404 || strings.Contains(a.Header.Get("Set-Cookie"), "=") {
			t.Errorf("%s on http: got %d", path, a.StatusCode)
		}
	}
}

func TestTenantHeaderNeedsAProxyOfTheListener(t *testing.T) {
	f := gatewaytest.Start(t, `
config: {headers: {trustedProxies: [loopback]}, tenancy: {trustHeader: true, required: true}}
listeners: {direct: {address: "http://127.0.0.1:0", trustedProxies: []}}
tenants: {acme: {}}
routes: {r: {path: /r, listeners: [http, direct], respond: {}}}
`)
	f.WantAnswer(200, "GET", "/r", "X-Tenant-Id: acme")
	if a := on(f, "direct").Get("/r", "X-Tenant-Id: acme"); a.StatusCode == 200 {
		t.Error("a client of a listener without proxies has named its tenant")
	}
}

func TestAnnouncementsDontPublishInternalRoutes(t *testing.T) {
	f := gatewaytest.Start(t, `
listeners: {internal: "http://127.0.0.1:0"}
routes:
  admin: {path: "/admin/{**rest}", listeners: [internal], respond: {status: 201}}
  status: {path: /admin/status, respond: {status: 202}}
  dashboard: {path: "/{**rest}", listeners: [internal], respond: {status: 203}}
`)
	a, internal, service := gatewaytest.AnnounceTo(t, f), on(f, "internal"), gatewaytest.Backend(t, "service")
	a.Announce("dashboard/1", "/dashboard", service)
	a.Announce("below/1", "/admin/users", service)
	a.Announce("shop/1", "/shop", service)
	for path, want := range map[string][2]int{"/dashboard": {404, 203}, "/admin/users": {404, 201}, "/admin/status": {202, 201}, "/shop": {200, 203}} {
		f.WantAnswer(want[0], "GET", path)
		internal.WantAnswer(want[1], "GET", path)
	}
}

func TestKeysThatLiftRestrictionsOfListenersAreReported(t *testing.T) {
	f := gatewaytest.Start(t, `listeners: {partners: {address: "https://127.0.0.1:0", minVersion: "1.3"}}`)
	const key, value, want = "gateway/listeners/partners", `{"trustedProxies":[]}`, `minVersion "1.3": is no longer enforced`
	testutil.Contains(t, f.Gateway.Table().Unenforced(key, nil, []byte(value)).Error(), want)
	f.Put(key, value)
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), want+", because the key replaces")

	if found := f.Gateway.Table().Unenforced("gateway/routes/r", []byte(`{"path":"/","listeners":["partners"],"respond":{}}`), nil); found != nil {
		t.Errorf("deleting a private route has the notices %v", found)
	}
}

func TestManagedRoutesReserveNothing(t *testing.T) {
	f := gatewaytest.Start(t, `listeners: {internal: "http://127.0.0.1:0"}`)
	f.Put("gateway/routes/generated", `{"path":"/shop","managedBy":"HTTPRoute a/b","listeners":["internal"],"respond":{}}`)
	gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/shop", gatewaytest.Backend(t, "service"))
	f.WantAnswer(200, "GET", "/shop")
}
