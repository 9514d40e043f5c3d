package access_test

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
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var (
	tenantPathExemptions exempt.Set

	exemptTenantInPath = tenantPathExemptions.Add("tenant in path", "the generated path names a tenant itself")
)

// trustLoopback makes the tests' client a trusted proxy.
const trustLoopback = `{"trustedProxies":["loopback"]}`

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
	f := gatewaytest.StartTenants(t, `{"domain":"example.com","excludedSubdomains":["www"]}`)
	f.Get("/booking/1", "Host: ACME.example.com:80").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "Host: globex.example.com", "X-Tenant-Id: acme", "x_tenant_id: acme").WantTenant(t, "shared", "globex")
	f.Get("/booking/1", "Host: www.example.com", "X-Tenant-Id: acme").WantTenant(t, "shared", "")
	f.Raw("GET /booking/1 HTTP/1.1\nHost: acme.example.com\nConnection: close, X-Tenant-Id\nX-Tenant-Id: globex\n\n").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "Host: example.com").WantTenant(t, "shared", "")
	f.Get("/booking/1", "Host: notexample.com").WantTenant(t, "shared", "")
	f.Get("/booking/1", "Host: typo.example.com").WantProblem(t, 404, "tenant_unknown")
	f.Get("/booking/1", "Host: x.acme.example.com").WantProblem(t, 404, "tenant_unknown")
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"enabled":false}`)
	f.Get("/booking/1", "Host: acme.example.com").WantProblem(t, 403, "tenant_disabled")
	f.Delete("gateway/tenants/acme")
	f.Get("/booking/1", "Host: acme.example.com").WantProblem(t, 404, "tenant_unknown")
	f.Delete("gateway/config/tenancy")
	f.Get("/booking/1", "Host: acme.example.com").WantTenant(t, "shared", "")
}

// The header names the tenant only if a trusted proxy sends it.
func TestTenantByHeader(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"trustHeader":true}`)
	f.Get("/booking/1", "X-Tenant-Id: acme").WantTenant(t, "shared", "")
	f.Put("gateway/config/headers", `{"trustAllProxies":true}`)
	f.Get("/booking/1", "X-Tenant-Id: acme").WantTenant(t, "shared", "")
	f.Put("gateway/config/headers", trustLoopback)
	f.Get("/booking/1", "X-Tenant-Id: acme").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "x-tenant-ID: ACME", "X_Tenant_Id: globex").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "X-Tenant-Id: acme", "X-Tenant-Id: globex").WantProblem(t, 404, "tenant_unknown")
	f.Get("/booking/1", "X-Tenant-Id: ../acme").WantProblem(t, 404, "tenant_unknown")
	f.Put("gateway/config/tenancy", `{"header":"X-Org"}`)
	f.Get("/booking/1", "X-Org: acme").WantTenant(t, "shared", "")
	f.Put("gateway/config/tenancy", `{"header":"X-Org","trustHeader":true}`)
	if got := f.Get("/booking/1", "X-Org: acme").Seen(t); got.Backend != "acme" || got.Header.Get("X-Org") != "acme" {
		t.Errorf("with another header: %+v", got)
	}
}

