package gateway_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// trustLoopback makes the tests' client a trusted proxy.
const trustLoopback = `{"trustedProxies":["loopback"]}`

// startTenants starts a gateway with the route /booking to the cluster booking, and the tenants acme, which has its own
// cluster, and globex, which has none.
func startTenants(t *testing.T, tenancy string, use ...func(*gateway.Gateway)) *fixture {
	t.Helper()
	f := start(t, "", use...)
	f.put("gateway/config/tenancy", tenancy)
	f.put("gateway/clusters/booking", `{"destinations":{"a":"`+backend(t, "shared")+`"}}`)
	f.put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+backend(t, "acme")+`"}}`)
	f.put("gateway/routes/booking", onCluster("/booking/{**rest}", "booking"))
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"}}`)
	f.put("gateway/tenants/globex", `{}`)
	return f
}

// wantTenant checks which backend gets a request, and the tenant in its header, in any spelling.
func (a answer) wantTenant(t *testing.T, backend, tenant string) {
	t.Helper()
	got := a.seen(t)
	var values []string
	for name, lines := range got.Header {
		if strings.EqualFold(strings.ReplaceAll(name, "_", "-"), "X-Tenant-Id") {
			values = append(values, lines...)
		}
	}
	if got.Backend != backend || strings.Join(values, ",") != tenant || tenant == "" && values != nil {
		t.Errorf("backend %s got the request with the tenant %q; want %s with %q", got.Backend, values, backend, tenant)
	}
}

// callers sets the identity of a request to the claims in its header X-Claims, in place of a token.
func callers(g *gateway.Gateway) {
	g.Use(func(next exchange.Handler) exchange.Handler {
		return exchange.HandlerFunc(func(x *exchange.Exchange) {
			if text := x.Request.Fields.Get("X-Claims"); text != nil {
				caller := &exchange.Identity{Subject: "ann"}
				decoder := json.NewDecoder(bytes.NewReader(text))
				decoder.UseNumber()
				if err := decoder.Decode(&caller.Claims); err != nil {
					panic(err)
				}
				x.Identity = caller
			}
			next.Serve(x)
		})
	})
}

func TestTenantBySubdomain(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com","excludedSubdomains":["www"]}`)
	f.get("/booking/1", "Host: ACME.example.com:80").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "Host: globex.example.com", "X-Tenant-Id: acme", "x_tenant_id: acme").wantTenant(t, "shared", "globex")
	f.get("/booking/1", "Host: www.example.com", "X-Tenant-Id: acme").wantTenant(t, "shared", "")
	f.raw("GET /booking/1 HTTP/1.1\nHost: acme.example.com\nConnection: close, X-Tenant-Id\nX-Tenant-Id: globex\n\n").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "Host: example.com").wantTenant(t, "shared", "")
	f.get("/booking/1", "Host: notexample.com").wantTenant(t, "shared", "")
	f.get("/booking/1", "Host: typo.example.com").wantProblem(t, 404, "tenant_unknown")
	f.get("/booking/1", "Host: x.acme.example.com").wantProblem(t, 404, "tenant_unknown")
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"enabled":false}`)
	f.get("/booking/1", "Host: acme.example.com").wantProblem(t, 403, "tenant_disabled")
	f.delete("gateway/tenants/acme")
	f.get("/booking/1", "Host: acme.example.com").wantProblem(t, 404, "tenant_unknown")
	f.delete("gateway/config/tenancy")
	f.get("/booking/1", "Host: acme.example.com").wantTenant(t, "shared", "")
}

// The header names the tenant only if a trusted proxy sends it.
func TestTenantByHeader(t *testing.T) {
	f := startTenants(t, `{"trustHeader":true}`)
	f.get("/booking/1", "X-Tenant-Id: acme").wantTenant(t, "shared", "")
	f.put("gateway/config/headers", `{"trustAllProxies":true}`)
	f.get("/booking/1", "X-Tenant-Id: acme").wantTenant(t, "shared", "")
	f.put("gateway/config/headers", trustLoopback)
	f.get("/booking/1", "X-Tenant-Id: acme").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "x-tenant-ID: ACME", "X_Tenant_Id: globex").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "X-Tenant-Id: acme", "X-Tenant-Id: globex").wantProblem(t, 404, "tenant_unknown")
	f.get("/booking/1", "X-Tenant-Id: ../acme").wantProblem(t, 404, "tenant_unknown")
	f.put("gateway/config/tenancy", `{"header":"X-Org"}`)
	f.get("/booking/1", "X-Org: acme").wantTenant(t, "shared", "")
	f.put("gateway/config/tenancy", `{"header":"X-Org","trustHeader":true}`)
	if got := f.get("/booking/1", "X-Org: acme").seen(t); got.Backend != "acme" || got.Header.Get("X-Org") != "acme" {
		t.Errorf("with another header: %+v", got)
	}
}

func TestTenantByHost(t *testing.T) {
	f := startTenants(t, `{}`)
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"hosts":["acme.test","*.acme.test"]}`)
	f.put("gateway/tenants/globex", `{"hosts":["shop.acme.test"]}`)
	for host, want := range map[string][2]string{
		"acme.test": {"acme", "acme"}, "a.b.acme.test": {"acme", "acme"}, "shop.acme.test": {"shared", "globex"}, "x.shop.acme.test": {"acme", "acme"}, "test": {"shared", ""},
	} {
		f.get("/booking/1", "Host: "+host).wantTenant(t, want[0], want[1])
	}
	// A host can't belong to two tenants.
	err := f.check(kv.Put("gateway/tenants/third", []byte(`{"hosts":["new.test","acme.test"]}`)))
	if want := `gateway/tenants/third: hosts[1] "acme.test": belongs to tenant "acme" too`; err == nil || err.Error() != want {
		t.Errorf("got %v; want %s", err, want)
	}
	f.put("gateway/tenants/third", `{"hosts":["new.test","acme.test"]}`)
	f.get("/booking/1", "Host: acme.test").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "Host: new.test").wantProblem(t, 503, "tenant_quarantined")
	f.txn(kv.Put("gateway/tenants/acme", []byte(`{}`)), kv.Put("gateway/tenants/globex", []byte(`{"hosts":["x.acme.test"]}`)))
	f.get("/booking/1", "Host: acme.test").wantTenant(t, "shared", "third")
	f.get("/booking/1", "Host: shop.acme.test").wantTenant(t, "shared", "")
}

