package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

const byKey = `credentials: {apiKey: {}}`

// consumers has a key for the routes shop and admin, and one for the route users.
var consumers = fmt.Sprintf("consumers:\n  ann: {keys: [%q], routes: [shop, admin]}\n  bob: {keys: [%q], routes: [users]}\n", gatewaytest.KeyHash("ann"), gatewaytest.KeyHash("bob"))

func TestAnnouncementKeepsRestrictionsOfFile(t *testing.T) {
	t.Parallel()
	service, auth := gatewaytest.Backend(t, "service"), gatewaytest.StartAuthService(t)
	for _, c := range []struct {
		restriction string
		status      int
		admitted    []string // fields of a request that is admitted; nil: there is none
	}{
		{byKey, 401, []string{"X-API-Key: ann"}},
		{"requireAuth: true", 401, []string{"token"}},
		{"auth: {claims: [{type: role, value: admin}]}", 401, []string{"token"}},
		{fmt.Sprintf("forwardAuth: {url: %q}", auth.URL), 302, []string{"Cookie: user=ann"}},
		{"ipAllowList: [10.0.0.0/8]", 403, []string{"X-Forwarded-For: 10.0.0.1"}},
		{"clients: [10.0.0.0/8]", 403, []string{"X-Forwarded-For: 10.0.0.1"}},
		{"ipDenyList: [127.0.0.0/8]", 403, []string{"X-Forwarded-For: 10.0.0.1"}},
		{"requireTenant: true", 400, []string{"Host: acme.t.test"}},
		{"methods: [POST], " + byKey, 401, []string{"X-API-Key: ann"}},
	} {
		f, issuer := gatewaytest.StartIssuer(t, fmt.Sprintf(`
config: {auth: %s, headers: {trustedProxies: [loopback]}, tenancy: {domain: t.test, acceptUnknown: true}}
routes:
  shop: {path: "/shop/{**r}", backends: ["http://127.0.0.1:1"], %[2]s}
  admin: {pathRegex: "/admin/.*", backends: ["http://127.0.0.1:1"], %[2]s}
`, gatewaytest.Provider(""), c.restriction)+consumers)
		if c.admitted[0] == "token" {
			c.admitted[0] = gatewaytest.Bearer(issuer, map[string]any{"role": "admin"})
		}
		a := gatewaytest.AnnounceTo(t, f)
		a.Announce("shop/1", "/shop/{**r}", service)
		a.Announce("users/1", "/admin/users/{**r}", service)
		a.Announce("open/1", "/open", service)
		for path, guard := range map[string]string{"/shop/x": "shop", "/admin/users/1": "admin"} {
			if got := a.Get(path); got.StatusCode != c.status {
				t.Errorf("%s: %s without credentials: got %d %s, want %d", c.restriction, path, got.StatusCode, got.Body, c.status)
			}
			if got := a.Get(path, c.admitted...); got.StatusCode != 200 || got.Seen(t).Backend != "service" {
				t.Errorf("%s: %s with %q: got %d %s, want the service's response", c.restriction, path, c.admitted, got.StatusCode, got.Body)
			}
			if e, _ := a.Gateway.Table().Explain(gateway.Question{URL: path}); e.RestrictedBy != guard || !strings.Contains(noteOf(e, "inherited restrictions"), guard) {
				t.Errorf("%s: the explanation of %s doesn't name route %s: %+v", c.restriction, path, guard, e)
			}
		}
		a.Get("/open").Seen(t)
	}
}