func TestTenantByHost(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"hosts":["acme.test","*.acme.test"]}`)
	f.Put("gateway/tenants/globex", `{"hosts":["shop.acme.test"]}`)
	for host, want := range map[string][2]string{
		"acme.test": {"acme", "acme"}, "a.b.acme.test": {"acme", "acme"}, "shop.acme.test": {"shared", "globex"}, "x.shop.acme.test": {"acme", "acme"}, "test": {"shared", ""},
	} {
		f.Get("/booking/1", "Host: "+host).WantTenant(t, want[0], want[1])
	}
	// A host can't belong to two tenants.
	err := f.Check(kv.Put("gateway/tenants/third", []byte(`{"hosts":["new.test","acme.test"]}`)))
	if want := `gateway/tenants/third: hosts[1] "acme.test": belongs to tenant "acme" too`; err == nil || err.Error() != want {
		t.Errorf("got %v; want %s", err, want)
	}
	f.Put("gateway/tenants/third", `{"hosts":["new.test","acme.test"]}`)
	f.Get("/booking/1", "Host: acme.test").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "Host: new.test").WantProblem(t, 503, "tenant_quarantined")
	f.Txn(kv.Put("gateway/tenants/acme", []byte(`{}`)), kv.Put("gateway/tenants/globex", []byte(`{"hosts":["x.acme.test"]}`)))
	f.Get("/booking/1", "Host: acme.test").WantTenant(t, "shared", "third")
	f.Get("/booking/1", "Host: shop.acme.test").WantTenant(t, "shared", "")
}

func TestTenantByPath(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"pathPrefix":"/t"}`)
	f.Put("gateway/routes/shop", strings.Replace(gatewaytest.OnCluster("/shop/{**rest}", "booking"), "{", `{"pathRemovePrefix":"/shop",`, 1))
	f.Put("gateway/routes/old", `{"path":"/old/{**rest}","redirect":{"to":"/booking/{rest}"}}`)
	f.Put("gateway/routes/home", gatewaytest.OnCluster("/", "booking"))
	for target, want := range map[string]string{
		"/t/acme/booking/1?a=/t/b": "/booking/1?a=/t/b", "/t/ACME/booking/a%2Db": "/booking/a%2Db", "/t/%61cme/shop/x": "/x", "/t/acme": "/", "/t/acme?q": "/?q",
		"//t/acme//booking//1": "/booking/1", "/x/../t/acme/./booking/1": "/booking/1", "/t/acme/t/booking/../../booking/": "/booking/",
	} {
		a := f.Get(target)
		a.WantTenant(t, "acme", "acme")
		if got := a.Seen(t); got.Target != want || !strings.EqualFold(got.Header.Get("X-Forwarded-Prefix"), "/t/acme") {
			t.Errorf("%s was forwarded as %s with the prefix %s; want %s", target, got.Target, got.Header.Get("X-Forwarded-Prefix"), want)
		}
	}
	f.Get("/booking/1").WantTenant(t, "shared", "")
	f.Get("/t/typo/booking/1").WantProblem(t, 404, "tenant_unknown")
	f.Get("/t/acme;x/booking/1").WantProblem(t, 404, "tenant_unknown")
	f.Get("/t/acme/other").WantProblem(t, 404, "no_route")
	f.Get("/t/").WantProblem(t, 404, "no_route")
	if to := f.Get("/t/acme/old/7").Header.Get("Location"); to != "/t/acme/booking/7" {
		t.Errorf("redirected to %s", to)
	}
	f.Put("gateway/config/tenancy", `{"pathPrefix":"/t","keepPath":true}`)
	f.Get("/t/acme/booking/1").WantProblem(t, 404, "no_route")
	f.Put("gateway/routes/whole", gatewaytest.OnCluster("/t/{tenant}/booking/{**rest}", "booking"))
	a := f.Get("/t/acme/booking/1")
	a.WantTenant(t, "acme", "acme")
	if got := a.Seen(t).Target; got != "/t/acme/booking/1" {
		t.Errorf("with keepPath, %s was forwarded", got)
	}
}

func TestTenantSpellingEvadesNoRestriction(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"pathPrefix":"/t","keepPath":true}`)
	f.Put("gateway/tenants/acme", `{"aliases":["old","public"]}`)
	f.Put("gateway/routes/all", `{"path":"/{**rest}","respond":{}}`)
	f.Put("gateway/routes/closed", `{"path":"/t/acme/admin","respond":{"status":403}}`)
	f.Put("gateway/routes/legacy", `{"path":"/t/old/legacy","respond":{"status":403}}`)
	f.Put("gateway/routes/public", `{"path":"/t/public/admin","respond":{}}`)
	f.Put("gateway/routes/any", `{"path":"/t/{tenant}/old","respond":{}}`)
	f.Put("gateway/routes/own", `{"path":"/t/acme/old","respond":{"status":403}}`)
	for path, want := range map[string]int{
		"/t/acme/old": 403, "/t/old/old": 400,
		"/t/acme/admin": 403, "/t/ACME/admin": 400, "/t/ACME/admin;x": 400, "/t/old/admin": 400, "/t/Old/admin": 400, "/t/OLD/legacy": 400,
		"/t/ACME/shop": 200, "/t/old/shop": 200, "/t/public/admin": 200, "/t/GLOBEX/admin": 200,
	} {
		if got := f.Get(path).StatusCode; got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
}

func TestNoticesOfLostTenantNames(t *testing.T) {
	const section = `{"domain":"example.com"}`
	f := gatewaytest.StartTenants(t, section)
	for field, want := range map[string]bool{
		`"resolvers":["claim"]`: true, `"excludedSubdomains":["acme"]`: true, `"claim":"org"`: true, `"pathPrefix":"/t"`: true,
		`"required":true`: false,
	} {
		got := f.Gateway.Table().Unenforced("gateway/config/tenancy", []byte(section), []byte(`{"domain":"example.com",`+field+`}`))
		if (len(got) > 0) != want {
			t.Errorf("%s: got %v, want a notice: %v", field, got, want)
		}
	}
	for host, want := range map[string]bool{"*.example.com": true, "acme.example.com": true, "globex.example.com": false, "acme.test": false} {
		f.Put("gateway/tenants/globex", fmt.Sprintf(`{"hosts":[%q]}`, host))
		got := fmt.Sprint(f.Gateway.Table().Lint())
		if strings.Contains(got, "whose subdomain it matches") != want {
			t.Errorf("%s: got %s, want a notice: %v", host, got, want)
		}
	}
}

// A path is forwarded in the same form with and without a tenant before it.
func TestTenantPathChangesNothingElse(t *testing.T) {
	tenantPathExemptions.Report(t)
	f := gatewaytest.StartTenants(t, `{"pathPrefix":"/t"}`)
	for _, policy := range []string{`{}`, `{"keep":["emptySegment"]}`} {
		f.Put("gateway/routes/all", `{"path":"/{**rest}","cluster":"booking","pathPolicy":`+policy+`}`)
		testseed.Check(t, func(t *rapid.T) {
			path := ""
			for _, segment := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a%2Db", "%61", "", "", ".", "x;y", "%2F", "é", "t", "%3F"}), 1, 6).Draw(t, "segments") {
				path += "/" + segment
			}
			path = url.PathEscape(path)
			path = strings.NewReplacer("%2F", "/", "%25", "%", "%3B", ";").Replace(path) + rapid.SampledFrom([]string{"", "?", "?a=/b"}).Draw(t, "query")
			plain, err := f.Gateway.Table().Explain(gateway.Question{URL: path})
			if err != nil {
				t.Fatal(err)
			}
			if exemptTenantInPath.If(plain.Code == "tenant_unknown") {
				return
			}
			tenant, err := f.Gateway.Table().Explain(gateway.Question{URL: "/t/globex" + path})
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
	f := gatewaytest.StartTenants(t, `{"pathPrefix":"/t"}`)
	f.Put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "/login")
		w.WriteHeader(303)
	})+`"}}`)
	f.Put("gateway/routes/booking", `{"path":"/booking/{**rest}","pathRemovePrefix":"/booking","cluster":"booking","transforms":{"restorePaths":true}}`)
	if to := f.Get("/t/acme/booking/1").Header.Get("Location"); to != "/t/acme/booking/login" {
		t.Errorf("redirected to %s", to)
	}
}

