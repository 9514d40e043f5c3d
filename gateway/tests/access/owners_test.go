package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

// ownsOwn is for a token that has the keys of all kinds whose ids begin with own, and some that apply to all routes.
func ownsOwn(key string) bool {
	return strings.Contains(key, "/own") || key == "gateway/config/cors" || key == plan.MaintenanceKey || key == "gateway/maintenance/shop"
}

var (
	withPrefixes = plan.Writer{Owns: ownsOwn}
	withHost     = plan.Writer{Owns: ownsOwn, Hosts: []string{"Own.test", "*.own.test", "127.0.0.1"}}
	withPath     = plan.Writer{Owns: ownsOwn, Paths: []string{"/own/**"}}
	withBoth     = plan.Writer{Owns: ownsOwn, Hosts: []string{"www.test"}, Paths: []string{"/own/**"}}
)

const ownersFile = `
config: {tenancy: {domain: t.test}, acme: {hosts: [ordered.test]}}
policies: {shared: {limit: 9, by: all}, unused: {limit: 9, by: all}, each: {limit: 9, by: route}, caller: {limit: 9, by: caller}, client: {limit: 9}}
clusters: {shop: {destinations: {a: "http://127.0.0.1:9000"}}, globex: {destinations: {a: "http://10.0.0.2"}}}
tenants: {globex: {aliases: [gx], hosts: [globex.test], clusters: {shop: globex}}}
consumers: {ann: {username: ann@a.test, limits: {rate: own-plan}}}
listeners: {internal: {address: "http://127.0.0.1:9001"}}
routes:
  www: {hosts: [www.test], path: "/{**r}", cluster: shop, limits: {rate: shared}, mirror: {cluster: own-copies, percent: 1}}
  status: {hosts: [own.test], path: /status, cluster: shop}
  admin: {hosts: [admin.test, "*.in.test", console.t.test], path: "/admin/{**r}", cluster: shop, ipAllowList: [10.0.0.0/8]}
  office: {hosts: [www.test], path: "/office/{**r}", cluster: shop, clients: [10.0.0.0/8]}
  reports: {hosts: [www.test], path: /reports, order: 1, cluster: shop, listeners: [internal]}
  payroll: {hosts: [payroll.test], path: /payroll, cluster: shop, listeners: [internal]}`

func startOwners(t *testing.T) *gatewaytest.Fixture {
	return gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ownersFile), Secrets: gatewaytest.PlainSecrets{}})
}

// viewAfter returns the store's view with a write applied. changed is false if the write has no effect.
func viewAfter(f *gatewaytest.Fixture, ops ...kv.Op) (_ kv.View, changed bool) {
	f.T.Helper()
	view := f.Store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	gatewaytest.MustSucceed(f.T, err)
	if commit.Rev.IsZero() {
		return view, false
	}
	view, err = view.Apply(commit)
	gatewaytest.MustSucceed(f.T, err)
	return view, true
}

// wantRefusal checks a write, or a deletion if value is "". want is a part of the faults, or "" if there must be none.
func wantRefusal(f *gatewaytest.Fixture, w plan.Writer, key, value, want string) {
	f.T.Helper()
	op := kv.Put(kv.Key("gateway/"+key), []byte(value))
	if value == "" {
		op = kv.Delete(op.Key)
	}
	candidate, _ := viewAfter(f, op)
	got, err := f.Gateway.OwnershipViolations(f.Store.View(), candidate, w)
	if err != nil || (len(got) == 0) != (want == "") || !strings.Contains(got.Error(), want) {
		f.T.Errorf("hosts %v, paths %v: %s %.200s: got %q, %v; want %q", w.Hosts, w.Paths, key, value, got, err, want)
	}
}

func TestTeamsRouteKeepsItsListener(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	route := func(fields string) string { return `{"hosts":["a.own.test"],"path":"/x",` + fields + `}` }
	f.Put("gateway/listeners/second", `{"address":"http://127.0.0.1:9003"}`)
	f.Put("gateway/routes/own", route(`"respond":{},"listeners":["internal"]`))
	wantRefusal(f, withHost, "routes/own", route(`"respond":{"status":204},"listeners":["internal"]`), "")
	wantRefusal(f, withHost, "routes/own", route(`"respond":{},"listeners":["internal","second"]`), "gateway/listeners/second")
	wantRefusal(f, withHost, "routes/own", `{"hosts":["new.test"],"path":"/x","respond":{},"listeners":["internal"]}`, "outside the token's hosts")
	wantRefusal(f, withHost, "routes/own-too", `{"hosts":["b.own.test"],"path":"/x","respond":{},"listeners":["internal"]}`, "gateway/listeners/internal")

	// Other references are checked again, although the stored route has them.
	f.Put("gateway/routes/own", route(`"cluster":"shop","listeners":["internal"]`))
	wantRefusal(f, withHost, "routes/own", route(`"cluster":"shop","listeners":["internal"],"timeout":"1m"`), "gateway/clusters/shop")
}

