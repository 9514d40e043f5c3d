package routing_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestExactPath(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  a-any: {path: /both, respond: {status: 201}}
  both: {path: /both, exactPath: true, respond: {status: 202}}
  root: {path: /, exactPath: true, respond: {status: 203}}
  post: {path: /post, exactPath: true, methods: [POST], respond: {}}
  regex: {pathRegex: "/r[0-9]|/s/", exactPath: true, respond: {status: 206}}
`)
	f.Put("gateway/routes/slash", `{"path":"/slash/{id}/","exactPath":true,"respond":{"status":207}}`)
	for path, want := range map[string]int{
		"/both": 202, "/both/": 201, "/": 203, "/post": 405, "/post/": 404, "/r1": 206, "/r1/": 404, "/s/": 206, "/s": 404,
		"/slash/1/": 207, "/slash/1": 404,
	} {
		f.WantAnswer(want, "GET", path)
	}
	if found := f.Gateway.Table().Lint(); len(found) > 0 {
		t.Errorf("lint finds %v", found)
	}
	err := f.Check(kv.Put("gateway/routes/all", []byte(`{"path":"/{**rest}","exactPath":true,"respond":{}}`)))
	testutil.ErrorContains(t, err, "exactPath", "catch-all")
}

func TestRedirectAppendsPath(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  port: {path: "/port/{**rest}", redirect: {to: "https://example.com:8443", appendPath: true}}
  prefix: {path: "/old/{**rest}", pathRemovePrefix: /old, redirect: {to: /new, appendPath: true}}
  root: {path: "/gone/{**rest}", pathRemovePrefix: /gone, redirect: {to: /, appendPath: true}}
`)
	for target, want := range map[string]string{
		"/port": "https://example.com:8443/port", "/port/a/?q=1": "https://example.com:8443/port/a/?q=1",
		"/old": "/new", "/old/": "/new/", "/old/a%20b": "/new/a%20b", "/gone": "/", "/gone//example.com": "/example.com",
	} {
		if got := f.Get(target).Header.Get("Location"); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}
