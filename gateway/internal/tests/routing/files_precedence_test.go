package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway/internal/gatewaytest"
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