func TestClaimsAndReferencesOfRoutes(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	const ownHost = `"hosts":["own.test"],"path":"/x",`
	for _, c := range []struct {
		writer       plan.Writer
		fields, want string
	}{
		{withPrefixes, `"hosts":["www.test"],"path":"/x","cluster":"globex"`, ""},
		{withPrefixes, `"hosts":["www.test"],"path":"/office/x","cluster":"shop"`, "routes/office"},
		{withPrefixes, `"hosts":["www.test"],"path":"/reports","cluster":"shop"`, "routes/reports"},
		{withPrefixes, `"hosts":["payroll.test"],"path":"/x","cluster":"shop"`, "would publish the host"},
		{withPrefixes, ownHost + `"cluster":"shop","limits":{"secondRate":"Shared"}`, "would use up the counts"},
		{withPrefixes, ownHost + `"cluster":"shop","limits":{"rate":"unused"}`, ""},
		{withPrefixes, ownHost + `"cluster":"shop","serveProbePaths":true`, "probes"},
		{withPrefixes, ownHost + `"static":{"directory":"/srv"}`, ""},
		{withPrefixes, ownHost + `"cluster":"shop",` + gatewaytest.WithSecret, "refers to gateway/secrets/api"},

		{withHost, `"hosts":["own.test","a.own.test"],"pathRegex":"/.*","respond":{},"serveProbePaths":true,"listeners":["https"]`, ""},
		{withHost, `"enabled":false`, ""},
		{withHost, `"path":"/x","respond":{}`, "hosts: is missing"},
		{withHost, `"hosts":["own.test","*.test"],"path":"/x","respond":{}`, "outside the token's hosts"},
		{withHost, `"hosts":["own.test"],"path":"/{**r}","order":-1,"respond":{}`, "routes/status"},
		{withHost, `"hosts":["127.0.0.1"],"path":"/{**r}","respond":{},"serveProbePaths":true`, "probes"},
		{withHost, ownHost + `"cluster":"shop"`, "gateway/clusters/shop"},
		{withHost, ownHost + `"split":[{"cluster":"own","weight":1},{"cluster":"shop","weight":0}]`, "gateway/clusters/shop"},
		{withHost, ownHost + `"cluster":"own","mirror":{"cluster":"shop"}`, "gateway/clusters/shop"},
		{withHost, ownHost + `"respond":{},"forwardAuth":{"cluster":"shop"}`, "gateway/clusters/shop"},
		{withHost, ownHost + `"respond":{},"forwardAuth":{"url":"http://a.test","responseHeaders":["x-tenant-id"]}`, "any tenant"},
		{withHost, ownHost + `"respond":{},"forwardAuth":{"url":"http://a.test"},"limits":{"rate":"caller"}`, "counts of others"},
		{withHost, ownHost + `"respond":{},"auth":{"provider":"main"},"limits":{"rate":"caller","secondRate":"each"}`, ""},
		{withHost, ownHost + `"respond":{},"limits":{"rate":"unused"}`, "counts of others"},
		{withHost, ownHost + `"respond":{},"limits":{"rate":"client"},"listeners":["https"]`, ""},
		{withHost, ownHost + `"respond":{},"limits":{"rate":"each"},"listeners":["own"]`, ""},
		{withHost, ownHost + `"respond":{},"limits":{"rate":"client"},"listeners":["own"]`, "counts of others"},
		{withHost, ownHost + `"respond":{},"limits":{"rate":"caller"},"listeners":["own"]`, "counts of others"},
		{withHost, ownHost + `"respond":{},"listeners":["internal"]`, "gateway/listeners/internal"},
		{withHost, ownHost + `"static":{"directory":"/srv"}`, "static.directory"},
		{withHost, ownHost + `"respond":{},"errorPages":{"pages":{"404":{"file":"/srv/a"}}}`, "errorPages.pages.404.file"},

		{withBoth, `"hosts":["www.test"],"path":"/own/{**r}","respond":{}`, ""},
		{withBoth, `"hosts":["www.test"],"path":"/{first}/x","respond":{}`, "outside the token's paths"},
		{withBoth, `"hosts":["www.test"],"path":"/own/x","caseInsensitive":true,"respond":{}`, "outside the token's paths"},
		{withBoth, `"hosts":["www.test"],"pathRegex":"/own/x|/y","respond":{}`, "outside the token's paths"},
		{withPath, `"path":"/own/x","respond":{}`, ""},
		{withPath, `"path":"/own/x","order":-1,"respond":{}`, "routes/www"},
		{withPath, `"hosts":["www.test"],"path":"/own/x","respond":{}`, "the token has no hosts"},
		{plan.Writer{Owns: ownsOwn, Paths: []string{"own"}}, `"path":"/own","respond":{}`, "must begin with /"},
		{plan.Writer{Owns: ownsOwn, Paths: []string{"/own/*"}}, `"path":"/own","respond":{}`, "write /** for"},
	} {
		wantRefusal(f, c.writer, "routes/own", "{"+c.fields+"}", c.want)
	}
}