func TestTenantByPath(t *testing.T) {
	f := startTenants(t, `{"pathPrefix":"/t"}`)
	f.put("gateway/routes/shop", strings.Replace(onCluster("/shop/{**rest}", "booking"), "{", `{"pathRemovePrefix":"/shop",`, 1))
	f.put("gateway/routes/old", `{"path":"/old/{**rest}","redirect":{"to":"/booking/{rest}"}}`)
	f.put("gateway/routes/home", onCluster("/", "booking"))
	for target, want := range map[string]string{
		"/t/acme/booking/1?a=/t/b": "/booking/1?a=/t/b", "/t/ACME/booking/a%2Db": "/booking/a%2Db", "/t/%61cme/shop/x": "/x", "/t/acme": "/", "/t/acme?q": "/?q",
		"//t/acme//booking//1": "/booking/1", "/x/../t/acme/./booking/1": "/booking/1", "/t/acme/t/booking/../../booking/": "/booking/",
	} {
		a := f.get(target)
		a.wantTenant(t, "acme", "acme")
		if got := a.seen(t); got.Target != want || !strings.EqualFold(got.Header.Get("X-Forwarded-Prefix"), "/t/acme") {
			t.Errorf("%s was forwarded as %s with the prefix %s; want %s", target, got.Target, got.Header.Get("X-Forwarded-Prefix"), want)
		}
	}
	f.get("/booking/1").wantTenant(t, "shared", "")
	f.get("/t/typo/booking/1").wantProblem(t, 404, "tenant_unknown")
	f.get("/t/acme;x/booking/1").wantProblem(t, 404, "tenant_unknown")
	f.get("/t/acme/other").wantProblem(t, 404, "no_route")
	f.get("/t/").wantProblem(t, 404, "no_route")
	if to := f.get("/t/acme/old/7").Header.Get("Location"); to != "/t/acme/booking/7" {
		t.Errorf("redirected to %s", to)
	}
	f.put("gateway/config/tenancy", `{"pathPrefix":"/t","keepPath":true}`)
	f.get("/t/acme/booking/1").wantProblem(t, 404, "no_route")
	f.put("gateway/routes/whole", onCluster("/t/{tenant}/booking/{**rest}", "booking"))
	a := f.get("/t/acme/booking/1")
	a.wantTenant(t, "acme", "acme")
	if got := a.seen(t).Target; got != "/t/acme/booking/1" {
		t.Errorf("with keepPath, %s was forwarded", got)
	}
}

