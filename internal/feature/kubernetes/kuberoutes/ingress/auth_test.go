package ingress

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

func TestAuthURLKeepsTheOperatorsTokenCheck(t *testing.T) {
	for mode, isKept := range map[string]bool{spec.ModeRequired: true, spec.ModeOptional: true, spec.ModeObserve: false, "": false} {
		f := newFixture(t)
		f.Settings = kuberoutes.Settings{Provider: "staff", TokenMode: mode}
		f.ingress("a/app", "auth-url=http://two.a.svc/", "h Prefix / one")
		r := f.expect("h/ a/one").route("h/")
		if r.ForwardAuth == nil || (r.Auth != nil) != isKept || (isKept && (r.Auth.Mode != mode || r.Auth.Provider != "staff")) {
			t.Errorf("default mode %q: got %s", mode, spec.Encode(r))
		}
	}
}

func TestAuthURLCannotChooseTheTenant(t *testing.T) {
	for _, test := range []struct {
		tenantHeader, header string
		closed               bool
	}{
		{"X-Tenant-Id", "x-tenant-id", true},
		{"Org", "org", true},
		{"Org", "X-Tenant-Id", true},
		{"Org", "X-Email", false},
		{"", "X-Tenant-Id", false}, // without tenants, it is an ordinary header of the application
	} {
		f := newFixture(t)
		f.Settings.TenantHeader = test.tenantHeader
		f.ingress("a/app", "auth-url=http://two.a.svc/\nauth-response-headers=X-User-Id,"+test.header, "h Prefix / one")
		r := f.translate()
		if (r.route("h/").Cluster == "") != test.closed || strings.Contains(r.events, "choose any tenant") != test.closed {
			t.Errorf("%+v: got %s with the events %q", test, spec.Encode(r.route("h/")), r.events)
		}
	}
}
