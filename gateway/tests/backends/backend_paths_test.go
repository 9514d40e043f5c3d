package backends_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// With pathRemovePrefix, the redirects and cookies of a backend that doesn't know the prefix work for its
// clients.
func TestRestorePaths(t *testing.T) {
	var location, cookie string
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", location)
		w.Header().Set("Content-Location", location)
		if cookie != "" {
			w.Header().Set("Set-Cookie", cookie)
		}
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/app", `{"destinations":{"a":"`+address+`"},"affinity":{"cookie":"sticky"}}`)
	const restores = `"transforms":{"restorePaths":true}`
	f.Routes(map[string]string{
		"shop":   `{"path":"/shop/{**rest}","pathRemovePrefix":"/shop","cluster":"app",` + restores + `}`,
		"moved":  `{"path":"/moved/{**rest}","pathRemovePrefix":"/moved","pathPrefix":"/js","cluster":"app",` + restores + `}`,
		"tenant": `{"path":"/t/{tenant}/{**rest}","pathRemovePrefix":"/t/{tenant}","cluster":"app",` + restores + `}`,
		"deep":   `{"path":"/deep/{**rest}","pathRemovePrefix":"/deep","pathPrefix":"/app/v1","cluster":"app",` + restores + `}`,
		"hosted": `{"path":"/hosted/{**rest}","pathRemovePrefix":"/hosted","cluster":"app","transforms":{"restorePaths":true,"request":{"set":{"Host":"inner.test"}}}}`,
		"as-is":  `{"path":"/as-is/{**rest}","pathRemovePrefix":"/as-is","cluster":"app"}`,
	})
	for _, tt := range []struct{ path, from, to string }{
		{"/shop/x", address + "/js/?a=1#b", "/shop/js/?a=1#b"},
		{"/shop/x", "/js/", "/shop/js/"},
		{"/shop/x", "http://gateway.test/js/", "/shop/js/"}, // the Host that the backend saw
		{"/shop/x", "http://gateway.test:80", "/shop/"},
		{"/shop/x", "http://gateway.test" + address[strings.LastIndexByte(address, ':'):] + "/js/", "/shop/js/"}, // as nginx does
		{"/shop/x", "http://gateway.test:1/js/", "http://gateway.test:1/js/"},
		{"/shop/x", "/", "/shop/"},
		{"/shop/x", "next", "next"},
		{"/shop/x", "//cdn.example/a", "//cdn.example/a"},
		{"/shop/x", "https://login.example/js/", "https://login.example/js/"},
		{"/shop/x", "/go?to=http://x.example/", "/shop/go?to=http://x.example/"},
		{"/shop/x", "//gateway.test/js/", "/shop/js/"},
		{"/shop/x", "?next=//gateway.test/", "?next=//gateway.test/"},
		{"/shop", "login.php?a=/b", "/shop/login.php?a=/b"}, // relative to / for the client
		{"/shop/", "login.php", "login.php"},
		{"/shop", "?page=2", "?page=2"},
		{"/shop", "mailto:a@b.example", "mailto:a@b.example"},
		{"/hosted/x", "http://inner.test/js/", "/hosted/js/"},
		{"/hosted/x", "http://gateway.test/js/", "/hosted/js/"}, // the host in X-Forwarded-Host
		{"/moved/x", "/js/a", "/moved/a"},
		{"/moved/x", "/js", "/moved"},
		{"/moved/x", "/jsx/a", "/jsx/a"}, // clients can't reach that path through this route
		{"/t/a%2Fb/x", "/y", "/t/a%2Fb/y"},
		{"/t/./blue/x", "/y", "/t/blue/y"},
		{"/as-is/x", "/y", "/y"},
	} {
		location = tt.from
		got := f.Get(tt.path).Header
		if got.Get("Location") != tt.to || got.Get("Content-Location") != tt.to {
			t.Errorf("%s: %s became %s and %s; want %s", tt.path, tt.from, got.Get("Location"), got.Get("Content-Location"), tt.to)
		}
	}
	location = "/"
	for _, tt := range []struct{ path, from, to string }{
		{"/shop/x", "id=1; Path=/; HttpOnly", "id=1; Path=/shop; HttpOnly"},
		{"/shop/x", "id=1; path=/js/", "id=1; Path=/shop/js"},
		{"/shop/x", "id=1", "id=1"},
		{"/shop/x", `id="a"; Version=1; Path="/js"; Secure`, `id="a"; Version=1; Path=/shop/js; Secure`},
		{"/shop/x", "__Host-id=1; Path=/; Secure", "__Host-id=1; Path=/; Secure"}, // browsers accept it only with Path=/
		{"/moved/x", "id=1; Path=/js", "id=1; Path=/moved"},
		{"/deep/x", "id=1; Path=/app", "id=1; Path=/deep"},
		{"/deep/x", "id=1; Path=/app/v1/a", "id=1; Path=/deep/a"},
		{"/deep/x", "id=1; Path=/ap", "id=1; Path=/ap"},
		{"/moved/x", "id=1; Path=/", "id=1; Path=/"},
	} {
		cookie = tt.from
		cookies := f.Get(tt.path).Header.Values("Set-Cookie")
		own := slices.ContainsFunc(cookies, func(c string) bool { return strings.HasPrefix(c, "sticky=") && strings.Contains(c, "; Path=/;") })
		if !slices.Contains(cookies, tt.to) || !own {
			t.Errorf("%s: %s became %q; want %s, and the gateway's cookie for all paths", tt.path, tt.from, cookies, tt.to)
		}
	}
}