func TestTenantByClaim(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`, callers)
	f.Get("/booking/1", `X-Claims: {"tenant_id":"acme"}`).WantTenant(t, "acme", "acme")
	f.Get("/booking/1", `X-Claims: {"tenant_id":"globex"}`, "Host: acme.example.com", "X-Tenant-Id: acme").WantTenant(t, "shared", "globex")
	f.Get("/booking/1", `X-Claims: {"other":"globex"}`, "Host: acme.example.com").WantProblem(t, 403, "tenant_override_forbidden")
	for _, claims := range []string{`{"tenant_id":"typo"}`, `{"tenant_id":["acme","globex"]}`, `{"tenant_id":{}}`, `{"tenant_id":7}`} {
		f.Get("/booking/1", "X-Claims: "+claims, "Host: acme.example.com").WantProblem(t, 403, "tenant_unknown")
	}
	// The issuer of the tokens has its own names for tenants.
	const guid = "5d2f1c1e-7c4b-4f0e-9f0a-3b7d1f0c9a11"
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"aliases":["`+strings.ToUpper(guid)+`"]}`)
	f.Get("/booking/1", `X-Claims: {"tenant_id":"`+guid+`"}`).WantTenant(t, "acme", "acme")
	for value, want := range map[string]string{
		`{"aliases":["` + guid + `"]}`: `gateway/tenants/new: aliases[0] "` + guid + `": belongs to tenant "acme" too`,
		`{"aliases":["globex"]}`:       `gateway/tenants/new: aliases[0] "globex": belongs to tenant "globex" too`,
	} {
		if err := f.Check(kv.Put("gateway/tenants/new", []byte(value))); err == nil || err.Error() != want {
			t.Errorf("got %v; want %s", err, want)
		}
	}
	if err := f.Check(kv.Put(kv.Key("gateway/tenants/"+guid), []byte(`{}`))); err == nil || err.Error() != `gateway/tenants/acme: aliases[0] "`+guid+`": belongs to tenant "`+guid+`" too` {
		t.Errorf("a tenant with the name of another one: %v", err)
	}
	f.Txn(kv.Put("gateway/tenants/acme", []byte(`{"clusters":{"booking":"acme-pool"},"aliases":["globex"]}`)), kv.Delete("gateway/tenants/globex"))
	f.Get("/booking/1", `X-Claims: {"tenant_id":"Globex"}`).WantTenant(t, "acme", "acme")
	f.Get("/booking/1", `X-Claims: {"tenant_id":"`+guid+`"}`).WantProblem(t, 403, "tenant_unknown")
	f.Txn(kv.Put("gateway/tenants/acme", []byte(`{"clusters":{"booking":"acme-pool"}}`)), kv.Put("gateway/tenants/globex", []byte(`{}`)))
	f.Get("/booking/1", `X-Claims: {"tenant_id":"globex"}`).WantTenant(t, "shared", "globex")
	f.Put("gateway/config/tenancy", `{"domain":"example.com","resolvers":["subdomain","claim"],"claim":"org.name"}`)
	f.Get("/booking/1", `X-Claims: {"org":{"name":"globex"}}`, "Host: acme.example.com").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", `X-Claims: {"org":{"name":["acme"]}}`).WantTenant(t, "acme", "acme")
}

