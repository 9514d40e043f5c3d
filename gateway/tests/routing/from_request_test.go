package routing_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestHeadersFromTheRequest(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r/{id}/{**rest}","pathRemovePrefix":"/r","transforms":{"request":{
		"fromRequest":{"X-All":"{client} {scheme} {host} {port} {method} {uri} {path} {query}","X-Path":"{{{param:id}} {param:rest}","Host":"in.{host}",
			"X-Moved":"{header:X-A}","X-Empty":"{header:X-Absent}","X-Key":"secret:api {header:X-A}"},
		"remove":["X-A"],"set":{"X-Text":"{id}"}},
		"response":{"fromRequest":{"X-Back":"{header:X-A} {param:id} {host}"}}}`, gatewaytest.Backend(t, "b")))
	const hostile = "secret:api {client}"
	a := f.Get("/r/a%20b/c/d?e=f", "Host: Shop.Test:81", "X-A: "+hostile, "X-Empty: forged", "X_Moved: forged")
	seen := a.Seen(t)
	for name, want := range map[string]string{
		"X-All": "127.0.0.1 http shop.test 81 GET /r/a%20b/c/d?e=f /r/a%20b/c/d e=f", "X-Path": "{a%20b} c/d", "X-Moved": hostile, "X-Key": "hunter2 " + hostile,
		"X-Text": "{id}", "X-Empty": "", "X_moved": "", "X-A": "",
	} {
		if got := strings.Join(seen.Header[name], "|"); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if back := a.Header.Get("X-Back"); seen.Host != "in.shop.test" || back != hostile+" a%20b shop.test" || a.Header.Get("Vary") != "X-A" {
		t.Errorf("got the host %s, X-Back %q and Vary %q", seen.Host, back, a.Header.Get("Vary"))
	}
	if shown := fmt.Sprintf("%+v", f.Explain("http://shop.test/r/1").Forward); strings.Contains(shown, "hunter2") || !strings.Contains(shown, "secret:api") {
		t.Errorf("explain shows %s", shown)
	}
}

func TestHeadersFromTheRequestHaveLimits(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","transforms":{"request":{"fromRequest":{"Host":"{header:X-Host}","X-B":"`+
		strings.Repeat("{header:X-A}", 16)+`"}}}`, gatewaytest.Backend(t, "b")))
	f.Get("/r", "X-Host: a/b").WantProblem(t, 400, "bad_host")
	f.Get("/r", "X-Host: a", "X-A: "+strings.Repeat("a", 5000)).WantProblem(t, 431, "head_too_large")
	f.WantAnswer(200, "GET", "/r", "X-Host: a", "X-A: a")
}

func TestHeadersFromTheRequestAreInTheCachesKey(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","cache":{"lifetime":"1h"},
		"transforms":{"request":{"fromRequest":{"X-Language":"{header:X-A}"},"remove":["X-A"]}}`, gatewaytest.Backend(t, "b")))
	for i, language := range []string{"de", "en", "de"} {
		a := f.Get("/r", "X-A: "+language)
		if got, hit := a.Seen(t).Header.Get("X-Language"), strings.Contains(a.Header.Get("Cache-Status"), "hit"); got != language || hit != (i == 2) {
			t.Errorf("request %d: got %s with %s", i, got, a.Header.Get("Cache-Status"))
		}
	}
}

func TestReplacedLocationVariesByItsHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","replaceLocation":[{"from":"/","to":"https://{header:X-Site}/"}]`,
		gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Location", "/a") })))
	if a := f.Send("GET /r\nX-Site: s.test"); a.Header.Get("Location") != "https://s.test/a" || a.Header.Get("Vary") != "X-Site" {
		t.Errorf("got %v", a.Header)
	}
}

func TestReplaceLocation(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","replaceLocation":[{"from":"http://inner/","to":"/"},{"from":"http://{host}/","to":"https://{host}/"}]`,
		gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", r.Header.Get("X-To"))
			w.Header().Set("Refresh", "5; url="+r.Header.Get("X-To"))
		})))
	for to, want := range map[string]string{
		"http://inner/a?b": "/a?b", "http://inner//evil.test": "/evil.test", `http://inner/\evil.test`: "/evil.test", "http://gateway.test/a": "https://gateway.test/a",
		"/a": "/a", "http://other/": "http://other/",
	} {
		if a := f.Get("/r", "X-To: "+to); a.Header.Get("Location") != want || a.Header.Get("Refresh") != "5; url="+want {
			t.Errorf("%s: got %v, want %s", to, a.Header, want)
		}
	}
}

