package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

const deliveringSite = `
config:
  tenancy: {}
clusters:
  shop: {destinations: {a: "http://localhost:1"}}
  next: {destinations: {a: "http://10.0.0.2"}}
  copy: {destinations: {a: "http://10.0.0.3"}}
  own: {destinations: {a: "http://10.0.0.4"}}
  own-copy: {destinations: {a: "http://10.0.0.5"}}
tenants:
  acme: {clusters: {shop: own, copy: own-copy}}
  globex: {clusters: {shop: own}}
routes:
  direct: {path: /a, backends: ["http://10.0.0.9"]}
  mirrored: {path: "/b/{**r}", pathRemovePrefix: /b, pathPrefix: /v2, cluster: shop, mirror: {cluster: copy, percent: 1}}
  split: {path: /c, split: [{cluster: shop, weight: 0}, {cluster: next, weight: 1}]}
  closed: {path: /d, cluster: next, enabled: false}
  fixed: {path: /e, respond: {}}
`

func deliveringPlan(t *testing.T) (p *Plan, route func(id string) *Route) {
	static, err := spec.ParseFiles(spec.Input{Name: "site.yaml", Data: []byte(deliveringSite)})
	if err != nil {
		t.Fatal(err)
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	p = New(nil, static, store.View(), Environment{})
	return p, func(id string) *Route {
		v := p.Results.Get(RoutePrefix + id)
		return cmp.Or(v.Route, v.Disabled)
	}
}

// describeDeliveries returns the id and the reason of each delivery, such as "own:forward+tenant".
func describeDeliveries(ds Deliveries) string {
	return strings.Join(xslices.Map(ds, func(d Delivery) string {
		var reasons []string
		for i, name := range []string{"forward", "share", "mirror", "tenant", "unserved"} {
			if d.Reason&(1<<i) != 0 {
				reasons = append(reasons, name)
			}
		}
		return fmt.Sprintf("%s:%s", d.ID, strings.Join(reasons, "+"))
	}), " ")
}

func TestDeliveries(t *testing.T) {
	p, route := deliveringPlan(t)
	const all = Configured | Mirror | OfTenant
	for _, c := range []struct {
		route  string
		wanted Reason
		want   string
	}{
		{"direct", all, "direct:forward"},
		{"mirrored", Direct, "shop:forward"},
		{"mirrored", Direct | OfTenant, "shop:forward own:forward+tenant"}, // once, although two tenants have it
		{"mirrored", all, "shop:forward copy:mirror own:forward+tenant own-copy:mirror+tenant"},
		{"split", all, "shop:share next:share own:share+tenant"},
		{"closed", Direct, ""},
		{"closed", Configured, "next:forward+unserved"},
		{"fixed", all, ""},
	} {
		if got := describeDeliveries(p.Deliveries(route(c.route), c.wanted)); got != c.want {
			t.Errorf("route %s with the reasons %05b: got %q, want %q", c.route, c.wanted, got, c.want)
		}
	}
}

func TestBackendsOfDeliveries(t *testing.T) {
	p, route := deliveringPlan(t)
	for id, want := range map[string][]string{
		"direct": {"10.0.0.9:80"},
		"split":  {"10.0.0.2:80", "127.0.0.1:1", "next", "shop"},
		"closed": {"10.0.0.2:80", "next"},
	} {
		if got := p.Deliveries(route(id), Configured).Listed(); !slices.Equal(got, want) {
			t.Errorf("route %s lists %v, want %v", id, got, want)
		}
	}
	withTenants := p.Deliveries(route("mirrored"), Direct|OfTenant)
	if got, want := withTenants.Reached(), []string{"shop", "127.0.0.1:1", "own", "10.0.0.4:80"}; !slices.Equal(got, want) {
		t.Errorf("with tenants, the route reaches %v, want %v", got, want)
	}
	if got, want := withTenants[1].Path().Shape(), spec.Path("/v2/{**r}").Template().Shape(); got != want {
		t.Errorf("the tenant's cluster receives %s, want %s", got, want)
	}
	if got := p.ReceiverIDs(route("split")); !slices.Equal(got, []string{"next"}) {
		t.Errorf("the split sends requests to %v, want only next", got)
	}
}

func TestTenantStaysOnItsPartsOfASplit(t *testing.T) {
	p, route := deliveringPlan(t)
	acme := p.Results.Get(TenantPrefix + "acme").Tenant.Replacements
	for id, want := range map[string]string{"split": "own:share+tenant", "direct": "direct:forward"} {
		if got := describeDeliveries(p.TenantDeliveries(route(id), acme)); got != want {
			t.Errorf("route %s: got %q, want %q", id, got, want)
		}
	}
}