// A route can keep empty path segments, which are merged otherwise.
func TestKeepEmptySegments(t *testing.T) {
	to := gatewaytest.Backend(t, "b")
	f := gatewaytest.Start(t, "")
	const keeps = `"pathPolicy":{"keep":["emptySegment"]}`
	f.Routes(map[string]string{
		"kept":    gatewaytest.Forwarding(`"path":"/kept/{**r}",`+keeps, to),
		"removed": gatewaytest.Forwarding(`"path":"/removed/x/{**r}","pathRemovePrefix":"/removed/x",`+keeps, to),
		"merged":  gatewaytest.Forwarding(`"path":"/merged/{**r}"`, to),
	})
	for asked, want := range map[string]string{
		"/kept/a//b?c=//d":   "/kept/a//b?c=//d",
		"//kept///a/":        "//kept///a/",
		"/kept/a//../b":      "/kept/b", // ambiguous with a dot segment, so empty segments are merged
		"/removed/x/a//b":    "/a//b",
		"/removed//x/a//b":   "/a/b",
		"/removed/x//a":      "//a",
		"/merged/a//b?c=//d": "/merged/a/b?c=//d",
	} {
		if got := f.Get(asked).Seen(t); got.Target != want {
			t.Errorf("%s: the backend got %s; want %s", asked, got.Target, want)
		}
	}
}

// One route redirects clients to https, whatever the host.
func TestRedirectToTheSameHost(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/https", `{"path":"/{**rest}","redirect":{"to":"https://{host}/{rest}"}}`)
	f.Put("gateway/routes/port", `{"path":"/port","redirect":{"to":"HTTPS://{host}:8443"}}`)
	for host, want := range map[string]string{
		"shop.example": "https://shop.example/a?b=1", "Shop.example:8080": "https://shop.example/a?b=1", "[2001:DB8::1]:80": "https://[2001:db8::1]/a?b=1",
	} {
		if got := f.Get("/a?b=1", "Host: "+host).Header.Get("Location"); got != want {
			t.Errorf("%s: %s; want %s", host, got, want)
		}
	}
	if got := f.Get("/port", "Host: x.example:8080").Header.Get("Location"); got != "https://x.example:8443" {
		t.Errorf("with a port: %s", got)
	}
	f.Raw("GET /a HTTP/1.0\n\n").WantProblem(t, 400, "bad_host")
}

// X-Forwarded-For and X-Forwarded-Proto are understood in the forms that common proxies send.
func TestForwardedByProxies(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback","10.0.0.0/8"]}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	for _, tt := range []struct{ list, proto, client, scheme string }{
		{"203.0.113.7:51234", "https", "203.0.113.7", "https"},
		{"[2001:db8::1]:443", "https, https", "2001:db8::1", "https"},
		{"[2001:db8::1]", "", "2001:db8::1", "http"},
		{"6.6.6.6, 203.0.113.7:51234, 10.1.2.3:80", "https,http", "203.0.113.7", "https"},
		{"203.0.113.7", "https, http", "203.0.113.7", "http"}, // the client may have sent the first element
		{"203.0.113.7:99999", "HTTPS", "127.0.0.1", "https"},
		{"203.0.113.7", "wss", "203.0.113.7", "https"}, // Traefik, for a WebSocket
		{"203.0.113.7", "ws", "203.0.113.7", "http"},
		{"203.0.113.7", "http\nX-Forwarded-Proto: https", "203.0.113.7", "https"}, // HAProxy adds a field line
	} {
		got := f.Get("/r", "X-Forwarded-For: "+tt.list, "X-Forwarded-Proto: "+tt.proto).Seen(t).Header
		if got.Get("X-Real-Ip") != tt.client || got.Get("X-Forwarded-Proto") != tt.scheme {
			t.Errorf("%q %q: %s by %s; want %s by %s", tt.list, tt.proto, got.Get("X-Real-Ip"), got.Get("X-Forwarded-Proto"), tt.client, tt.scheme)
		}
	}
}