// A path is forwarded in the same form with and without a tenant before it.
func TestTenantPathChangesNothingElse(t *testing.T) {
	f := startTenants(t, `{"pathPrefix":"/t"}`)
	for _, policy := range []string{`{}`, `{"keep":["emptySegment"]}`} {
		f.put("gateway/routes/all", `{"path":"/{**rest}","cluster":"booking","pathPolicy":`+policy+`}`)
		rapid.Check(t, func(t *rapid.T) {
			path := ""
			for _, segment := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a%2Db", "%61", "", "", ".", "x;y", "%2F", "é", "t", "%3F"}), 1, 6).Draw(t, "segments") {
				path += "/" + segment
			}
			path = url.PathEscape(path)
			path = strings.NewReplacer("%2F", "/", "%25", "%", "%3B", ";").Replace(path) + rapid.SampledFrom([]string{"", "?", "?a=/b"}).Draw(t, "query")
			plain, err := f.gateway.Table().Explain(gateway.Question{URL: path})
			if err != nil {
				t.Fatal(err)
			}
			if plain.Code == "tenant_unknown" { // the path names a tenant itself
				return
			}
			tenant, err := f.gateway.Table().Explain(gateway.Question{URL: "/t/globex" + path})
			if err != nil {
				t.Fatal(err)
			}
			if plain.Forward == nil || tenant.Forward == nil {
				if plain.Status != tenant.Status || plain.Forward != tenant.Forward {
					t.Fatalf("%s: %d %s; with a tenant %d %s", path, plain.Status, plain.Detail, tenant.Status, tenant.Detail)
				}
				return
			}
			if plain.Forward.Target != tenant.Forward.Target || plain.Match != tenant.Match || tenant.Tenant != "globex" {
				t.Fatalf("%s is forwarded as %s; with a tenant as %s", path, plain.Forward.Target, tenant.Forward.Target)
			}
		})
	}
}

// If a route restores paths, the URLs in its responses contain the tenant.
func TestTenantPathIsRestored(t *testing.T) {
	f := startTenants(t, `{"pathPrefix":"/t"}`)
	f.put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "/login")
		w.WriteHeader(303)
	})+`"}}`)
	f.put("gateway/routes/booking", `{"path":"/booking/{**rest}","pathRemovePrefix":"/booking","cluster":"booking","transforms":{"restorePaths":true}}`)
	if to := f.get("/t/acme/booking/1").Header.Get("Location"); to != "/t/acme/booking/login" {
		t.Errorf("redirected to %s", to)
	}
}

func TestTenantByClaim(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`, callers)
	f.get("/booking/1", `X-Claims: {"tenant_id":"acme"}`).wantTenant(t, "acme", "acme")
	f.get("/booking/1", `X-Claims: {"tenant_id":"globex"}`, "Host: acme.example.com", "X-Tenant-Id: acme").wantTenant(t, "shared", "globex")
	f.get("/booking/1", `X-Claims: {"other":"globex"}`, "Host: acme.example.com").wantTenant(t, "acme", "acme")
	for _, claims := range []string{`{"tenant_id":"typo"}`, `{"tenant_id":["acme","globex"]}`, `{"tenant_id":{}}`, `{"tenant_id":7}`} {
		f.get("/booking/1", "X-Claims: "+claims, "Host: acme.example.com").wantProblem(t, 403, "tenant_unknown")
	}
	// The issuer of the tokens has its own names for tenants.
	const guid = "5d2f1c1e-7c4b-4f0e-9f0a-3b7d1f0c9a11"
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"aliases":["`+strings.ToUpper(guid)+`"]}`)
	f.get("/booking/1", `X-Claims: {"tenant_id":"`+guid+`"}`).wantTenant(t, "acme", "acme")
	for value, want := range map[string]string{
		`{"aliases":["` + guid + `"]}`: `gateway/tenants/new: aliases[0] "` + guid + `": belongs to tenant "acme" too`,
		`{"aliases":["globex"]}`:       `gateway/tenants/new: aliases[0] "globex": belongs to tenant "globex" too`,
	} {
		if err := f.check(kv.Put("gateway/tenants/new", []byte(value))); err == nil || err.Error() != want {
			t.Errorf("got %v; want %s", err, want)
		}
	}
	if err := f.check(kv.Put(kv.Key("gateway/tenants/"+guid), []byte(`{}`))); err == nil || err.Error() != `gateway/tenants/acme: aliases[0] "`+guid+`": belongs to tenant "`+guid+`" too` {
		t.Errorf("a tenant with the name of another one: %v", err)
	}
	f.txn(kv.Put("gateway/tenants/acme", []byte(`{"clusters":{"booking":"acme-pool"},"aliases":["globex"]}`)), kv.Delete("gateway/tenants/globex"))
	f.get("/booking/1", `X-Claims: {"tenant_id":"Globex"}`).wantTenant(t, "acme", "acme")
	f.get("/booking/1", `X-Claims: {"tenant_id":"`+guid+`"}`).wantProblem(t, 403, "tenant_unknown")
	f.txn(kv.Put("gateway/tenants/acme", []byte(`{"clusters":{"booking":"acme-pool"}}`)), kv.Put("gateway/tenants/globex", []byte(`{}`)))
	f.get("/booking/1", `X-Claims: {"tenant_id":"globex"}`).wantTenant(t, "shared", "globex")
	f.put("gateway/config/tenancy", `{"domain":"example.com","resolvers":["subdomain","claim"],"claim":"org.name"}`)
	f.get("/booking/1", `X-Claims: {"org":{"name":"globex"}}`, "Host: acme.example.com").wantTenant(t, "acme", "acme")
	f.get("/booking/1", `X-Claims: {"org":{"name":["acme"]}}`).wantTenant(t, "acme", "acme")
}

