package routing_test

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/internal/gatewaytest"
)

func TestOnlyTheUsedParameterMustBeClear(t *testing.T) {
	f, to := gatewaytest.Start(t, ""), gatewaytest.Backend(t, "site")
	f.Put("gateway/consumers/ann", `{"keys":["`+gatewaytest.KeyHash("1")+`"]}`)
	f.Routes(map[string]string{
		"beta":   gatewaytest.Forwarding(`"path":"/beta","query":[{"name":"p","value":"1"}]`, to),
		"keyed":  gatewaytest.Forwarding(`"path":"/keyed","credentials":{"apiKey":{"query":"p"}}`, to),
		"cached": gatewaytest.Forwarding(`"path":"/cached","cache":{"ignoreQuery":["p"]}`, to),
	})
	for _, other := range []string{"ids=1;2;3", "q=50%", "a%=%00", "pp=1;ap=2"} {
		f.WantStatus("/beta?p=1&"+other, 200)
		f.WantStatus("/beta?"+other, 404)
		for _, path := range []string{"/keyed?", "/cached?"} {
			if got := f.Get(path + other + "&p=1").Seen(t).Target; got != path+other {
				t.Errorf("got %s, want %s", got, path+other)
			}
		}
	}
	for _, query := range []string{"a=1;p=1", "p=1;a", "a;%70=1", "p=1%", "p%00x=1", "%u0070=1", strings.Repeat("a;", 1000) + "&p=1"} {
		f.Get("/beta?"+query).WantProblem(t, 400, "ambiguous_query")
		f.Get("/keyed?"+query).WantProblem(t, 400, "ambiguous_query")
	}
}

func TestChangedCookies(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Set-Cookie"] = []string{"secure=1;", "b=2; domain=inner; Path=/;HTTPONLY; SameSite=None", "__Host-c=3; Secure"}
	})
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/","transforms":{"cookies":{"secure":true,"httpOnly":false,"sameSite":"lax","domain":"a.test"}}`, to))
	want := []string{"secure=1; Domain=a.test; Secure; SameSite=Lax", "b=2; Path=/; Domain=a.test; Secure; SameSite=Lax", "__Host-c=3; Secure; SameSite=Lax"}
	if got := f.Get("/").Header["Set-Cookie"]; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestAbsoluteLinksAndPrivatePages(t *testing.T) {
	dir := t.TempDir()
	gatewaytest.MustSucceed(t, os.MkdirAll(dir+"/release/v2", 0o755))
	for _, name := range []string{"/release/v2/index.html", "/release/.env", "/outside"} {
		gatewaytest.MustSucceed(t, os.WriteFile(dir+name, nil, 0o644))
	}
	for link, target := range map[string]string{
		"/current": "/release", "/release/a": "/release/v2", "/release/b": "/current/v2", "/release/env": "/release/.env", "/release/out": "/release/../outside",
	} {
		gatewaytest.MustSucceed(t, os.Symlink(dir+target, dir+link))
	}
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{FileRoots: []string{dir}})
	f.Put("gateway/routes/r", `{"path":"/{**rest}","static":{"directory":"`+dir+`/current","cacheControl":"Private, max-age=9"}}`)
	f.WantStatus("/env", 404)
	f.WantStatus("/out", 404)
	for _, path := range []string{"/a/", "/b/index.html"} {
		if got := f.WantStatus(path, 200).Header.Get("Cache-Control"); got != "no-cache, private" {
			t.Errorf("%s: got %q", path, got)
		}
	}
}

func TestCacheBesideOtherRoutesAndChanges(t *testing.T) {
	f, to := gatewaytest.Start(t, ""), gatewaytest.Backend(t, "site")
	f.Put("gateway/consumers/ann", `{"keys":["`+gatewaytest.KeyHash("1")+`"]}`)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+to+`"}}`)
	f.Routes(map[string]string{
		"read":  `{"path":"/a","methods":["GET"],"cluster":"c","cache":{"lifetime":"1h","query":["page"]}}`,
		"write": gatewaytest.Forwarding(`"path":"/a","methods":["PUT"],"credentials":{"apiKey":{"query":"key"}}`, to),
		"other": gatewaytest.Forwarding(`"path":"/a","methods":["POST"]`, gatewaytest.Backend(t, "other")),
	})
	wantHit := func(after string, want bool) {
		t.Helper()
		if got := f.Get("/a").Header.Get("Cache-Status"); strings.Contains(got, "hit") != want {
			t.Errorf("after %s: %s", after, got)
		}
	}
	wantHit("the start", false)
	f.Ask("POST", "/a")
	f.Ask("PUT", "/a")
	wantHit("a write to another backend, and a refused one", true)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+to+`"},"resilience":{"timeout":"1m"}}`)
	wantHit("a new timeout", true)
	f.Ask("PUT", "/a?key=1")
	wantHit("a write", false)
	if got := f.Get("/a?topic=7", "Accept: text/event-stream").Seen(t).Target; got != "/a?topic=7" {
		t.Errorf("a stream has the target %s", got)
	}
}