func TestWhichRouteGuardsAnAnnouncement(t *testing.T) {
	t.Parallel()
	service := gatewaytest.Backend(t, "service")
	for _, c := range []struct {
		name, routes  string
		id, announced string
		want          map[string]int // by target and header
	}{
		{
			"a consumer needs the restricted route", `admin: {path: "/admin/{**r}", respond: {}, KEY}`, "users", "/admin/users",
			map[string]int{"/admin/users X-API-Key: ann": 200, "/admin/users X-API-Key: bob": 403},
		},
		{
			"the same id under another path", `shop: {path: "/shop/{**r}", respond: {}, KEY}, all: {path: "/{**r}", respond: {}}`, "shop", "/store",
			map[string]int{"/store": 401, "/store X-API-Key: ann": 200, "/shop/x": 404, "/other": 200},
		},
		{
			"an open route comes first", `all: {path: "/{**r}", respond: {}, KEY}, public: {path: "/public/{**r}", respond: {}, allowAnonymous: true}`, "docs", "/public/docs",
			map[string]int{"/public/docs": 200, "/other": 401},
		},
		{
			"the open route is replaced", `all: {path: "/{**r}", respond: {}, KEY}, public: {path: "/public/{**r}", respond: {}, allowAnonymous: true}`, "public", "/public/{**r}",
			map[string]int{"/public/docs": 200},
		},
		{
			"only some requests are taken", `admin: {path: "/{app}/admin/{**r}", order: 1, respond: {}, KEY}`, "shop", "/shop/{**r}",
			map[string]int{"/shop/x": 200, "/shop/admin/x": 401, "/shop/%61dmin": 401, "/shop/admin%2Fx": 400, "/shop/admin;a/x": 400},
		},
		{
			"only one host is restricted", `admin: {path: "/{**r}", order: 1, hosts: [in.test], respond: {}, KEY}`, "shop", "/shop",
			map[string]int{"/shop": 200, "/shop Host: in.test": 401},
		},
		{
			"case is ignored", `admin: {path: "/admin/{**r}", caseInsensitive: true, respond: {}, KEY}`, "users", "/ADMIN/users",
			map[string]int{"/ADMIN/users": 401},
		},
		{
			"other clients don't escape to a catch-all", `admin: {path: "/admin/{**r}", clients: [10.0.0.0/8], respond: {}}, all: {path: "/{**r}", respond: {}}`, "users", "/admin/users",
			map[string]int{"/admin/users": 403},
		},
		{
			"other clients have their own route", `beta: {path: "/app/{**r}", clients: [10.0.0.0/8], respond: {}}, app: {path: "/app/{**r}", respond: {}}`, "api", "/app/api",
			map[string]int{"/app/api": 200},
		},
		{
			"a deny list", `all: {path: "/{**r}", ipDenyList: [10.0.0.1], respond: {}}`, "shop", "/shop",
			map[string]int{"/shop": 200},
		},
		{"a fixed rejection", `admin: {path: "/admin/{**r}", respond: {status: 403}}`, "users", "/admin/users", map[string]int{"/admin/users": 403}},
		{"a default rejection", `all: {path: "/{**r}", respond: {status: 403}}`, "shop", "/shop", map[string]int{"/shop": 200}},
		{"a disabled id", `shop: {enabled: false}`, "shop", "/shop", map[string]int{"/shop": 404}},
		{"the merged document", "}\nconfig: {openapi: {requireAuth: true}, auth: " + gatewaytest.Provider(""), "doc", "/openapi.json", map[string]int{"/openapi.json": 401}},
	} {
		f, _ := gatewaytest.StartIssuer(t, consumers+"routes: {"+strings.ReplaceAll(c.routes, "KEY", byKey)+"}")
		a := gatewaytest.AnnounceTo(t, f)
		a.Announce(c.id+"/1", c.announced, service)
		for request, want := range c.want {
			parts := strings.SplitN(request, " ", 2)
			if got := a.Get(parts[0], parts[1:]...); got.StatusCode != want {
				t.Errorf("%s: %s: got %d %s, want %d", c.name, request, got.StatusCode, got.Body, want)
			}
		}
	}
}

func TestAnnouncementAddsItsOwnClaims(t *testing.T) {
	t.Parallel()
	f, issuer := gatewaytest.StartIssuer(t, `{config: {auth: `+gatewaytest.Provider("")+`}, routes: {shop: {path: /shop, respond: {}, auth: {claims: [{type: a}]}}}}`)
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("shop/1", "/shop", gatewaytest.Backend(t, "shop"), "claims", `[{"type":"b"}]`)
	a.Get("/shop", gatewaytest.Bearer(issuer, map[string]any{"a": 1})).WantProblem(t, 403, "claim_missing")
	a.Get("/shop", gatewaytest.Bearer(issuer, map[string]any{"b": 1})).WantProblem(t, 403, "claim_missing")
	a.Get("/shop", gatewaytest.Bearer(issuer, map[string]any{"a": 1, "b": 1})).Seen(t)

	a.Announce("shop/1", "/shop", gatewaytest.Backend(t, "shop"), "allowAnonymous", "true")
	a.Get("/shop").WantProblem(t, 401, "token_missing")
	if open := a.Gateway.Table().Exposure().Open; len(open) > 0 {
		t.Errorf("routes that count as open: %q", open)
	}
	a.Put("gateway/config/auth", `{"providers":7}`)
	a.Get("/shop").WantProblem(t, 503, "route_quarantined")
}