// A caller may use another tenant only if the caller's claims allow this. Each such request is logged.
func TestTenantOfOthers(t *testing.T) {
	var log testutil.Log
	f := startLogged(t, &log, callers)
	f.put("gateway/clusters/booking", `{"destinations":{"a":"`+backend(t, "shared")+`"}}`)
	f.put("gateway/routes/booking", onCluster("/booking/{**rest}", "booking"))
	for _, id := range []string{"acme", "globex", "initech"} {
		f.put("gateway/tenants/"+id, `{"aliases":["`+id+`-inc"]}`)
	}
	const member, admin = `X-Claims: {"tenant_id":"acme","allowed_tenants":["Globex-Inc"]}`, `X-Claims: {"tenant_id":"acme","admin":true}`
	f.put("gateway/config/tenancy", `{"domain":"example.com","adminClaim":{"type":"admin","value":"true"}}`)
	f.get("/booking/1", member, "X-Tenant-Id: globex").wantTenant(t, "shared", "acme")
	if log.Count("audit: tenant") > 0 {
		t.Errorf("an ignored header was logged: %s", log.String())
	}
	f.get("/booking/1", admin, "X-Tenant-Id: initech").wantTenant(t, "shared", "initech")
	f.get("/booking/1", admin, "Host: globex.example.com").wantTenant(t, "shared", "acme")
	f.get("/booking/1", admin, "X-Tenant-Id: typo").wantProblem(t, 404, "tenant_unknown")
	if log.Lines("audit: tenant selected by an administrator", "route=booking", "actor=ann", "home=acme", "selected=initech") == nil {
		t.Errorf("the selection was not logged: %s", log.String())
	}
	f.put("gateway/config/tenancy", `{"domain":"example.com","override":"allowlist"}`)
	f.get("/booking/1", member, "X-Tenant-Id: globex").wantTenant(t, "shared", "globex")
	f.get("/booking/1", member, "Host: globex.example.com").wantTenant(t, "shared", "globex")
	f.get("/booking/1", member, "Host: acme.example.com").wantTenant(t, "shared", "acme")
	f.get("/booking/1", member).wantTenant(t, "shared", "acme")
	f.get("/booking/1", member, "X-Tenant-Id: initech").wantProblem(t, 403, "tenant_override_forbidden")
	f.get("/booking/1", member, "Host: initech.example.com").wantProblem(t, 403, "tenant_override_forbidden")
	f.get("/booking/1", "X-Tenant-Id: globex").wantTenant(t, "shared", "")
	f.get("/booking/1", `X-Claims: {"allowed_tenants":["globex"]}`, "X-Tenant-Id: globex").wantTenant(t, "shared", "")
	if log.Lines("audit: tenant refused", "home=acme", "selected=initech") == nil {
		t.Errorf("the refusal was not logged: %s", log.String())
	}
}