func TestRedirectsWithGroups(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Routes(map[string]string{
		"r": gatewaytest.Forwarding(`"path":"/{**rest}","redirects":[{"pathRegex":"/id/(\\d+)/(?P<name>.*)","to":"/${name}?id=$1#top","status":301},
			{"pathRegex":"/out(.*)","to":"https://other.test$1?"},{"pathRegex":"/own/(.*)","to":"https://{host}:8443/$1"},
			{"urlRegex":"^https?://www\\.","to":"https://"},{"urlRegex":"same","to":"same"}]`, gatewaytest.Backend(t, "b")),
		"only":   `{"path":"/only/{**rest}","redirects":[{"pathRegex":"/only/a(.*)","to":"$1"}]}`,
		"closed": `{"path":"/closed","ipAllowList":["10.0.0.1"],"redirects":[{"pathRegex":".*","to":"/secret"}]}`,
	})
	for target, want := range map[string]string{
		"/id/7/a%20b?c=d": "301 /a%20b?id=7&c=d#top", "/%69d/7/a": "301 /a?id=7#top", "/id/x/a": "200 ", "/same": "200 ", "/own/a?b": "308 https://gateway.test:8443/a?b",
		"/out.evil.test?a": "308 https://other.test/.evil.test", "/out@evil.test": "308 https://other.test/@evil.test",
		"/only/a/evil.test": "308 /evil.test", "/only/b": "404 ", "/closed": "403 ",
	} {
		if a := f.Get(target); fmt.Sprint(a.StatusCode, " ", a.Header.Get("Location")) != want {
			t.Errorf("%s: got %d %s, want %s", target, a.StatusCode, a.Header.Get("Location"), want)
		}
	}
	if got := f.Get("/a?b", "Host: www.shop.test:81").Header.Get("Location"); got != "https://shop.test:81/a?b" {
		t.Errorf("got %s", got)
	}
}

func TestRouteServesProbePaths(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Backend(t, "b")
	f.Routes(map[string]string{
		"shop": gatewaytest.Forwarding(`"path":"/{**rest}","hosts":["shop.test"],"serveProbePaths":true`, to),
		"blog": gatewaytest.Forwarding(`"path":"/{**rest}","hosts":["blog.test"]`, to),
	})
	for host, isGateways := range map[string]bool{"shop.test": false, "blog.test": true, "10.0.0.1": true} {
		body, explained := f.Get("/health", "Host: "+host).Body, f.Explain("http://"+host+"/health").AnsweredBy
		if strings.Contains(body, "alive") != isGateways || (explained != "") != isGateways {
			t.Errorf("%s: got %s, and explain says %q", host, body, explained)
		}
	}
}

func TestFieldsForSitesAreChecked(t *testing.T) {
	const forwards = `"backends":["http://b.test"],`
	for fields, want := range map[string]string{
		forwards + `"transforms":{"request":{"fromRequest":{"A":"{id}"}}}`:                  "{id} is not one of {client}",
		forwards + `"transforms":{"request":{"fromRequest":{"A":"{param:id}"}}}`:            "is not a parameter",
		forwards + `"transforms":{"request":{"fromRequest":{"A":"{host}"},"remove":["a"]}}`: "also in set or remove",
		forwards + `"transforms":{"request":{"fromRequest":{"Via":"{host}"}}}`:              "only the gateway",
		forwards + `"mirror":{"cluster":"m","headers":{"fromRequest":{"A":"{host}"}}}`:      "not for a mirror",
		forwards + `"staticFirst":{"directory":"/srv","fallback":"index.html"}`:             "requests without a file are forwarded",
		forwards + `"sendFile":{"directories":{}}`:                                          "must have 1 to 64 entries",
		forwards + `"serveProbePaths":true`:                                                 "needs hosts",
		`"respond":{},"staticFirst":"/srv"`:                                                 "is for forwarding",
		`"redirects":[{"pathRegex":"/(a)","to":"/$2"}]`:                                     "names a group",
		`"redirects":[{"pathRegex":"/(a)","to":"https://$1.test/"}]`:                        "must be a path",
		`"redirects":[{"to":"/"}]`:                                                          "is missing",
	} {
		_, err := spec.Decode("gateway/routes/r", []byte(`{"path":"/{**rest}",`+fields+`}`), spec.FormJSON)
		testutil.ErrorContains(t, err, want)
	}
}
