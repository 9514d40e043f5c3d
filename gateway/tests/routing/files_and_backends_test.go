package routing_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// filesForBackends returns a gateway that may serve a directory with some files, whose contents are their names.
func filesForBackends(t *testing.T) (f *gatewaytest.Fixture, dir string) {
	dir = t.TempDir()
	for _, name := range []string{"index.html", "a b.txt", ".env", "docs/index.html", "shop/app.js", "../outside.txt"} {
		file := filepath.Join(dir, name)
		gatewaytest.MustSucceed(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(name), 0o600)))
	}
	gatewaytest.MustSucceed(t, os.Symlink("../outside.txt", filepath.Join(dir, "link.txt")))
	return gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{FileRoots: []string{dir}}), dir
}

func TestStaticFirst(t *testing.T) {
	f, dir := filesForBackends(t)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "backend") })
	f.Routes(map[string]string{
		"r":     gatewaytest.Forwarding(`"path":"/{**rest}","staticFirst":{"directory":"`+dir+`","headers":{"X-File":"1"}}`, to),
		"index": gatewaytest.Forwarding(`"pathRegex":"/i/.*","order":-1,"pathPolicy":{"keep":["emptySegment"]},"staticFirst":{"directory":"`+dir+`","removePrefix":"/i","index":"index.html"}`, to),
	})
	for request, want := range map[string]string{
		"GET /a%20b.txt": "a b.txt1", "POST /a%20b.txt": "backend", "GET /none": "backend", "GET /": "backend", "GET /docs/": "backend",
		"GET /.env": "backend", "GET /link.txt": "backend", "GET /i/docs/": "docs/index.html", "GET /i/shop/": "backend", "GET //i//shop//app.js": "shop/app.js",
	} {
		if a := f.Send(request); a.Body+a.Header.Get("X-File") != want {
			t.Errorf("%s: got %q and %v, want %s", request, a.Body, a.Header, want)
		}
	}
	for _, field := range []string{`"staticFirst":"/etc"`, `"sendFile":{"directories":{"/a":"/etc"}}`} {
		testutil.ErrorContains(t, f.Check(kv.Put("gateway/routes/x", []byte(gatewaytest.Forwarding(`"path":"/x",`+field, to)))), "--static-root")
	}
}

func TestSendFile(t *testing.T) {
	f, dir := filesForBackends(t)
	backend := gatewaytest.NewRecorder(t, func(_ int, w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), http.Header{
			"X-Accel-Redirect": {r.Header.Get("X-File")}, "Content-Disposition": {"attachment"}, "Content-Type": {"a/b"}, "Etag": {`"backend"`}, "Cache-Control": {"max-age=60"},
		})
		io.WriteString(w, "backend")
	})
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","cache":{},"sendFile":{"directories":{"/in":"`+dir+`","/in/deep":"`+dir+`/shop"}}`, backend.URL))
	cases := map[string]string{
		"GET /r\nX-File: /in/a%20b.txt?x": "200 a b.txt", "GET /r\nX-File: /in/a b.txt": "200 a b.txt", "POST /r\nX-File: /in/deep/app.js\nRange: bytes=0-3": "200 shop/app.js",
		"GET /r\nX-File: /in/deep/app.js\nRange: bytes=0-3": "206 shop", "GET /r\nX-File: /in/index.html\nIf-None-Match: \"backend\"": "200 index.html",
		"GET /r\nX-File: /in/.env": "404", "GET /r\nX-File: /in/../outside.txt": "404", "GET /r\nX-File: /in/docs/../index.html": "404", "GET /r\nX-File: /in/link.txt": "404",
		"GET /r\nX-File: /in/docs/": "404", "GET /r\nX-File: /inindex.html": "404", "GET /r\nX-File: @named": "404",
	}
	for request, want := range cases {
		a := f.Send(request)
		if !strings.HasPrefix(fmt.Sprint(a.StatusCode, " ", a.Body), want) || a.Header["X-Accel-Redirect"] != nil {
			t.Errorf("%q: got %d %q with %v, want %s", request, a.StatusCode, a.Body, a.Header, want)
		}
		kept := a.Header.Get("Content-Disposition") + a.Header.Get("Content-Type") + strings.Join(a.Header["Cache-Control"], "|")
		if a.StatusCode < 300 && (kept != "attachmenta/bmax-age=60" || a.Header.Get("Etag") == `"backend"`) {
			t.Errorf("%q: got %v", request, a.Header)
		}
	}
}