func TestAllowedTenantsHoldWithoutAnOwnTenant(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com","pathPrefix":"/t","trustHeader":true,"override":"allowlist"}`, callers)
	f.put("gateway/config/headers", trustLoopback)
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"hosts":["acme.test"],"aliases":["7"]}`)
	for _, way := range [][2]string{
		{"/booking/1", "Host: acme.example.com"}, {"/booking/1", "Host: acme.test"}, {"/t/acme/booking/1", "Host: example.com"}, {"/booking/1", "X-Tenant-Id: acme"},
	} {
		for _, claims := range []string{
			`{}`, `{"allowed_tenants":["globex"]}`, `{"tenant_id":"","allowed_tenants":[]}`, `{"tenant_id":null,"allowed_tenants":true}`, `{"tenant_id":[],"allowed_tenants":{"acme":1}}`,
		} {
			f.get(way[0], way[1], "X-Claims: "+claims).wantProblem(t, 403, "tenant_override_forbidden")
		}
		f.get(way[0], way[1], `X-Claims: {"allowed_tenants":["acme"]}`).wantTenant(t, "acme", "acme")
		f.get(way[0], way[1], `X-Claims: {"allowed_tenants":[7]}`).wantTenant(t, "acme", "acme")
		f.get(way[0], way[1]).wantTenant(t, "acme", "acme")
	}
	f.get("/booking/1", `X-Claims: {}`).wantTenant(t, "shared", "")

	service := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Tenant-Id", "globex") })
	f.put("gateway/routes/guarded", fmt.Sprintf(`{"path":"/guarded","cluster":"booking","forwardAuth":{"url":%q,"responseHeaders":["X-Tenant-Id"]}}`, service))
	f.get("/guarded").wantTenant(t, "shared", "globex")
	f.get("/guarded", "Host: acme.test").wantProblem(t, 403, "tenant_override_forbidden")
}

func TestTenantIsRequired(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	f.put("gateway/routes/admin", strings.Replace(onCluster("/admin", "booking"), "{", `{"requireTenant":true,`, 1))
	f.put("gateway/routes/open", strings.Replace(onCluster("/open", "booking"), "{", `{"requireTenant":false,`, 1))
	f.get("/booking/1").wantTenant(t, "shared", "")
	f.get("/admin").wantProblem(t, 400, "tenant_missing")
	f.get("/admin", "Host: globex.example.com").wantTenant(t, "shared", "globex")
	f.put("gateway/config/tenancy", `{"domain":"example.com","required":true}`)
	f.get("/booking/1").wantProblem(t, 400, "tenant_missing")
	f.get("/open").wantTenant(t, "shared", "")
	f.put("gateway/config/tenancy", `{"domain":"example.com","acceptUnknown":true}`)
	f.get("/booking/1", "Host: new.example.com").wantTenant(t, "shared", "new")
	f.get("/booking/1", "Host: -x.example.com").wantProblem(t, 404, "tenant_unknown")
	// Without tenancy, the route can't know its tenants, so it is closed.
	for _, op := range []kv.Op{kv.Delete("gateway/config/tenancy"), kv.Put("gateway/config/tenancy", []byte(`{"enabled":false}`))} {
		if err := f.check(op); err == nil || !strings.Contains(err.Error(), "gateway/routes/admin: requireTenant") {
			t.Errorf("accepted: %v", err)
		}
		f.txn(op)
		f.get("/admin").wantProblem(t, 503, "route_quarantined")
		f.get("/booking/1").wantTenant(t, "shared", "")
		f.put("gateway/config/tenancy", `{"domain":"example.com"}`)
		f.get("/admin", "Host: globex.example.com").wantTenant(t, "shared", "globex")
	}
}

// While the configuration of a tenant is invalid, its requests never reach a cluster of other tenants.
func TestQuarantinedTenants(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	get := func(tenant string) answer { return f.get("/booking/1", "Host: "+tenant+".example.com") }
	for _, bad := range []string{`{"clusters":{"booking":"acme-pool"},"later":1}`, `{"clusters":{"booking":7}}`, `[]`, `{"limits":{"rate":"slow"}}`} {
		if err := f.check(kv.Put("gateway/tenants/acme", []byte(bad))); err == nil {
			t.Errorf("%s was accepted", bad)
		}
		f.put("gateway/tenants/acme", bad)
		get("acme").wantProblem(t, 503, "tenant_quarantined")
		get("globex").wantTenant(t, "shared", "globex")
	}
	// With unreadable hosts, any other host could be the tenant's.
	f.put("gateway/tenants/acme", `{"hosts":["!"]}`)
	get("globex").wantTenant(t, "shared", "globex")
	f.get("/booking/1", "Host: acme.test").wantProblem(t, 503, "tenant_quarantined")
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"}}`)
	f.get("/booking/1", "Host: acme.test").wantTenant(t, "shared", "")
	get("acme").wantTenant(t, "acme", "acme")

	err := f.check(kv.Delete("gateway/clusters/acme-pool"))
	if err == nil || !strings.HasPrefix(err.Error(), `gateway/tenants/acme: clusters.booking "acme-pool": no such cluster`) {
		t.Errorf("deleting the tenant's cluster: %v", err)
	}
	f.put("gateway/routes/other", onCluster("/other", "other"))
	f.put("gateway/clusters/other", `{"destinations":{"a":"`+backend(t, "other")+`"}}`)
	f.delete("gateway/clusters/acme-pool")
	get("acme").wantProblem(t, 503, "route_quarantined")
	f.get("/other", "Host: acme.example.com").wantTenant(t, "other", "acme")
	f.put("gateway/clusters/acme-pool", `{"later":1}`)
	get("acme").wantProblem(t, 503, "route_quarantined")
	f.put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+backend(t, "again")+`"}}`)
	get("acme").wantTenant(t, "again", "acme")

	f.put("gateway/config/tenancy", `{"domain":"example.com","later":1}`)
	get("acme").wantProblem(t, 503, "tenant_quarantined")
	f.get("/booking/1").wantProblem(t, 503, "tenant_quarantined")
	f.put("gateway/config/tenancy", `{"domain":"example.com"}`)
	get("acme").wantTenant(t, "again", "acme")
}