// A caller may use another tenant only if the caller's claims allow this. Each such request is logged.
func TestTenantOfOthers(t *testing.T) {
	var log testutil.Log
	f := startLogged(t, &log, callers)
	f.Put("gateway/clusters/booking", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shared")+`"}}`)
	f.Put("gateway/routes/booking", gatewaytest.OnCluster("/booking/{**rest}", "booking"))
	for _, id := range []string{"acme", "globex", "initech"} {
		f.Put("gateway/tenants/"+id, `{"aliases":["`+id+`-inc"]}`)
	}
	const member, admin = `X-Claims: {"tenant_id":"acme","allowed_tenants":["Globex-Inc"]}`, `X-Claims: {"tenant_id":"acme","admin":true}`
	f.Put("gateway/config/tenancy", `{"domain":"example.com","adminClaim":{"type":"admin","value":"true"}}`)
	f.Get("/booking/1", member, "X-Tenant-Id: globex").WantTenant(t, "shared", "acme")
	if log.Count("audit: tenant") > 0 {
		t.Errorf("an ignored header was logged: %s", log.String())
	}
	f.Get("/booking/1", admin, "X-Tenant-Id: initech").WantTenant(t, "shared", "initech")
	f.Get("/booking/1", admin, "Host: globex.example.com").WantTenant(t, "shared", "acme")
	f.Get("/booking/1", admin, "X-Tenant-Id: typo").WantProblem(t, 404, "tenant_unknown")
	if log.Lines("audit: tenant selected by an administrator", "route=booking", "actor=ann", "home=acme", "selected=initech") == nil {
		t.Errorf("the selection was not logged: %s", log.String())
	}
	f.Put("gateway/config/tenancy", `{"domain":"example.com","override":"allowlist"}`)
	f.Get("/booking/1", member, "X-Tenant-Id: globex").WantTenant(t, "shared", "globex")
	f.Get("/booking/1", member, "Host: globex.example.com").WantTenant(t, "shared", "globex")
	f.Get("/booking/1", member, "Host: acme.example.com").WantTenant(t, "shared", "acme")
	f.Get("/booking/1", member).WantTenant(t, "shared", "acme")
	f.Get("/booking/1", member, "X-Tenant-Id: initech").WantProblem(t, 403, "tenant_override_forbidden")
	f.Get("/booking/1", member, "Host: initech.example.com").WantProblem(t, 403, "tenant_override_forbidden")
	f.Get("/booking/1", "X-Tenant-Id: globex").WantTenant(t, "shared", "")
	f.Get("/booking/1", `X-Claims: {"allowed_tenants":["globex"]}`, "X-Tenant-Id: globex").WantTenant(t, "shared", "")
	if log.Lines("audit: tenant refused", "home=acme", "selected=initech") == nil {
		t.Errorf("the refusal was not logged: %s", log.String())
	}
}

func TestAllowedTenantsHoldWithoutAnOwnTenant(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com","pathPrefix":"/t","trustHeader":true,"override":"allowlist"}`, callers)
	f.Put("gateway/config/headers", trustLoopback)
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"hosts":["acme.test"],"aliases":["7"]}`)
	for _, way := range [][2]string{
		{"/booking/1", "Host: acme.example.com"}, {"/booking/1", "Host: acme.test"}, {"/t/acme/booking/1", "Host: example.com"}, {"/booking/1", "X-Tenant-Id: acme"},
	} {
		for _, claims := range []string{
			`{}`, `{"allowed_tenants":["globex"]}`, `{"tenant_id":"","allowed_tenants":[]}`, `{"tenant_id":null,"allowed_tenants":true}`, `{"tenant_id":[],"allowed_tenants":{"acme":1}}`,
		} {
			f.Get(way[0], way[1], "X-Claims: "+claims).WantProblem(t, 403, "tenant_override_forbidden")
		}
		f.Get(way[0], way[1], `X-Claims: {"allowed_tenants":["acme"]}`).WantTenant(t, "acme", "acme")
		f.Get(way[0], way[1], `X-Claims: {"allowed_tenants":[7]}`).WantTenant(t, "acme", "acme")
		f.Get(way[0], way[1]).WantTenant(t, "acme", "acme")
	}
	f.Get("/booking/1", `X-Claims: {}`).WantTenant(t, "shared", "")

	service := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Tenant-Id", "globex") })
	f.Put("gateway/routes/guarded", fmt.Sprintf(`{"path":"/guarded","cluster":"booking","forwardAuth":{"url":%q,"responseHeaders":["X-Tenant-Id"]}}`, service))
	f.Get("/guarded").WantTenant(t, "shared", "globex")
	f.Get("/guarded", "Host: acme.test").WantProblem(t, 403, "tenant_override_forbidden")
}

func TestTenantIsRequired(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	f.Put("gateway/routes/admin", strings.Replace(gatewaytest.OnCluster("/admin", "booking"), "{", `{"requireTenant":true,`, 1))
	f.Put("gateway/routes/open", strings.Replace(gatewaytest.OnCluster("/open", "booking"), "{", `{"requireTenant":false,`, 1))
	f.Get("/booking/1").WantTenant(t, "shared", "")
	f.Get("/admin").WantProblem(t, 400, "tenant_missing")
	f.Get("/admin", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	f.Put("gateway/config/tenancy", `{"domain":"example.com","required":true}`)
	f.Get("/booking/1").WantProblem(t, 400, "tenant_missing")
	f.Get("/open").WantTenant(t, "shared", "")
	f.Put("gateway/config/tenancy", `{"domain":"example.com","acceptUnknown":true}`)
	f.Get("/booking/1", "Host: new.example.com").WantTenant(t, "shared", "new")
	f.Get("/booking/1", "Host: -x.example.com").WantProblem(t, 404, "tenant_unknown")
	// Without tenancy, the route can't know its tenants, so it is closed.
	for _, op := range []kv.Op{kv.Delete("gateway/config/tenancy"), kv.Put("gateway/config/tenancy", []byte(`{"enabled":false}`))} {
		if err := f.Check(op); err == nil || !strings.Contains(err.Error(), "gateway/routes/admin: requireTenant") {
			t.Errorf("accepted: %v", err)
		}
		f.Txn(op)
		f.Get("/admin").WantProblem(t, 503, "route_quarantined")
		f.Get("/booking/1").WantTenant(t, "shared", "")
		f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
		f.Get("/admin", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	}
}

// While the configuration of a tenant is invalid, its requests never reach a cluster of other tenants.
func TestQuarantinedTenants(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	get := func(tenant string) gatewaytest.Answer { return f.Get("/booking/1", "Host: "+tenant+".example.com") }
	for _, bad := range []string{`{"clusters":{"booking":"acme-pool"},"later":1}`, `{"clusters":{"booking":7}}`, `[]`, `{"limits":{"rate":"slow"}}`} {
		if err := f.Check(kv.Put("gateway/tenants/acme", []byte(bad))); err == nil {
			t.Errorf("%s was accepted", bad)
		}
		f.Put("gateway/tenants/acme", bad)
		get("acme").WantProblem(t, 503, "tenant_quarantined")
		get("globex").WantTenant(t, "shared", "globex")
	}
	// With unreadable hosts, any other host could be the tenant's.
	f.Put("gateway/tenants/acme", `{"hosts":["!"]}`)
	get("globex").WantTenant(t, "shared", "globex")
	f.Get("/booking/1", "Host: acme.test").WantProblem(t, 503, "tenant_quarantined")
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"}}`)
	f.Get("/booking/1", "Host: acme.test").WantTenant(t, "shared", "")
	get("acme").WantTenant(t, "acme", "acme")

	err := f.Check(kv.Delete("gateway/clusters/acme-pool"))
	if err == nil || !strings.HasPrefix(err.Error(), `gateway/tenants/acme: clusters.booking "acme-pool": no such cluster`) {
		t.Errorf("deleting the tenant's cluster: %v", err)
	}
	f.Put("gateway/routes/other", gatewaytest.OnCluster("/other", "other"))
	f.Put("gateway/clusters/other", `{"destinations":{"a":"`+gatewaytest.Backend(t, "other")+`"}}`)
	f.Delete("gateway/clusters/acme-pool")
	get("acme").WantProblem(t, 503, "route_quarantined")
	f.Get("/other", "Host: acme.example.com").WantTenant(t, "other", "acme")
	f.Put("gateway/clusters/acme-pool", `{"later":1}`)
	get("acme").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+gatewaytest.Backend(t, "again")+`"}}`)
	get("acme").WantTenant(t, "again", "acme")

	f.Put("gateway/config/tenancy", `{"domain":"example.com","later":1}`)
	get("acme").WantProblem(t, 503, "tenant_quarantined")
	f.Get("/booking/1").WantProblem(t, 503, "tenant_quarantined")
	f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
	get("acme").WantTenant(t, "again", "acme")
}