func TestSendFileHidesItsHeaderInHintsAndTrailers(t *testing.T) {
	f, dir := filesForBackends(t)
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","sendFile":{"directories":{"/in":"`+dir+`"}}`,
		gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Accel-Redirect", "/in/hinted")
			w.WriteHeader(http.StatusEarlyHints)
			w.Header().Del("X-Accel-Redirect")
			w.Header().Set("Trailer", "X-Accel-Redirect, X-Sum")
			io.WriteString(w, "body")
			w.Header().Set("X-Accel-Redirect", "/in/late")
			w.Header().Set("X-Sum", "kept")
		})))
	conn, err := net.Dial("tcp", f.Address)
	gatewaytest.MustSucceed(t, err)
	defer conn.Close()
	io.WriteString(conn, "GET /r HTTP/1.1\r\nHost: a\r\nTE: trailers\r\nConnection: close\r\n\r\n")
	got, _ := io.ReadAll(conn)
	if testutil.Contains(t, string(got), " 103 ", "kept"); strings.Contains(string(got), "Accel") {
		t.Errorf("got %s", got)
	}
}

func TestFilesSurviveAnnouncedEndpoints(t *testing.T) {
	f, dir := filesForBackends(t)
	f.Put("gateway/routes/app", `{"path":"/{**file}","static":{"directory":"`+dir+`","fallback":"index.html"}}`)
	f.Put("gateway/config/announce", `{"linger":"50m"}`)
	a := gatewaytest.AnnounceTo(t, f)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "service") })
	a.AnnounceShop("1", to, "endpointsDigest", a.Listed(`[{"method":"GET","path":"/{id}/items"},{"method":"POST","path":"/new"}]`))
	const page = "\nAccept: text/html"
	check := func(cases map[string]string) {
		t.Helper()
		for request, want := range cases {
			got, explained := f.Send(request), f.ExplainRequest(request)
			if !strings.Contains(got.Body, want) || explained.Status != 0 && explained.Status != got.StatusCode {
				t.Errorf("%q: got %d %s, want %s; explain says %d", request, got.StatusCode, got.Body, want, explained.Status)
			}
		}
	}
	check(map[string]string{
		"GET /shop/app.js": "shop/app.js", "GET /shop/7/edit" + page: "index.html", "GET /shop/new" + page: "index.html", "GET /shop/7/items" + page: "service",
		"GET /shop/none.js": "no_endpoint", "GET /shop/7/edit": "no_endpoint", "POST /shop/app.js": "no_endpoint",
	})

	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/1")))
	whileGone := map[string]string{
		"GET /shop/app.js": "shop/app.js", "GET /shop/7/edit" + page: "index.html",
		"GET /shop/7/items" + page: "503", "GET /shop/none.js": "503", "POST /shop/app.js": "503",
	}
	check(whileGone)
	f.Put("gateway/config/announce", `{"linger":"1h"}`) // all routes are built again
	check(whileGone)
	f.Put("gateway/config/announce", `{"linger":"1ms"}`)
	a.AnnounceShop("1", to, "endpointsDigest", a.Listed(`[{"method":"GET","path":"/{id}/items"}]`))
	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/1")))
	testutil.Eventually(t, "the route expires", func() bool { return f.Explain("/shop/7/items").Route == "" })
	check(whileGone)
	f.Put("gateway/config/announce", `{"linger":"1h"}`)
	a.AnnounceShop("1", to)
	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/1")))
	check(map[string]string{"GET /shop/app.js": "503"}) // without a list, the service had all its paths

	a.AnnounceShop("1", to, "endpointsDigest", a.Listed(`[{"method":"GET","path":"/{id}/items"}]`))
	f.Put("gateway/config/tenancy", `{"header":"X-Tenant"}`)
	f.Put("gateway/routes/app", `{"path":"/{**file}","requireTenant":true,"static":{"directory":"`+dir+`"}}`)
	check(map[string]string{"GET /shop/app.js": "tenant"})
	f.Put("gateway/routes/app", gatewaytest.Forwarding(`"path":"/{**file}","staticFirst":{"directory":"`+dir+`"}`, to))
	check(map[string]string{"GET /shop/app.js": "no_endpoint"})
}