func TestTeamCannotNameTenantsOfLaterTenancy(t *testing.T) {
	t.Parallel()
	const route = `{"hosts":["own.test"],"path":"/x","respond":{},"forwardAuth":{"url":"http://a.test","responseHeaders":["X-Tenant-Id"]}}`
	f := startOwners(t)
	for _, tenancy := range []string{`{"enabled":false}`, `{"header":"X-Org"}`} {
		f.Put("gateway/config/tenancy", tenancy)
		wantRefusal(f, withHost, "routes/own", route, "any tenant")
	}
}

func TestClaimsAndReferencesOfOtherKeys(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	const destination = `{"destinations":{"a":"http://10.0.0.3"}}`
	for _, c := range []struct {
		writer           plan.Writer
		key, value, want string
	}{
		{withPrefixes, "tenants/own", `{"hosts":["own.t.test","new.test"],"aliases":["new"],"clusters":{"a":"shop"}}`, ""},
		{withPrefixes, "tenants/own", `{"hosts":["www.test"]}`, "www.test from gateway/routes/"},
		{withPrefixes, "tenants/own", `{"hosts":["a.in.test"]}`, "routes/admin"},
		{withPrefixes, "tenants/own", `{"hosts":["payroll.test"]}`, "routes/payroll"},
		{withPrefixes, "tenants/own", `{"hosts":["10.0.0.1"]}`, "address of the nodes"},
		{withPrefixes, "tenants/own", `{"aliases":["GX"]}`, "another tenant has"},
		{withPrefixes, "tenants/own", `{"aliases":["console"]}`, "routes/admin"},
		{withPrefixes, "tenants/own", `{"clusters":{"shop":"globex"}}`, "another tenant's own cluster"},
		{withHost, "tenants/own", `{"hosts":["a.own.test"],"aliases":["own-2"]}`, ""},
		{withHost, "tenants/own", `{"aliases":["new"]}`, "gateway/tenants/new"},
		{withBoth, "tenants/own", `{"hosts":["www.test"]}`, "outside the token's paths"},

		{withPrefixes, "consumers/own", `{"username":"bob@a.test"}`, ""},
		{withPrefixes, "consumers/own", `{"username":"Ann@a.test"}`, "a consumer outside"},
		{withHost, "consumers/own", `{"routes":["own-*"],"tenant":"own","limits":{"rate":"caller"}}`, ""},
		{withHost, "consumers/own", `{"routes":["o*"]}`, "gateway/routes/o*"},
		{withHost, "consumers/own", `{}`, "gateway/routes/*"},

		{withPrefixes, "clusters/own", destination, ""},
		{withPrefixes, "clusters/own", `{"discover":{"dns":{"srv":"_a._tcp.a.test"}}}`, "credentials of the nodes"},
		{withPrefixes, "clusters/own-copies", destination, "routes/www already refers to"},
		{withPrefixes, "policies/own-plan", `{"limit":1,"by":"caller"}`, "a consumer outside the token's prefixes already refers to"},

		{withPrefixes, "listeners/own", `{"address":"http://127.0.0.1:9002"}`, ""},
		{withPrefixes, "listeners/own", `{"address":"http://:9001"}`, "port of gateway/listeners/internal"},
		{withPrefixes, "listeners/own", `{"address":"http://:9000"}`, "backend of gateway/clusters/shop"},
		{withPrefixes, "listeners/own", `{"address":"http://:9002","edge":{"rate":"shared"}}`, "counts of others"},
		{withHost, "listeners/own", `{"address":"http://:9002","edge":{"rate":"client"}}`, "counts of others"},

		{withPrefixes, "config/cors", `{"origins":["https://a.test"]}`, ""},
		{withHost, "config/cors", `{"origins":["https://a.test"]}`, "applies to all hosts"},
		{withHost, "maintenance", `{"enabled":true}`, "applies to all hosts"},
		{withPrefixes, "maintenance/shop", `{"enabled":true}`, ""},
		{withHost, "maintenance/shop", `{"enabled":true}`, "outside the token's prefixes"},
		{withHost, "maintenance/own", `{"enabled":true}`, ""},
	} {
		wantRefusal(f, c.writer, c.key, c.value, c.want)
	}
}