func TestTenantLimits(t *testing.T) {
	t.Parallel()
	f, held := gatewaytest.StartTenants(t, `{"domain":"example.com"}`), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/held", gatewaytest.Route("/held", held.URL))
	f.Put("gateway/tenants/acme", `{"limits":{"maxConcurrent":1,"maxBodyBytes":10}}`)
	first := make(chan int, 1)
	go func() { first <- f.Get("/held", "Host: acme.example.com").StatusCode }()
	<-held.Began
	f.Put("gateway/tenants/acme", `{"description":"changed","limits":{"maxConcurrent":1,"maxBodyBytes":10}}`)
	refused := f.Get("/booking/1", "Host: acme.example.com")
	refused.WantProblem(t, 503, "overloaded")
	if !strings.Contains(refused.Body, "Tenant acme has reached its limit of 1 concurrent requests") {
		t.Errorf("refused with %s", refused.Body)
	}
	f.Get("/booking/1", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	f.WantMetric("grapevine_tenant_shed_total{}", 1)
	held.Release <- struct{}{}
	if status := <-first; status != 200 {
		t.Errorf("the first request got %d", status)
	}
	f.Put("gateway/tenants/acme", `{"limits":{"maxBodyBytes":10}}`)
	f.Ask("POST", "/booking/1", "Host: acme.example.com", "Content-Length: 11", "", "12345678901").WantProblem(t, 413, "body_too_large")
	f.Ask("POST", "/booking/1", "Host: acme.example.com", "Transfer-Encoding: chunked", "", "b\n12345678901\n0\n").WantProblem(t, 413, "body_too_large")
	f.Ask("POST", "/booking/1", "Host: acme.example.com", "Content-Length: 10", "", "1234567890").WantTenant(t, "shared", "acme")
}

func TestRateOfEachTenant(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	f.Put("gateway/policies/fair", `{"limit":2,"window":"24h","by":"tenant"}`)
	f.Put("gateway/routes/booking", `{"path":"/booking/{**rest}","cluster":"booking","limits":{"rate":"fair"}}`)
	for range 2 {
		f.Get("/booking/1", "Host: acme.example.com").WantTenant(t, "acme", "acme")
	}
	if a := f.Get("/booking/1", "Host: acme.example.com"); a.StatusCode != 429 {
		t.Errorf("the third request of acme got %d", a.StatusCode)
	}
	f.Get("/booking/1", "Host: globex.example.com").WantTenant(t, "shared", "globex")
}

// A tenant can have its own rate limit, in addition to the rate limits of routes.
func TestRateOfOneTenant(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	f.Put("gateway/policies/clients", `{"limit":9}`)
	if err := f.Check(kv.Put("gateway/tenants/acme", []byte(`{"limits":{"rate":"clients"}}`))); err == nil || !strings.Contains(err.Error(), "gateway/policies/clients must have by=tenant") {
		t.Errorf("a limit for clients: %v", err)
	}
	f.Put("gateway/policies/small", `{"limit":1,"window":"24h","by":"tenant"}`)
	f.Put("gateway/tenants/acme", `{"limits":{"rate":"Small"}}`)
	f.Put("gateway/tenants/globex", `{"limits":{"rate":"small"}}`)
	for _, tenant := range []string{"acme", "globex"} {
		f.Get("/booking/1", "Host: "+tenant+".example.com").WantTenant(t, "shared", tenant)
		f.Get("/booking/1", "Host: "+tenant+".example.com").WantProblem(t, 429, "rate_limited")
	}
	f.Put("gateway/policies/small", `{"limit":5,"window":"24h","by":"tenant"}`)
	f.Get("/booking/1", "Host: acme.example.com").WantTenant(t, "shared", "acme")
	if err := f.Check(kv.Delete("gateway/policies/small")); err == nil {
		t.Error("a limit that a tenant needs can be deleted")
	}
}

// A tenant's cluster also replaces one part of a split. Maintenance, affinity and Explain follow the choice.
func TestTenantClusterOfSplit(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	f.Put("gateway/clusters/canary", `{"destinations":{"a":"`+gatewaytest.Backend(t, "canary")+`"}}`)
	f.Put("gateway/routes/booking", `{"path":"/booking/{**rest}","split":[{"cluster":"booking","weight":1},{"cluster":"canary","weight":1}],"retry":{"attempts":1}}`)
	f.Put("gateway/clusters/acme-pool", `{"affinity":{"cookie":"pool"},"destinations":{"a":"`+gatewaytest.Backend(t, "acme")+`"}}`)
	var got []string
	for range 4 {
		e := f.ExplainRequest("GET http://acme.example.com/booking/1")
		i := slices.IndexFunc(e.Split, func(p gateway.SplitPart) bool { return p.Chosen })
		a := f.Get("/booking/1", "Host: acme.example.com")
		backend := a.Seen(t).Backend
		if want := map[string]string{"booking": "acme", "canary": "canary"}[e.Split[i].Cluster]; backend != want || e.Tenant != "acme" {
			t.Errorf("backend %s; explained as %+v", backend, e)
		}
		if (a.Cookie("pool") != nil) != (backend == "acme") {
			t.Errorf("backend %s: cookies %v", backend, a.Cookies())
		}
		got = append(got, backend)
	}
	if slices.Sort(got); strings.Join(got, " ") != "acme acme acme acme" {
		t.Errorf("requests went to %v", got)
	}
	f.Put("gateway/routes/booking", gatewaytest.OnCluster("/booking/{**rest}", "booking"))
	e := f.ExplainRequest("GET http://acme.example.com/booking/1")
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
	f.Put("gateway/maintenance/acme-pool", `{"enabled":true}`)
	f.Get("/booking/1", "Host: acme.example.com").WantProblem(t, 503, "maintenance")
	f.Get("/booking/1", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	f.Txn(kv.Delete("gateway/maintenance/acme-pool"), kv.Put("gateway/maintenance/booking", []byte(`{"enabled":true}`)))
	f.Get("/booking/1", "Host: acme.example.com").WantTenant(t, "acme", "acme")
	f.Get("/booking/1", "Host: globex.example.com").WantProblem(t, 503, "maintenance")
}

func TestLintTenants(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	if lines := f.Lint(); len(lines) > 0 {
		t.Errorf("found %v", lines)
	}
	typo := kv.Put("gateway/tenants/acme", []byte(`{"clusters":{"bookings":"acme-pool","booking":"acme-pool"}}`))
	const notice = `gateway/tenants/acme: clusters.bookings "acme-pool": has no effect: no route forwards to a cluster of this name`
	if found := f.LintWrite(typo); found.Error() != notice {
		t.Errorf("before the write: %v", found)
	}
	f.Put("gateway/tenants/acme", `{"clusters":{"bookings":"acme-pool"}}`)
	if lines := f.Lint(); len(lines) != 1 || !strings.HasPrefix(lines[0], `gateway/tenants/acme: clusters.bookings "acme-pool": has no effect`) {
		t.Errorf("found %v", lines)
	}
	f.Delete("gateway/config/tenancy")
	if lines := f.Lint(); len(lines) != 3 || !strings.HasPrefix(lines[1], `gateway/tenants/acme: has no effect`) {
		t.Errorf("without tenancy: %v", lines)
	}
}

// One of 10,000 tenants can change without a change of the others or of the routes.
func TestManyTenants(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	var ops []kv.Op
	for i := range 10_000 {
		ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/tenants/t%d", i)), fmt.Appendf(nil, `{"hosts":["t%d.test"],"clusters":{"booking":"acme-pool"}}`, i)))
		if len(ops) == 5000 {
			f.Txn(ops...)
			ops = nil
		}
	}
	f.Get("/booking/1", "Host: t9999.example.com").WantTenant(t, "acme", "t9999")
	f.Put("gateway/tenants/t77", `{"hosts":["other.test"]}`)
	f.Get("/booking/1", "Host: t77.test").WantTenant(t, "shared", "")
	f.Get("/booking/1", "Host: other.test").WantTenant(t, "shared", "t77")
	f.Get("/booking/1", "Host: t78.test").WantTenant(t, "acme", "t78")
}

func startLogged(t *testing.T, log *testutil.Log, use ...func(*gateway.Gateway)) *gatewaytest.Fixture {
	t.Helper()
	return gatewaytest.StartWith(t, gatewaytest.StoreOf(t), gateway.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}, use...)
}

func TestTenantOfToken(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/config/tenancy", `{}`)
	f.Put("gateway/clusters/booking", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shared")+`"}}`)
	f.Put("gateway/routes/booking", `{"path":"/booking","cluster":"booking","requireAuth":true,"requireTenant":true}`)
	f.Put("gateway/routes/open", gatewaytest.OnCluster("/open", "booking"))
	f.Put("gateway/tenants/globex", `{}`)
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("pool/1", "/pool", gatewaytest.Backend(t, "acme"), "claims", `[{"type":"role","value":"member"}]`)
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"pool"},"hosts":["acme.test"]}`)
	f.Get("/booking").WantProblem(t, 401, "token_missing")
	f.Get("/booking", gatewaytest.Bearer(issuer, nil)).WantProblem(t, 400, "tenant_missing")
	f.Get("/booking", gatewaytest.Bearer(issuer, map[string]any{"tenant_id": "globex"})).WantTenant(t, "shared", "globex")
	f.Get("/booking", gatewaytest.Bearer(issuer, map[string]any{"tenant_id": "acme"})).WantTenant(t, "acme", "acme")
	// The route asks for no token, but the instances of the tenant's cluster do.
	f.Get("/open", "Host: acme.test").WantProblem(t, 503, "route_quarantined")
	if e := f.ExplainRequest("GET http://acme.test/open"); e.Status != 503 || !strings.HasPrefix(e.Detail, "Tenant acme has its own cluster pool, which has instances that require a token") {
		t.Errorf("explained as %+v", e)
	}
	f.Get("/open").WantTenant(t, "shared", "")
}