// Without Via, backends may compress their responses, and loops are still detected.
func TestWithoutVia(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/headers", `{"via":false}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	f.Put("gateway/routes/loop", gatewaytest.Route("/loop", "http://"+f.Address))
	if got := f.Get("/r", "Via: 1.1 cdn").Seen(t).Header; !slices.Equal(got["Via"], []string{"1.1 cdn"}) {
		t.Errorf("the backend got Via %q", got["Via"])
	}
	f.Get("/loop").WantProblem(t, 508, "loop_detected")
}

// A route can keep dot segments, unless they could take a request to another route or tenant.
func TestKeepDotSegments(t *testing.T) {
	to := gatewaytest.Backend(t, "b")
	f := gatewaytest.Start(t, "")
	const both = `"pathPolicy":{"keep":["dotSegment","emptySegment"]}`
	f.Put("gateway/config/tenancy", `{"resolvers":["path"],"keepPath":true}`)
	f.Put("gateway/tenants/a", `{}`)
	f.Routes(map[string]string{
		"all":   gatewaytest.Forwarding(`"path":"/{**r}",`+both, to),
		"dots":  gatewaytest.Forwarding(`"path":"/dots/{**r}","pathPolicy":{"keep":["dotSegment"]}`, to),
		"admin": gatewaytest.Forwarding(`"path":"/admin/{**r}"`, to),
	})
	for asked, want := range map[string]string{
		"/b/a/../c?d=/../e": "/b/a/../c?d=/../e",
		"/b/./%2e%2E//%61":  "/b/./%2e%2E//%61",
		"/dots//a/../%61/.": "/dots/a/../%61/.",
		"/b/../admin/x":     "/admin/x",
		"/t/a/b/../c":       "/t/a/b/../c",
	} {
		if got := f.Get(asked).Seen(t); got.Target != want {
			t.Errorf("%s: the backend got %s; want %s", asked, got.Target, want)
		}
	}
	for _, path := range []string{
		"/admin/../b", "/%61dmin/%2e%2e/b", "//admin/../b", "/dots/../b", "/b/../dots/a", "/../b",
		"/b/../admin//../c", "/b/../admin%2Fx/../c", "/admin;x/../b", "/b/;x/../admin/c",
		"/t/other/../a/b", "/t/a/../../b",
	} {
		t.Run(path, func(t *testing.T) { f.Get(path).WantProblem(t, 400, "bad_path") })
	}
	for _, change := range []string{`"pathRemovePrefix":"/a"`, `"pathPrefix":"/b"`, `"rewrite":{"regex":"a"}`} {
		err := f.Check(kv.Put("gateway/routes/r", []byte(gatewaytest.Forwarding(`"path":"/a/{**r}",`+both+","+change, to))))
		if err == nil || !strings.Contains(err.Error(), "can't be combined") {
			t.Errorf("with %s: %v", change, err)
		}
	}
}

func TestForwardPrefix(t *testing.T) {
	to := gatewaytest.Backend(t, "b")
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/tenancy", `{"resolvers":["path"]}`)
	f.Put("gateway/tenants/a", `{}`)
	const forwards = `,"transforms":{"forwardPrefix":true}`
	f.Routes(map[string]string{
		"shop":    gatewaytest.Forwarding(`"path":"/shop/{id}/{**r}","pathRemovePrefix":"/shop/{id}","pathPrefix":"/v1"`+forwards, to),
		"rewrite": gatewaytest.Forwarding(`"path":"/{**r}","rewrite":{"regex":"^/api|old$"}`+forwards, to),
	})
	want := func(path, want string) {
		t.Helper()
		if got := f.Get(path, "X-Forwarded-Prefix: /above/").Seen(t).Header.Values("X-Forwarded-Prefix"); strings.Join(got, ",") != want {
			t.Errorf("%s: got %q; want %q", path, got, want)
		}
	}
	for path, prefix := range map[string]string{
		"/shop/1/x?a=/b": "/shop/1", "/shop/1": "/shop/1", "//shop/./1/": "/shop/1", "/shop/<1>/": "/shop/%3C1%3E", "/t/a/shop/1/x": "/t/a/shop/1",
		"/api/x?a": "/api", "/api": "/api", "/apix": "/api", "/other": "", "/a/bold": "",
	} {
		want(path, prefix)
	}
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	want("/shop/1/x", "/above/shop/1")
}