func TestClaimsOfCertificates(t *testing.T) {
	t.Parallel()
	f, authority := startOwners(t), certstest.NewAuthority(t, "Test CA")
	value := func(host, fields string) string {
		pair := authority.Issue(t, host)
		return fmt.Sprintf(`{"cert":%q,"key":%q%s}`, append(pair.CertPEM(), authority.Chain()...), pair.KeyPEM(), fields)
	}
	f.Put("gateway/certs/wide", value("*.wide.test", ""))
	f.Put("gateway/certs/own-placed", value("www.test", ""))
	f.Put("gateway/tenants/own", `{"hosts":["own.wide.test"]}`)
	withAll := plan.Writer{Owns: func(key string) bool { return strings.HasPrefix(key, plan.CertificatePrefix) }}
	for _, c := range []struct {
		writer                 plan.Writer
		id, host, fields, want string
	}{
		{withPrefixes, "own", "new.test", "", ""},
		{withPrefixes, "own", "own.wide.test", "", ""},
		{withPrefixes, "own-placed", "www.test", "", ""},
		{withPrefixes, "own", "www.test", "", "www.test from gateway/routes/"},
		{withPrefixes, "own", "a.wide.test", "", "certs/wide"},
		{withPrefixes, "own", "ordered.test", "", "config/acme"},
		{withPrefixes, "own", "new.test", `,"hosts":["globex.test"]`, "tenants/globex"},
		{withPrefixes, "own", "www.test", `,"hosts":["new.test"],"listeners":["https"]`, ""},
		{withPrefixes, "own", "new.test", `,"listeners":["https"]`, "hosts of others"},
		{withPrefixes, "own", "new.test", `,"hosts":["new.test"],"listeners":["internal"]`, "hosts of others"},
		{withPrefixes, "own", "new.test", `,"default":true`, "hosts of others"},
		{withAll, "own", "www.test", `,"default":true`, ""},
		{withHost, "own", "a.own.test", "", ""},
		{withHost, "own", "new.test", "", "outside the token's hosts"},
	} {
		wantRefusal(f, c.writer, "certs/"+c.id, value(c.host, c.fields), c.want)
	}
}

func TestWhatAnAdministratorHasWrittenForAToken(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	const limited = `"hosts":["own.test"],"path":"/x","respond":{},"limits":{"rate":"shared"}`
	f.Put("gateway/routes/own", `{`+limited+`,"ipAllowList":["10.0.0.0/8"]}`)
	wantRefusal(f, withPrefixes, "routes/own", `{`+limited+`,"ipAllowList":["10.1.0.0/16"]}`, "")
	wantRefusal(f, withPrefixes, "routes/own", `{`+limited+`}`, "would use up the counts")
	wantRefusal(f, withHost, "routes/own", `{`+limited+`,"ipAllowList":["10.1.0.0/16"]}`, "counts of others")

	f.Put("gateway/clusters/own-copies", `{"destinations":{"a":"http://10.0.0.3"}}`)
	wantRefusal(f, withHost, "clusters/own-copies", `{"destinations":{"a":"http://10.0.0.4"}}`, "")
	wantRefusal(f, withHost, "clusters/own-copies", "", "still used by gateway/routes/www")
}

