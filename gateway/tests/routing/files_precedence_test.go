package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// A web application can share the gateway with services that announce their paths. The application's fallback
// never gets requests for the paths of a service. But explicit routes can serve single files, directories and
// page views below these paths.
func TestFilesBesideAnnouncedServices(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": "app", "logo.png": "logo", "orders/a.txt": "on disk", "assets/a.js": "script"})
	f := gatewaytest.Start(t, strings.ReplaceAll(`
routes:
  app: {path: '/{**file}', static: {directory: DIR, fallback: index.html}}
  logo: {path: /booking/logo.png, static: {file: DIR/logo.png}}
  scripts: {path: '/assets/{**file}', order: -1, static: DIR/assets}
  pages:
    path: /booking/{**page}
    methods: [GET]
    headers: [{name: Accept, regex: '.*text/html.*'}]
    order: -1
    static: {file: DIR/index.html}`, "DIR", dir))
	service := gatewaytest.Backend(t, "service")
	a := gatewaytest.AnnounceTo(t, f)
	for _, path := range []string{"booking", "orders", "assets"} {
		a.Announce(path+"/1", "/"+path+"/{**rest}", service)
	}
	for _, row := range [][3]string{
		{"/booking/1", "Accept: */*", "service"},
		{"/booking/1", browserAccepts, "app"},
		{"/booking/logo.png", "Accept: */*", "logo"},
		{"/orders/1", browserAccepts, "service"},
		{"/orders/a.txt", "Accept: */*", "service"},
		{"/assets/a.js", "Accept: */*", "script"},
		{"/other/1", browserAccepts, "app"},
	} {
		got := f.Get(row[0], row[1])
		if strings.Contains(got.Body, `"Backend":"service"`) {
			got.Body = "service"
		}
		if got.StatusCode != 200 || got.Body != row[2] {
			t.Errorf("%s with %s: got %d %q, want %q", row[0], row[1], got.StatusCode, got.Body, row[2])
		}
	}
}

func TestPageViewsFirst(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": "app"})
	f := gatewaytest.Start(t, `routes: {app: {path: '/{**file}', static: {directory: `+dir+`, fallback: index.html, pageViewsFirst: true}}}`)
	service := gatewaytest.Backend(t, "service")
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("1", service, "endpointsDigest", a.Listed(`[{"path":"/{**any}"}]`))
	a.Announce("orders/1", "/orders/{**rest}", gatewaytest.Backend(t, "orders"))
	a.Announce("api/1", "/api/{**rest}", gatewaytest.Backend(t, "api"))
	f.Put("gateway/routes/own", gatewaytest.Route("/own", service))
	a.Announce("cached/1", "/cached/{**rest}", gatewaytest.Backend(t, "cached"))
	f.Put("gateway/routes/cached", `{"path":"/cached/{**rest}","cluster":"cached","cache":{"lifetime":"1h"}}`)
	for _, tt := range []struct {
		method, path, accept string
		page, varies         bool
	}{
		{"GET", "/shop/1", "Accept: */*", false, true},
		{"GET", "/shop/1", browserAccepts, true, true},
		{"GET", "/orders/1", browserAccepts, true, true},
		{"GET", "/orders/a.js", browserAccepts, false, true},
		{"POST", "/shop/1", browserAccepts, false, false},
		{"GET", "/api/1", browserAccepts, false, false},
		{"GET", "/own", browserAccepts, false, false},
		{"GET", "/cached/1", "Accept: */*", false, true},
		{"GET", "/cached/1", browserAccepts, true, true},
		{"GET", "/cached/1", "Accept: */*", false, true},
	} {
		got := f.Ask(tt.method, tt.path, tt.accept)
		vary := strings.ReplaceAll(strings.Join(got.Header["Vary"], ","), "Accept-Encoding", "")
		if got.StatusCode != 200 || (got.Body == "app") != tt.page || strings.Contains(vary, "Accept") != tt.varies {
			t.Errorf("%+v: got %d %q with Vary %q", tt, got.StatusCode, got.Body, vary)
		}
	}
}