func TestRestrictionsFollowChanges(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("users/1", "/admin/users", gatewaytest.Backend(t, "users"))
	for _, step := range []struct {
		fields string
		want   int
	}{
		{`"clients":["10.0.0.0/8"]`, 403},
		{`"clients":["127.0.0.0/8"]`, 200},
		{`"ipDenyList":["10.0.0.0/8"]`, 200},
		{`"ipDenyList":["127.0.0.0/8"]`, 403},
		{`"description":"open"`, 200},
	} {
		a.Put("gateway/routes/admin", `{"path":"/admin/{**r}","respond":{},`+step.fields+`}`)
		if got := a.Get("/admin/users"); got.StatusCode != step.want {
			t.Errorf("%s: got %d %s, want %d", step.fields, got.StatusCode, got.Body, step.want)
		}
	}
}

func TestLastGoodVersionMustBeAsStrict(t *testing.T) {
	t.Parallel()
	const fault = `"errorPages":{"pages":{"401":{"file":"/outside/401.html"}}}`
	for _, c := range []struct {
		before, after string
		want          int
	}{
		{`"order":0`, `"order":1`, 200},
		{`"order":0`, `"credentials":{"apiKey":{}}`, 503},
		{`"order":0`, `"requireAuth":true`, 503},
		{`"order":0`, `"ipDenyList":["127.0.0.1"]`, 503},
		{`"order":0`, `"methods":["POST"]`, 503},
		{`"order":0`, `"enabled":false`, 404},
		{`"ipAllowList":["127.0.0.0/8"]`, `"ipAllowList":["127.0.0.0/8"]`, 200},
		{`"ipAllowList":["127.0.0.0/8"]`, `"ipAllowList":["127.0.0.0/8","10.0.0.1"]`, 200},
		{`"ipAllowList":["127.0.0.0/8"]`, `"ipAllowList":["127.9.9.9"]`, 503},
		{`"requireAuth":true`, `"auth":{"claims":[{"type":"role"}]}`, 503},
		{`"requireAuth":true,"auth":{"provider":"other"}`, `"requireAuth":true`, 503},
		{`"requireAuth":true`, `"order":0`, 401},
	} {
		f, _ := gatewaytest.StartIssuer(t, `config: {auth: {providers: {main: {authority: "https://issuer.test"}, other: {authority: "https://other.test"}}}}`)
		f.Put("gateway/routes/r", `{"path":"/r","respond":{},`+c.before+`}`)
		f.Put("gateway/routes/r", `{"path":"/r","respond":{},`+c.after+`,`+fault+`}`)
		if got := f.Get("/r"); got.StatusCode != c.want {
			t.Errorf("from %s to %s: got %d %s, want %d", c.before, c.after, got.StatusCode, got.Body, c.want)
		}
	}
}

func TestBlockedRouteKeepsItsPrecedence(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes: {a: {path: /r, respond: {}}}`)
	f.Put("gateway/routes/b", `{"path":"/r","methods":["POST"],"cluster":"missing","credentials":{"basic":true}}`)
	f.Ask("POST", "/r").WantProblem(t, 503, "route_quarantined")
	if got := f.Get("/r"); got.StatusCode != 200 {
		t.Errorf("GET: got %d, want 200", got.StatusCode)
	}
}

func TestLastGoodSectionMustBeAsStrict(t *testing.T) {
	t.Parallel()
	f, _ := gatewaytest.StartIssuer(t, `config: {auth: `+gatewaytest.Provider("")+`}`)
	f.Put("gateway/config/openapi", `{}`)
	f.Put("gateway/config/openapi", `{"cacheTtl":"never"}`)
	if got := f.Get("/openapi.json"); got.StatusCode != 200 {
		t.Errorf("with the last good version: got %d, want 200", got.StatusCode)
	}
	f.Put("gateway/config/openapi", `{"cacheTtl":"never","requireAuth":true}`)
	f.Get("/openapi.json").WantProblem(t, 404, "no_route")

	f.Put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	f.Put("gateway/config/access", `{}`)
	f.Put("gateway/config/access", `{"ipDenyList":["127.0.0.1"],"schema":2}`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
}

func TestEmptyCredentialsAreRejected(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes: {r: {path: /r, respond: {}, credentials: {apiKey: {query: key}}}}`)
	f.Put("gateway/consumers/unset", `{"keys":["`+gatewaytest.KeyHash("")+`"]}`)
	f.Get("/r", "X-API-Key: ").WantProblem(t, 401, "credentials_wrong")
	f.Get("/r?key=").WantProblem(t, 401, "credentials_wrong")
	if notices := f.Gateway.Table().Exposure().Notices; len(notices) != 1 || notices[0].Field != "keys[0]" {
		t.Errorf("got the notices %v, want one about the key", notices)
	}
}