func TestRouteWithinTheWritersOwn(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes: {site: {hosts: [www.test], path: "/{**r}", respond: {}, ipAllowList: [10.0.0.0/8]}}`)
	route := func(path, fields string) string {
		return `{"hosts":["www.test"],"path":"` + path + `","respond":{}` + fields + `}`
	}
	const staff = `,"ipAllowList":["10.1.0.0/16"]`
	f.Put("gateway/routes/own-open", route("/own/open/{**r}", ""))
	f.Put("gateway/routes/own-staff", route("/own/staff/{**r}", staff))
	wantRefusal(f, withBoth, "routes/own", route("/own/open/new", ""), "")
	wantRefusal(f, withBoth, "routes/own", route("/own/staff/new", staff), "")
	wantRefusal(f, withBoth, "routes/own", route("/own/staff/new", ""), "routes/site")
	wantRefusal(f, withBoth, "routes/own", route("/own/new", ""), "routes/site")
	wantRefusal(f, withBoth, "routes/own-open", route("/own/{**r}", ""), "routes/site")
}

func TestRoutesAndClustersWithTheSameID(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `
clusters: {x-policy: {maxConcurrent: 1}}
routes:
  x-open: {path: /open, backends: ["http://10.0.0.1"]}
  x-closed: {path: /closed, backends: ["http://10.0.0.1"], ipAllowList: [10.0.0.0/8]}`)
	under := func(prefix string, hosts ...string) plan.Writer {
		return plan.Writer{Owns: func(key string) bool { return strings.HasPrefix(key, prefix) }, Hosts: hosts}
	}
	const cluster, route = `{"destinations":{"a":"http://10.0.0.2"}}`, `{"hosts":["x.test"],"path":"/x","backends":["http://10.0.0.2"]}`
	wantRefusal(f, under("gateway/clusters/x-"), "clusters/x-open", cluster, "")
	wantRefusal(f, under("gateway/clusters/x-"), "clusters/x-closed", cluster, "routes/x-closed")
	wantRefusal(f, under("gateway/clusters/x-", "x.test"), "clusters/x-open", cluster, "routes/x-open")
	wantRefusal(f, under("gateway/routes/x-"), "routes/x-policy", route, "")
	wantRefusal(f, under("gateway/routes/x-", "x.test"), "routes/x-policy", route, "clusters/x-policy")
}

func TestOwnershipViolationsIntoAnnouncedAndGeneratedRoutes(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes:
  moved: {hosts: [a.test], path: /old, respond: {}, ipAllowList: [10.0.0.0/8]}
  pay: {hosts: [a.test], path: "/pay/{**r}", respond: {}, ipAllowList: [10.0.0.0/8]}`)
	announcer := gatewaytest.AnnounceTo(t, f)
	announcer.Announce("moved/1", "/new/{**r}", "http://127.0.0.1:1")
	announcer.Announce("cards/1", "/pay/cards", "http://127.0.0.1:1", "hosts", `["a.test"]`)
	f.Put("gateway/routes/generated", `{"managedBy":"ingress/a/b","hosts":["*.k.test"],"path":"/app","respond":{},"ipAllowList":["10.0.0.0/8"]}`)
	for fields, want := range map[string]string{
		`"path":"/new/x"`: "routes/moved",
		`"path":"/pay/{**r}","order":1,"listeners":["internal"]`: "routes/pay",
		`"path":"/app","order":1`:                                "",
		`"path":"/app","order":1,"ipDenyList":["10.0.0.1"]`:      "routes/generated",
		`"path":"/other","hosts":["x.k.test"]`:                   "routes/generated",
	} {
		wantRefusal(f, withPrefixes, "routes/own", `{"respond":{},`+fields+`}`, want)
	}
}

// An inactive route passes its requests on. With a restriction, it would answer them with 404.
func TestTokenClosesNoRequestsWithAnInactiveRoute(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `routes: {admin: {path: "/admin/{**r}", respond: {}, ipAllowList: [10.0.0.0/8]}}`)
	const expired = `{"path":"/{**r}","order":-1,"respond":{},"activeUntil":"2001-01-01T00:00:00Z"`
	f.Put("gateway/routes/own", expired+"}")
	wantRefusal(f, withPrefixes, "routes/own", expired+`,"description":"text"}`, "")
	wantRefusal(f, withPrefixes, "routes/own", expired+`,"ipAllowList":["192.0.2.0/24"]}`, "routes/admin")
}