func TestTenantLimits(t *testing.T) {
	t.Parallel()
	f, held := startTenants(t, `{"domain":"example.com"}`), newHeldBackend(t)
	f.put("gateway/routes/held", route("/held", held.url))
	f.put("gateway/tenants/acme", `{"limits":{"maxConcurrent":1,"maxBodyBytes":10}}`)
	first := make(chan int, 1)
	go func() { first <- f.get("/held", "Host: acme.example.com").StatusCode }()
	<-held.began
	f.put("gateway/tenants/acme", `{"description":"changed","limits":{"maxConcurrent":1,"maxBodyBytes":10}}`)
	refused := f.get("/booking/1", "Host: acme.example.com")
	refused.wantProblem(t, 503, "overloaded")
	if !strings.Contains(refused.body, "Tenant acme has reached its limit of 1 concurrent requests") {
		t.Errorf("refused with %s", refused.body)
	}
	f.get("/booking/1", "Host: globex.example.com").wantTenant(t, "shared", "globex")
	f.wantMetric("grapevine_tenant_shed_total{}", 1)
	held.release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the first request got %d", status)
	}
	f.put("gateway/tenants/acme", `{"limits":{"maxBodyBytes":10}}`)
	f.ask("POST", "/booking/1", "Host: acme.example.com", "Content-Length: 11", "", "12345678901").wantProblem(t, 413, "body_too_large")
	f.ask("POST", "/booking/1", "Host: acme.example.com", "Transfer-Encoding: chunked", "", "b\n12345678901\n0\n").wantProblem(t, 413, "body_too_large")
	f.ask("POST", "/booking/1", "Host: acme.example.com", "Content-Length: 10", "", "1234567890").wantTenant(t, "shared", "acme")
}

func TestRateOfEachTenant(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	f.put("gateway/policies/fair", `{"limit":2,"window":"24h","by":"tenant"}`)
	f.put("gateway/routes/booking", `{"path":"/booking/{**rest}","cluster":"booking","limits":{"rate":"fair"}}`)
	for range 2 {
		f.get("/booking/1", "Host: acme.example.com").wantTenant(t, "acme", "acme")
	}
	if a := f.get("/booking/1", "Host: acme.example.com"); a.StatusCode != 429 {
		t.Errorf("the third request of acme got %d", a.StatusCode)
	}
	f.get("/booking/1", "Host: globex.example.com").wantTenant(t, "shared", "globex")
}

// A tenant can have its own rate limit, in addition to the rate limits of routes.
func TestRateOfOneTenant(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	f.put("gateway/policies/clients", `{"limit":9}`)
	if err := f.check(kv.Put("gateway/tenants/acme", []byte(`{"limits":{"rate":"clients"}}`))); err == nil || !strings.Contains(err.Error(), "gateway/policies/clients must have by=tenant") {
		t.Errorf("a limit for clients: %v", err)
	}
	f.put("gateway/policies/small", `{"limit":1,"window":"24h","by":"tenant"}`)
	f.put("gateway/tenants/acme", `{"limits":{"rate":"Small"}}`)
	f.put("gateway/tenants/globex", `{"limits":{"rate":"small"}}`)
	for _, tenant := range []string{"acme", "globex"} {
		f.get("/booking/1", "Host: "+tenant+".example.com").wantTenant(t, "shared", tenant)
		f.get("/booking/1", "Host: "+tenant+".example.com").wantProblem(t, 429, "rate_limited")
	}
	f.put("gateway/policies/small", `{"limit":5,"window":"24h","by":"tenant"}`)
	f.get("/booking/1", "Host: acme.example.com").wantTenant(t, "shared", "acme")
	if err := f.check(kv.Delete("gateway/policies/small")); err == nil {
		t.Error("a limit that a tenant needs can be deleted")
	}
}