func TestOwnershipViolations(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes:
  pay: {path: "/pay/{**r}", respond: {}, `+byKey+`}
  help: {path: "/pay/help/{**r}", respond: {}}
  old: {pathRegex: "/old/v[0-9]+", respond: {}, clients: [10.0.0.0/8]}
  wiki: {path: "/{**r}", hosts: ["*.in.test"], order: 5, respond: {}, ipAllowList: [10.0.0.0/8]}
  team-own: {path: "/own/{**r}", hosts: [out.test], respond: {}, `+byKey+`}`)
	f.Put("gateway/routes/team-placed", `{"path":"/pay/placed","respond":{},"ipDenyList":["10.0.0.1"]}`)
	for _, c := range []struct{ id, fields, from string }{
		{"team", `"path":"/team/{**r}","hosts":["out.test"]`, ""},
		{"team", `"path":"/team/{**r}"`, "wiki"},
		{"team", `"path":"/pay/{**r}","order":-1`, "pay"},
		{"team", `"path":"/pay/x","order":6`, ""},
		{"team", `"path":"/{**r}","hosts":["out.test"]`, "old"},
		{"team", `"path":"/PAY/x","caseInsensitive":true,"hosts":["out.test"]`, "pay"},
		{"team", `"pathRegex":"/pay/.*","hosts":["out.test"]`, "pay"},
		{"team", `"pathRegex":"/team/.*","hosts":["out.test"]`, ""},
		{"team", `"pathRegex":"/team/x|/pay/x","hosts":["out.test"]`, "old"},
		{"team", `"path":"/old/v1","hosts":["out.test"]`, "old"},
		{"team", `"path":"/pay/help/team","hosts":["out.test"]`, ""},
		{"team", `"path":"/own/x","hosts":["out.test"]`, ""},
		{"team-placed", `"path":"/pay/placed","ipDenyList":["10.0.0.1"],"description":"new"`, ""},
		{"team-placed", `"path":"/pay/placed"`, "pay"},
		{"team-placed", `"path":"/pay/moved","ipDenyList":["10.0.0.1"],"errorPages":{"pages":{"404":"/outside"}}`, "pay"},
	} {
		wantOwnershipViolation(f, "routes/"+c.id, `{"respond":{},`+c.fields+`}`, c.from)
	}
}

// wantOwnershipViolation checks a write by the owner of the keys whose ids begin with team. from is "" if it takes no requests.
func wantOwnershipViolation(f *gatewaytest.Fixture, key, value, from string) {
	f.T.Helper()
	view := f.Store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put(kv.Key("gateway/"+key), []byte(value))}})
	if err != nil {
		f.T.Fatal(err)
	}
	candidate, err := view.Apply(commit)
	if err != nil {
		f.T.Fatal(err)
	}
	got, err := f.Gateway.OwnershipViolations(view, candidate, plan.Writer{Owns: func(key string) bool { return strings.Contains(key, "/team") }})
	if err != nil || (len(got) == 0) != (from == "") || !strings.Contains(got.Error(), from) {
		f.T.Errorf("%s %s: got %q, %v; want an intrusion into %q", key, value, got, err, from)
	}
}

func TestOwnershipViolationsIntoRestrictionsFromElsewhere(t *testing.T) {
	t.Parallel()
	const pay = `routes: {pay: {path: "/pay/{**r}", respond: {}}}`
	required := pay + "\nconfig: {auth: " + gatewaytest.Provider(`,"mode":"required"`) + "}"
	tenants := pay + "\nconfig: {tenancy: {required: true}}"
	denied := `routes: {all: {path: "/{**r}", respond: {}, ipDenyList: [10.0.0.1]}}`
	for _, c := range []struct{ file, fields, from string }{
		{required, `"path":"/pay/x"`, ""},
		{required, `"path":"/pay/x","allowAnonymous":true`, "routes/pay"},
		{required, `"path":"/pay/x","forwardAuth":{"url":"http://a.test"}`, "routes/pay"},
		{required, `"path":"/team","allowAnonymous":true`, ""},
		{required, `"path":"/billing/x"`, "routes/billing"},
		{required, `"path":"/billing/x/{**r}","auth":{"claims":[{"type":"role"}]}`, ""},
		{required, `"path":"/billing/x","auth":{"claims":[{"type":"role"}]}`, "routes/billing"}, // the service would get its check below that path
		{tenants, `"path":"/pay/x"`, ""},
		{tenants, `"path":"/pay/x","requireTenant":false`, "routes/pay"},
		{denied, `"path":"/team"`, "routes/all"},
		{denied, `"path":"/team","ipDenyList":["10.0.0.0/8"]`, ""},
		{`routes: {in: {path: "/in/{**r}", respond: {}, clients: [10.0.0.0/8]}}`, `"path":"/in/{**r}","order":5`, "routes/in"},
		{`routes: {in: {path: "/in/{**r}", respond: {}, clients: [10.0.0.0/8]}}`, `"path":"/{**r}"`, ""},
	} {
		f, _ := gatewaytest.StartIssuer(t, c.file)
		gatewaytest.AnnounceTo(t, f).Announce("billing/1", "/billing/{**r}", "http://127.0.0.1:1", "claims", `[{"type":"role"}]`)
		wantOwnershipViolation(f, "routes/team", `{"respond":{},`+c.fields+`}`, c.from)
	}
}

func TestOwnershipViolationsIntoTenants(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `{config: {tenancy: {domain: t.test}}, tenants: {acme: {hosts: ["*.acme.test"]}}}`)
	for host, from := range map[string]string{
		"team.test": "", "team.t.test": "", "acme.t.test": "t.test", "*.t.test": "t.test", "*.test": "t.test", "www.acme.test": "tenants/acme",
	} {
		wantOwnershipViolation(f, "tenants/team", `{"hosts":["`+host+`"]}`, from)
	}
	f.Put("gateway/tenants/team", `{"hosts":["old.t.test"]}`)
	wantOwnershipViolation(f, "tenants/team", `{"hosts":["old.t.test","team.test"]}`, "")
}

func TestUnenforced(t *testing.T) {
	t.Setenv("OFFICE", "10.1.2.3")
	table := gatewaytest.Start(t, `
config: {access: {ipAllowList: [10.0.0.1]}}
routes: {r: {path: /r, respond: {}, ipAllowList: ["${OFFICE}"]}}
consumers: {c: {routes: [a, b]}}`).Gateway.Table()
	bytesOf := func(s string) []byte {
		if s == "" {
			return nil
		}
		return []byte(s)
	}
	for _, c := range []struct{ key, before, after, want string }{
		{"config/access", "", `{"ipDenyList":["10.0.0.2"]}`, `ipAllowList "10.0.0.1/32": is no longer enforced`},
		{"config/access", `{"ipAllowList":["10.0.0.1"]}`, "", ""},
		{"config/access", `{"ipAllowList":["10.0.0.1"],"ipDenyList":["10.0.0.2"]}`, "", `ipDenyList "10.0.0.2/32": is no longer enforced`},
		{"routes/r", "", `{"path":"/r","respond":{}}`, "ipAllowList: is no longer enforced"},
		{"routes/r", "", `{"enabled":false}`, "ipAllowList: is no longer enforced"},
		{"routes/new", "", `{"path":"/r","respond":{},"allowAnonymous":true}`, ""},
		{"routes/gone", `{"path":"/r","respond":{},"requireAuth":true}`, "", "requireAuth: is no longer enforced"},
		{"consumers/c", `{"routes":["a"]}`, "", `routes "b": was rejected, and is now allowed`},
		{"consumers/gone", `{"routes":["a"]}`, "", ""},
		{"tenants/acme", `{"clusters":{"a":"b"}}`, "", `clusters "a=b": is no longer enforced`},
		{"config/tenancy", `{}`, "", "tenants are no longer told apart"},
		{"config/tenancy", `{}`, `{"enabled":false}`, "tenants are no longer told apart"},
	} {
		got := table.Unenforced("gateway/"+c.key, bytesOf(c.before), bytesOf(c.after))
		if (len(got) == 0) != (c.want == "") || !strings.Contains(got.Error(), c.want) {
			t.Errorf("%s from %q to %q: got %q, want %q", c.key, c.before, c.after, got, c.want)
		}
	}
}