// Each written route comes after the catch-all, and so gets no request itself.
func TestTokenLiftsNoReservation(t *testing.T) {
	t.Parallel()
	const host, path = `"hosts":["www.test"],"path":"/{**r}"`, `"path":"/own/{**r}"`
	for name, c := range map[string]struct {
		writer                   plan.Writer
		private, public, written string
		lifts                    bool
	}{
		"a private host":              {withBoth, host, "", `"hosts":["www.test"],"path":"/own/x"`, true},
		"a private wildcard":          {withBoth, `"hosts":["*.test"],"path":"/{**r}"`, "", `"hosts":["www.test"],"path":"/own/x"`, true},
		"a private regex":             {withPath, `"pathRegex":"/own/.*"`, "", `"path":"/own/x"`, true},
		"a written regex":             {withPrefixes, path, "", `"pathRegex":"/own/.*"`, true},
		"a failing condition":         {withPrefixes, path, "", `"pathRegex":"/own/.*","methods":["PUT"]`, true},
		"public on another listener":  {withPrefixes, path, path + `,"listeners":["https"]`, `"path":"/own/x"`, true},
		"public for a wider host":     {withPrefixes, host, `"hosts":["*.test"],` + path, `"hosts":["www.test"],"path":"/own/x"`, true},
		"public only in the past":     {withPrefixes, host, host + `,"activeUntil":"2001-01-01T00:00:00Z"`, `"hosts":["www.test"],"path":"/own/x"`, true},
		"public only in the future":   {withPrefixes, host, host + `,"activeFrom":"2999-01-01T00:00:00Z"`, `"hosts":["www.test"],"path":"/own/x"`, true},
		"one of the alternatives":     {withPrefixes, `"path":"/own/{id}"`, "", `"pathRegex":"/(shop|own)/.*"`, true},
		"other alternatives":          {withPrefixes, path, "", `"pathRegex":"/(shop|cart)/.*"`, false},
		"other private alternatives":  {withPath, `"pathRegex":"/(admin|debug)/.*"`, "", path, false},
		"another ending":              {withPrefixes, `"path":"/own"`, "", `"pathRegex":".*[.]png"`, false},
		"public already":              {withPrefixes, host, host, `"hosts":["www.test"],"path":"/own/x"`, false},
		"a wider host":                {withPath, host, "", `"path":"/own/x"`, false},
		"a wider path":                {withPrefixes, path, "", `"path":"/{**r}"`, false},
		"another path":                {withPrefixes, path, "", `"pathRegex":"/other/.*"`, false},
		"the default of its listener": {withPath, `"path":"/{**r}"`, "", `"path":"/own/x"`, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, `
listeners: {internal: {address: "http://127.0.0.1:9001"}}
routes:
  all: {path: "/{**r}", respond: {}, order: 1}
  private: {respond: {}, order: 2, listeners: [internal], `+c.private+`}`)
			if c.public != "" {
				f.Put("gateway/routes/public", `{"respond":{},"order":1,`+c.public+`}`)
			}
			value, want := `{"respond":{},"order":3,`+c.written+`}`, ""
			if c.lifts {
				want = "gateway/routes/p" // private or public
			}
			wantRefusal(f, c.writer, "routes/own", value, want)

			// An administrator's write shows what the token's would have done.
			gatewaytest.AnnounceTo(t, f).Announce("service/1", "/own/x", "http://127.0.0.1:1", "hosts", `["www.test"]`)
			isServed := func() bool {
				e, err := f.Gateway.Table().Explain(gatewaytest.Question("GET http://www.test/own/x"))
				gatewaytest.MustSucceed(t, err)
				return e.Code != "no_route"
			}
			before := isServed()
			f.Put("gateway/routes/own", value)
			if published := !before && isServed(); published != c.lifts {
				t.Errorf("the route has published the service: %t, want %t", published, c.lifts)
			}
		})
	}
}