// A service for forward authentication can name the tenant.
func TestTenantOfAuthenticationService(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Tenant-Id", r.Header.Get("X-Ask")) })
	const guarded = `{"path":"/guarded","cluster":"booking","forwardAuth":{"url":%q,"responseHeaders":[%q]}}`
	f.Put("gateway/routes/guarded", fmt.Sprintf(guarded, service, "X-Tenant-Id"))
	f.Get("/guarded", "X-Ask: ACME", "X-Tenant-Id: globex").WantTenant(t, "acme", "acme")
	f.Get("/guarded", "X-Ask: acme", "Host: globex.example.com").WantTenant(t, "shared", "globex") // the subdomain comes first
	f.Get("/guarded", "X-Ask: typo").WantProblem(t, 404, "tenant_unknown")
	f.Get("/guarded", "X-Tenant-Id: acme").WantTenant(t, "shared", "")
	f.Put("gateway/routes/guarded", fmt.Sprintf(guarded, service, "X-Other"))
	f.Get("/guarded", "X-Ask: acme").WantTenant(t, "shared", "")
}

// An operator's tenant replaces one of the file with the same id.
func TestTenantsOfFile(t *testing.T) {
	f := gatewaytest.Start(t, fmt.Sprintf(`
config: {tenancy: {domain: example.com}}
clusters: {own: {destinations: {a: '%s'}}}
routes: {r: {path: /r, backends: ['%s']}}
tenants:
  acme: {clusters: {r: own}, hosts: [acme.test]}
  globex: {}
`, gatewaytest.Backend(t, "own"), gatewaytest.Backend(t, "shared")))
	f.Get("/r", "Host: acme.test").WantTenant(t, "own", "acme")
	f.Get("/r", "Host: globex.example.com").WantTenant(t, "shared", "globex")
	f.Put("gateway/tenants/acme", `{"hosts":["other.test"]}`)
	f.Get("/r", "Host: acme.example.com").WantTenant(t, "shared", "acme")
	f.Get("/r", "Host: acme.test").WantTenant(t, "shared", "")
	f.Delete("gateway/tenants/acme")
	f.Get("/r", "Host: acme.test").WantTenant(t, "own", "acme")
	if err := f.Check(kv.Put("gateway/tenants/new", []byte(`{"hosts":["acme.test"]}`))); err == nil || !strings.Contains(err.Error(), `belongs to tenant "acme" too`) {
		t.Errorf("the host of a tenant of the file: %v", err)
	}
	bad := gatewaytest.Parse(t, "tenants:\n  acme: {clusters: {r: typo}}\n")
	if err := f.Gateway.SetStatic(bad); err == nil || !strings.Contains(err.Error(), `gateway.yaml:2:24: gateway/tenants/acme: clusters.r "typo": no such cluster`) {
		t.Errorf("a missing cluster: %v", err)
	}
}

// No request fails while a tenant moves from one cluster to another, and its old cluster is deleted.
func TestTenantMoves(t *testing.T) {
	t.Parallel()
	f := gatewaytest.StartTenants(t, `{"domain":"example.com"}`)
	address := gatewaytest.Backend(t, "acme")
	done, clients := make(chan struct{}), sync.WaitGroup{}
	for range 4 {
		clients.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if a := f.Get("/booking/1", "Host: acme.example.com"); a.StatusCode != 200 || !strings.Contains(a.Body, `"Backend":"acme"`) {
					t.Errorf("got %d %s", a.StatusCode, a.Body)
					return
				}
			}
		})
	}
	before := "acme-pool"
	for i := range 200 {
		next := fmt.Sprintf("pool-%d", i%3)
		f.Txn(kv.Put(kv.Key("gateway/clusters/"+next), fmt.Appendf(nil, `{"destinations":{"a":%q}}`, address)),
			kv.Put("gateway/tenants/acme", fmt.Appendf(nil, `{"clusters":{"booking":%q}}`, next)),
			kv.Delete(kv.Key("gateway/clusters/"+before)))
		before = next
	}
	close(done)
	clients.Wait()
}
