package ingress

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// The rows are the defaults in the documentation of ingress-nginx's ConfigMap and annotations that clients or pods can
// notice. With the class's setting, a route has each, or the manual has the difference.
func TestDefaultsOfIngressNginx(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		setting string
		field   string // a part of the route
		preview string // a part of the difference without the class's setting; "" if the route always has the field
		manual  string
	}{
		{setting: "hsts", field: `"Strict-Transport-Security":"max-age=31536000; includeSubDomains"`, preview: "HSTS"},
		{setting: "proxy-read-timeout", field: `"timeout":"1m`, preview: "60s"},
		{setting: "proxy_pass without a URI", field: `"keep":["emptySegment"]`, preview: "slashes"},
		{setting: "add_header", field: `"onlySuccess":["A"]`, preview: "errors"},
		{setting: "ssl-redirect", field: `"httpsOnly":true`},
		{setting: "healthz only on its own port", field: `"serveProbePaths":true`},
		{setting: "X-Scheme", field: `"X-Scheme":"{scheme}"`},
		{setting: "Proxy", field: `"remove":["Proxy"]`},
		{setting: "proxy-body-size", manual: "never limited to 1 MB"},
		{setting: "generate-request-id", manual: "`X-Request-ID` and `X-Original-*` pass unchanged"},
		{setting: "limit-req-status-code", manual: "Clients above a rate receive 429"},
		{setting: "proxy-ssl-verify", manual: "A backend's certificate is verified"},
		{setting: "proxy-send-timeout", manual: "a pause may last"},
		{setting: "proxy-next-upstream", manual: "repeated at another pod only"},
	} {
		testutil.Contains(t, string(manual), row.manual)
		for _, selected := range []bool{false, true} {
			if row.field == "" {
				continue
			}
			route, differences := translateWithDefaults(t, selected, "configuration-snippet=add_header A 1; add_header B 2 always;")
			if want := selected || row.preview == ""; strings.Contains(route, row.field) != want {
				t.Errorf("%s, selected %t: got %s", row.setting, selected, route)
			}
			if row.preview != "" && strings.Contains(differences, row.preview) == selected {
				t.Errorf("%s, selected %t: got the differences %s", row.setting, selected, differences)
			}
		}
	}
}

func translateWithDefaults(t *testing.T, selected bool, annotations string) (route, differences string) {
	f := newFixture(t)
	if selected {
		f.Objects[Classes][kuberoutes.Name{Name: "ours"}].Meta().Annotations[Defaults] = ingressNginx
	}
	f.putPair("a/pair")
	f.ingress("a/i", annotations, "h.w Prefix / one", "tls h.w pair")
	r := f.translate()
	if r.Relaxations != nil {
		t.Errorf("the defaults permit something: %q", r.Relaxations)
	}
	for _, e := range r.Differences {
		differences += fmt.Sprintln(e.Message)
	}
	return string(spec.Encode(r.route("h.w/"))), differences
}

func TestAnnotationsPrecedeTheDefaults(t *testing.T) {
	route, _ := translateWithDefaults(t, true, "proxy-read-timeout=5\nrewrite-target=/x\nconfiguration-snippet=more_set_headers 'Strict-Transport-Security: max-age=1';")
	testutil.Contains(t, route, `"timeout":"5s"`, `"Strict-Transport-Security":"max-age=1"`)
	added, _ := translateWithDefaults(t, true, "configuration-snippet=add_header Strict-Transport-Security max-age=1;")
	if strings.Contains(added, "31536000") {
		t.Errorf("browsers would use the default, which comes first: %s", added)
	}
	if strings.Contains(route, "emptySegment") {
		t.Errorf("nginx merges the slashes of a path that it rewrites, but got %s", route)
	}
}

func TestWhatNginxAcceptsIsServed(t *testing.T) {
	for annotations, want := range map[string]string{
		"whitelist-source-range=192.0.2.5/29,192.0.2.0/29":                             `"ipAllowList":["192.0.2.0/29"]`,
		"configuration-snippet=proxy_http_version 1.1; proxy_buffering off; deny all;": `"status":403`,
		"server-snippet=large_client_header_buffers 4 32k; gzip on;":                   "gzip is not supported, and has no effect",
		"configuration-snippet=proxy_set_header X-Tenant-Id $http_x_tenant_id;":        "removes the client's X-Tenant-Id",
	} {
		f := newFixture(t)
		f.ingress("a/i", annotations, "h Prefix / one")
		if got := f.translate().text(); !strings.Contains(got, want) || strings.Contains(got, "with 503") {
			t.Errorf("%s: got %s, want %s", annotations, got, want)
		}
	}
}