func TestRoutesThatLeaveAReservationInPlace(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, `
listeners: {internal: {address: "http://127.0.0.1:9001"}}
routes:
  all: {path: "/{**r}", respond: {}}
  moved: {hosts: ["*.test"], path: "/{**r}", respond: {}}
  private: {hosts: ["*.test"], path: "/{**r}", order: 1, respond: {}, listeners: [internal]}
  admin: {hosts: [www.example], path: "/admin/{**r}", order: 1, respond: {}, listeners: [internal]}`)
	wantRefusal(f, withPrefixes, "routes/own", `{"path":"/admin/x","respond":{}}`, "would take requests from gateway/routes/admin")

	const late = `{"hosts":["www.test"],"path":"/x","order":2,"respond":{}}`
	wantRefusal(f, withPrefixes, "routes/own", late, "")
	gatewaytest.AnnounceTo(t, f).Announce("moved/1", "/elsewhere", "http://127.0.0.1:1", "hosts", `["other.example"]`)
	wantRefusal(f, withPrefixes, "routes/own", late, "gateway/routes/private reserves for other listeners")
}

func TestTenantClaimsNoHostOfAPrivateWildcard(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	for fields, want := range map[string]string{
		`"listeners":["internal"]`: "routes/wide",
		`"clients":["10.0.0.0/8"]`: "routes/wide",
		`"listeners":["https"]`:    "",
	} {
		f.Put("gateway/routes/wide", `{"hosts":["*.wide.test"],"path":"/","cluster":"shop",`+fields+`}`)
		wantRefusal(f, withPrefixes, "tenants/own", `{"hosts":["x.wide.test"]}`, want)
	}
}

func TestTakeovers(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	f.Put("gateway/routes/own-placed", `{"hosts":["www.test"],"path":"/placed","respond":{}}`)
	for _, c := range []struct{ id, fields, want string }{
		{"own", `"hosts":["www.test"],"path":"/x"`, "gateway/routes/own: takes requests from gateway/routes/www, which is outside the token's prefixes"},
		{"own", `"hosts":["own.test"],"path":"/x"`, ""},
		{"own", `"path":"/x"`, ""},
		{"own-placed", `"hosts":["www.test"],"path":"/placed","description":"new"`, ""},
	} {
		after, _ := viewAfter(f, kv.Put(kv.Key(plan.RoutePrefix+c.id), []byte(`{"respond":{},`+c.fields+`}`)))
		if got := f.Gateway.Table().Takeovers(f.Store.View(), after, withPrefixes).Error(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.fields, got, c.want)
		}
	}
}

func BenchmarkOwnershipViolations(b *testing.B) {
	store := gatewaytest.Filled(b, 100_000)
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	gatewaytest.MustSucceed(b, g.Load())
	defer g.Close()
	for _, routes := range []int{1, 100} {
		ops := []kv.Op{kv.Put("gateway/clusters/own", []byte(`{"destinations":{"a":"http://10.0.0.1"}}`))}
		for i := range routes {
			value := fmt.Appendf(nil, `{"hosts":["own.test"],"path":"/own%d/{**r}","cluster":"own"}`, i)
			ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/routes/own", i)), value))
		}
		commit, _, err := store.View().Resolve(kv.Txn{Then: ops})
		gatewaytest.MustSucceed(b, err)
		candidate, err := store.View().Apply(commit)
		gatewaytest.MustSucceed(b, err)
		b.Run(fmt.Sprint(routes, " routes"), func(b *testing.B) {
			for b.Loop() {
				if faults, err := g.OwnershipViolations(store.View(), candidate, withHost); err != nil || faults != nil {
					b.Fatal(faults, err)
				}
			}
		})
	}
}

// A service inherits the restrictions of a route whose conditions fail, unless a later route takes that route's place.
func TestLaterRouteCannotOpenAGuardedService(t *testing.T) {
	t.Parallel()
	const file = `routes: {guard: {path: "/b/{**r}", methods: [POST], respond: {}, ipAllowList: [10.0.0.0/8]}}`
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, file)})
	later := func(fields, want string) {
		t.Helper()
		wantRefusal(f, withPrefixes, "routes/own", `{"order":5,"respond":{},`+fields+`}`, want)
	}
	later(`"path":"/b/x"`, "")
	gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/b/x", "http://127.0.0.1:9")
	later(`"path":"/b/x"`, "routes/guard")
	later(`"pathRegex":"/b/.*"`, "routes/guard")
	later(`"path":"/{**r}","ipDenyList":["192.0.2.1"]`, "routes/guard")
	later(`"path":"/{**r}"`, "")
	later(`"path":"/b/y"`, "")
}