// A tenant's cluster also replaces one part of a split. Maintenance, affinity and Explain follow the choice.
func TestTenantClusterOfSplit(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	f.put("gateway/clusters/canary", `{"destinations":{"a":"`+backend(t, "canary")+`"}}`)
	f.put("gateway/routes/booking", `{"path":"/booking/{**rest}","split":[{"cluster":"booking","weight":1},{"cluster":"canary","weight":1}],"retry":{"attempts":1}}`)
	f.put("gateway/clusters/acme-pool", `{"affinity":{"cookie":"pool"},"destinations":{"a":"`+backend(t, "acme")+`"}}`)
	var got []string
	for range 4 {
		e := f.explainRequest("GET http://acme.example.com/booking/1")
		i := slices.IndexFunc(e.Split, func(p gateway.SplitPart) bool { return p.Chosen })
		a := f.get("/booking/1", "Host: acme.example.com")
		backend := a.seen(t).Backend
		if want := map[string]string{"booking": "acme", "canary": "canary"}[e.Split[i].Cluster]; backend != want || e.Tenant != "acme" {
			t.Errorf("backend %s; explained as %+v", backend, e)
		}
		if (a.cookie("pool") != nil) != (backend == "acme") {
			t.Errorf("backend %s: cookies %v", backend, a.Cookies())
		}
		got = append(got, backend)
	}
	if slices.Sort(got); strings.Join(got, " ") != "acme acme canary canary" {
		t.Errorf("requests went to %v", got)
	}
	f.put("gateway/routes/booking", onCluster("/booking/{**rest}", "booking"))
	e := f.explainRequest("GET http://acme.example.com/booking/1")
	if e.Forward == nil || e.Forward.Cluster != "acme-pool" || !slices.Contains(e.Forward.Fields, "X-Tenant-Id: acme") {
		t.Errorf("explained as %+v", e)
	}
	var notes []string
	for _, step := range e.Steps {
		notes = append(notes, step.Name+" "+step.Note)
	}
	if all := strings.Join(notes, "\n"); !strings.Contains(all, "tenant acme, from the subdomain\n") || !strings.Contains(all, "cluster acme-pool instead of booking, for tenant acme") {
		t.Errorf("notes:\n%s", all)
	}
	f.put("gateway/maintenance/acme-pool", `{"enabled":true}`)
	f.get("/booking/1", "Host: acme.example.com").wantProblem(t, 503, "maintenance")
	f.get("/booking/1", "Host: globex.example.com").wantTenant(t, "shared", "globex")
	f.txn(kv.Delete("gateway/maintenance/acme-pool"), kv.Put("gateway/maintenance/booking", []byte(`{"enabled":true}`)))
	f.get("/booking/1", "Host: acme.example.com").wantTenant(t, "acme", "acme")
	f.get("/booking/1", "Host: globex.example.com").wantProblem(t, 503, "maintenance")
}

func TestLintTenants(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	if lines := f.lint(); len(lines) > 0 {
		t.Errorf("found %v", lines)
	}
	typo := &spec.Tenant{Clusters: map[spec.ClusterID]spec.ClusterID{"bookings": "acme-pool", "booking": "acme-pool"}}
	const notice = `gateway/tenants/acme: clusters.bookings "acme-pool": has no effect: no route forwards to a cluster of this name`
	if found := f.gateway.Table().LintValue("gateway/tenants/acme", typo); spec.Faults(found).Error() != notice {
		t.Errorf("before the write: %v", found)
	}
	f.put("gateway/tenants/acme", `{"clusters":{"bookings":"acme-pool"}}`)
	if lines := f.lint(); len(lines) != 1 || !strings.HasPrefix(lines[0], `gateway/tenants/acme: clusters.bookings "acme-pool": has no effect`) {
		t.Errorf("found %v", lines)
	}
	f.delete("gateway/config/tenancy")
	if lines := f.lint(); len(lines) != 3 || !strings.HasPrefix(lines[1], `gateway/tenants/acme: has no effect`) {
		t.Errorf("without tenancy: %v", lines)
	}
}

// One of 10,000 tenants can change without a change of the others or of the routes.
func TestManyTenants(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	var ops []kv.Op
	for i := range 10_000 {
		ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/tenants/t%d", i)), fmt.Appendf(nil, `{"hosts":["t%d.test"],"clusters":{"booking":"acme-pool"}}`, i)))
		if len(ops) == 5000 {
			f.txn(ops...)
			ops = nil
		}
	}
	f.get("/booking/1", "Host: t9999.example.com").wantTenant(t, "acme", "t9999")
	f.put("gateway/tenants/t77", `{"hosts":["other.test"]}`)
	f.get("/booking/1", "Host: t77.test").wantTenant(t, "shared", "")
	f.get("/booking/1", "Host: other.test").wantTenant(t, "shared", "t77")
	f.get("/booking/1", "Host: t78.test").wantTenant(t, "acme", "t78")
}

func startLogged(t *testing.T, log *testutil.Log, use ...func(*gateway.Gateway)) *fixture {
	t.Helper()
	return startWith(t, storeOf(t), gateway.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}, use...)
}

func TestTenantOfToken(t *testing.T) {
	f, issuer := startIssuer(t, "")
	f.put("gateway/config/auth", provider(""))
	f.put("gateway/config/tenancy", `{}`)
	f.put("gateway/clusters/booking", `{"destinations":{"a":"`+backend(t, "shared")+`"}}`)
	f.put("gateway/routes/booking", `{"path":"/booking","cluster":"booking","requireAuth":true,"requireTenant":true}`)
	f.put("gateway/routes/open", onCluster("/open", "booking"))
	f.put("gateway/tenants/globex", `{}`)
	a := announceTo(t, f)
	a.announce("pool/1", "/pool", backend(t, "acme"), "claims", `[{"type":"role","value":"member"}]`)
	f.put("gateway/tenants/acme", `{"clusters":{"booking":"pool"},"hosts":["acme.test"]}`)
	f.get("/booking").wantProblem(t, 401, "token_missing")
	f.get("/booking", bearer(issuer, nil)).wantProblem(t, 400, "tenant_missing")
	f.get("/booking", bearer(issuer, map[string]any{"tenant_id": "globex"})).wantTenant(t, "shared", "globex")
	f.get("/booking", bearer(issuer, map[string]any{"tenant_id": "acme"})).wantTenant(t, "acme", "acme")
	// The route asks for no token, but the instances of the tenant's cluster do.
	f.get("/open", "Host: acme.test").wantProblem(t, 503, "route_quarantined")
	if e := f.explainRequest("GET http://acme.test/open"); e.Status != 503 || !strings.HasPrefix(e.Detail, "Tenant acme has its own cluster pool, which has instances that require a token") {
		t.Errorf("explained as %+v", e)
	}
	f.get("/open").wantTenant(t, "shared", "")
}

// A service for forward authentication can name the tenant.
func TestTenantOfAuthenticationService(t *testing.T) {
	f := startTenants(t, `{"domain":"example.com"}`)
	service := serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Tenant-Id", r.Header.Get("X-Ask")) })
	const guarded = `{"path":"/guarded","cluster":"booking","forwardAuth":{"url":%q,"responseHeaders":[%q]}}`
	f.put("gateway/routes/guarded", fmt.Sprintf(guarded, service, "X-Tenant-Id"))
	f.get("/guarded", "X-Ask: ACME", "X-Tenant-Id: globex").wantTenant(t, "acme", "acme")
	f.get("/guarded", "X-Ask: acme", "Host: globex.example.com").wantTenant(t, "shared", "globex") // the subdomain comes first
	f.get("/guarded", "X-Ask: typo").wantProblem(t, 404, "tenant_unknown")
	f.get("/guarded", "X-Tenant-Id: acme").wantTenant(t, "shared", "")
	f.put("gateway/routes/guarded", fmt.Sprintf(guarded, service, "X-Other"))
	f.get("/guarded", "X-Ask: acme").wantTenant(t, "shared", "")
}

// An operator's tenant replaces one of the file with the same id.
func TestTenantsOfFile(t *testing.T) {
	f := start(t, fmt.Sprintf(`
config: {tenancy: {domain: example.com}}
clusters: {own: {destinations: {a: '%s'}}}
routes: {r: {path: /r, backends: ['%s']}}
tenants:
  acme: {clusters: {r: own}, hosts: [acme.test]}
  globex: {}
`, backend(t, "own"), backend(t, "shared")))
	f.get("/r", "Host: acme.test").wantTenant(t, "own", "acme")
	f.get("/r", "Host: globex.example.com").wantTenant(t, "shared", "globex")
	f.put("gateway/tenants/acme", `{"hosts":["other.test"]}`)
	f.get("/r", "Host: acme.example.com").wantTenant(t, "shared", "acme")
	f.get("/r", "Host: acme.test").wantTenant(t, "shared", "")
	f.delete("gateway/tenants/acme")
	f.get("/r", "Host: acme.test").wantTenant(t, "own", "acme")
	if err := f.check(kv.Put("gateway/tenants/new", []byte(`{"hosts":["acme.test"]}`))); err == nil || !strings.Contains(err.Error(), `belongs to tenant "acme" too`) {
		t.Errorf("the host of a tenant of the file: %v", err)
	}
	bad := parse(t, "tenants:\n  acme: {clusters: {r: typo}}\n")
	if err := f.gateway.SetStatic(bad); err == nil || !strings.Contains(err.Error(), `gateway.yaml:2:24: gateway/tenants/acme: clusters.r "typo": no such cluster`) {
		t.Errorf("a missing cluster: %v", err)
	}
}

// No request fails while a tenant moves from one cluster to another, and its old cluster is deleted.
func TestTenantMoves(t *testing.T) {
	t.Parallel()
	f := startTenants(t, `{"domain":"example.com"}`)
	address := backend(t, "acme")
	done, clients := make(chan struct{}), sync.WaitGroup{}
	for range 4 {
		clients.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if a := f.get("/booking/1", "Host: acme.example.com"); a.StatusCode != 200 || !strings.Contains(a.body, `"Backend":"acme"`) {
					t.Errorf("got %d %s", a.StatusCode, a.body)
					return
				}
			}
		})
	}
	before := "acme-pool"
	for i := range 200 {
		next := fmt.Sprintf("pool-%d", i%3)
		f.txn(kv.Put(kv.Key("gateway/clusters/"+next), fmt.Appendf(nil, `{"destinations":{"a":%q}}`, address)),
			kv.Put("gateway/tenants/acme", fmt.Appendf(nil, `{"clusters":{"booking":%q}}`, next)),
			kv.Delete(kv.Key("gateway/clusters/"+before)))
		before = next
	}
	close(done)
	clients.Wait()
}
