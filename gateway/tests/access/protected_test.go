package access_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// protectedSite is a gateway with two backends. In its writes, APP and OTHER stand for them.
type protectedSite struct {
	*gatewaytest.Fixture
	app   string
	short *strings.Replacer
}

func startProtectedSite(t *testing.T, routes string) protectedSite {
	app, other := gatewaytest.Backend(t, "app"), gatewaytest.Backend(t, "other")
	short := strings.NewReplacer("APP", fmt.Sprintf("backends: [%q]", app), "OTHER", fmt.Sprintf("backends: [%q]", other), "ADDRESS", app,
		"PUBLIC", "allowAnonymous: true", "OFFICE", "ipAllowList: [10.0.0.0/8]")
	s := protectedSite{gatewaytest.Start(t, ""), app, short}
	s.Txn(s.writes(routes)...)
	return s
}

func (s protectedSite) writes(lines string) []kv.Op { return writesOf(s.T, s.short.Replace(lines)) }

// want sends a stranger's requests. Each word of cases is a host, a path and a status, such as a.test/admin=401.
func (s protectedSite) want(cases string) {
	s.T.Helper()
	for each := range strings.FieldsSeq(cases) {
		url, want, _ := strings.Cut(each, "=")
		host, path, _ := strings.Cut(url, "/")
		if got := fmt.Sprint(s.Get("/"+path, "Host: "+host).StatusCode); got != want {
			s.T.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

// preview describes a write without making it.
func (s protectedSite) preview(lines string) analysis.Change {
	after, _ := viewAfter(s.Fixture, s.writes(lines)...)
	return s.Gateway.Table().Change(s.Store.View(), after)
}

func TestProtectedPaths(t *testing.T) {
	const admin, hosted = "admin ADMIN, KEY, APP\n", "admin hosts: [a.test], ADMIN, KEY, APP\n"
	for name, c := range map[string]struct{ routes, want string }{
		"route inside":               {admin + "export path: /admin/export, OTHER", "a.test/admin/export=401"},
		"public route inside":        {admin + "up path: /admin/up, PUBLIC, APP", "a.test/admin/up=200 a.test/admin/up/x=401"},
		"other kind inside":          {admin + "up path: /admin/up, ipAllowList: [127.0.0.1], APP", "a.test/admin/up=401"},
		"same kind inside":           {"admin ADMIN, OFFICE, APP\nup path: /admin/up, ipAllowList: [127.0.0.1], APP", "a.test/admin/up=200"},
		"webhook":                    {admin + "up path: /admin/up, ipAllowList: [127.0.0.1], PUBLIC, APP", "a.test/admin/up=200"},
		"check of a redirect":        {"site ALL, KEY, redirect: {to: /app}\napp path: /app, APP", "a.test/app=401"},
		"answer for some clients":    {"busy ADMIN, clients: [10.0.0.0/8], respond: {status: 503}\nup path: /admin/up, APP", "a.test/admin/up=200"},
		"inside a route for clients": {"admin ADMIN, clients: [10.0.0.0/8], APP\nup path: /admin/up, OTHER", "a.test/admin/up=403"},
		"clients that choose":        {"beta ADMIN, clients: [10.0.0.0/8], OTHER\nadmin ADMIN, APP\nup path: /admin/up, APP", "a.test/admin=200 a.test/admin/up=200"},
		"refusal of all names but one": {
			"dots pathRegex: '/Files/[.][A-Za-vx-z].*', respond: {status: 403}\nsite ALL, order: -1, APP", "a.test/Files/.git=403 a.test/files/.GIT=403 a.test/Files/.well-known=200",
		},
		"disabled and expired": {"admin ADMIN, KEY, enabled: false, activeUntil: '2001-01-01T00:00:00Z', APP\nsite ALL, APP", "a.test/admin=404"},

		"filter inside":             {admin + "up path: /admin/up, ipDenyList: [10.0.0.1], APP", "a.test/admin/up=401"},
		"fixed response inside":     {admin + "up path: /admin/up, respond: {}", "a.test/admin/up=200"},
		"site with hosts":           {admin + "site hosts: [a.test], ALL, PUBLIC, APP", "a.test/admin=401 a.test/ADMIN/x=401 a.test/%61dmin=401 a.test/administer=200"},
		"site with its check":       {"admin ADMIN, OFFICE, APP\nsite hosts: [a.test], ALL, ipAllowList: [127.0.0.1], APP", "a.test/admin=403 a.test/=200"},
		"unrelated site":            {admin + "site hosts: [a.test], ALL, OTHER", "a.test/admin=200"},
		"lower order":               {admin + "site ALL, order: -1, APP", "a.test/admin=401"},
		"public lower order":        {admin + "site ALL, order: -1, PUBLIC, APP", "a.test/admin=200"},
		"below an exact path":       {"users path: /users, KEY, APP\nsite ALL, APP", "a.test/users/ann=401"},
		"removed prefix":            {admin + "v2 path: '/v2/{**r}', pathRemovePrefix: /v2, APP", "a.test/v2/admin=401 a.test/v2/x=200"},
		"added prefix":              {admin + "old path: '/old/{**r}', pathRemovePrefix: /old, pathPrefix: /admin, APP", "a.test/old/x=401"},
		"rewrite":                   {admin + "site ALL, rewrite: {regex: ^/manage/, to: /admin/}, APP", "a.test/manage/x=401 a.test/x=200"},
		"backend of a cluster":      {"clusters/c destinations: {a: 'ADDRESS'}\n" + admin + "site hosts: [a.test], ALL, cluster: c", "a.test/admin=401"},
		"private guard":             {"admin ADMIN, listeners: [internal], APP\nsite ALL, APP", "a.test/admin=404 a.test/=200"},
		"guard for some clients":    {"admin ADMIN, clients: [10.0.0.0/8], APP\nsite ALL, APP", "a.test/admin=404"},
		"disabled guard":            {"admin ADMIN, KEY, enabled: false, APP\nsite ALL, APP", "a.test/admin=404"},
		"route without hosts":       {hosted + "site ALL, APP", "a.test/admin=401 b.test/admin=404 b.test/=200"},
		"empty list of hosts":       {hosted + "site hosts: [], ALL, APP", "b.test/admin=404"},
		"inside a public catch-all": {hosted + "site ALL, PUBLIC, APP\nexport path: /admin/export, APP", "b.test/admin/export=404"},
		"private twin":              {hosted + "open ADMIN, APP\ninside ADMIN, listeners: [internal], APP", "b.test/admin=404"},
		"named host":                {hosted + "site hosts: [b.test], ALL, APP", "b.test/admin=404 b.test/=200"},
		"named host with its route": {hosted + "site hosts: [b.test], ALL, APP\nits hosts: [b.test], ADMIN, PUBLIC, APP", "b.test/admin=200 a.test/admin=401"},
		"wildcard host":             {"admin hosts: [a.app.test], ADMIN, KEY, APP\nsite hosts: ['*.app.test'], ALL, APP", "b.app.test/admin=404"},
		"host as a whole":           {"staff hosts: [a.test], ALL, KEY, APP\nsite ALL, APP", "b.test/admin=200"},
		"inside a catch-all":        {"site ALL, KEY, APP\nslow path: /slow, APP\nlogin path: /login, OTHER", "a.test/slow=401 a.test/login=401"},
		"only writes":               {"admin ADMIN, methods: [POST], KEY, APP\nsite hosts: [a.test], ALL, APP", "a.test/admin=200"},
	} {
		t.Run(name, func(t *testing.T) { startProtectedSite(t, c.routes).want(c.want) })
	}
}

func TestPublicGuardClosesItsPathOnAFurtherListenerOfASite(t *testing.T) {
	s := startProtectedSite(t, "listeners/partners address: 'http://127.0.0.1:0'\nadmin ADMIN, KEY, APP\nsite ALL, listeners: [http, partners], APP")
	on(s.Fixture, "partners").WantAnswer(404, "GET", "/admin")
}

func TestParentDirectoryHandsOutNoProtectedFile(t *testing.T) {
	root := filepath.Join(t.TempDir(), "My Docs")
	gatewaytest.MustSucceed(t, os.CopyFS(root, fstest.MapFS{"a.txt": {}, "secret.txt": {}, "private/b.txt": {}, "private/deep/c.txt": {}}))
	file := strings.NewReplacer("ROOT", root, "KEY", "credentials: {apiKey: {}}").Replace(`routes:
  private: {hosts: [a.test], path: "/private/{**r}", static: {directory: ROOT/private}, KEY}
  secret: {hosts: [a.test], path: /secret, static: {file: ROOT/secret.txt}, KEY}
  old: {hosts: [a.test], path: "/v1/{**r}", static: {directory: ROOT}}
  first: {hosts: [a.test], path: "/v2/{**r}", staticFirst: {directory: ROOT}, backends: ["http://127.0.0.1:1"]}
  same: {hosts: [a.test], path: "/same/{**r}", static: {directory: ROOT/private}}
  deep: {hosts: [a.test], path: "/deep/{**r}", static: {directory: ROOT/private/deep}}
  cdn: {hosts: [cdn.test], path: "/{**r}", static: {directory: ROOT}}`)
	s := protectedSite{Fixture: gatewaytest.Start(t, file)}
	s.want("a.test/v1/a.txt=200 a.test/v1/private/b.txt=401 a.test/v1/Private/b.txt=401 a.test/v1/secret.txt=401 a.test/v2/private/b.txt=401")
	s.want("a.test/same/b.txt=200 a.test/deep/c.txt=200 cdn.test/a.txt=200 cdn.test/private/b.txt=404")
	testutil.Contains(t, fmt.Sprint(s.Gateway.Table().Lint()), "clients get 404 for /private on host cdn.test", "path=/private/{**rest}, static.removePrefix=/ and")
}

func TestTenantsClusterCountsAsTheOneThatItReplaces(t *testing.T) {
	const clusters = `config/tenancy domain: t.test
		clusters/shop destinations: {a: 'http://127.0.0.1:1'}
		clusters/next destinations: {a: 'http://127.0.0.1:2'}
		clusters/acme destinations: {a: 'ADDRESS'}
		`
	for name, c := range map[string]struct{ routes, tenant string }{
		"by its id":       {"admin ADMIN, KEY, cluster: shop\nsite hosts: [a.test], ALL, cluster: acme", "shop: acme"},
		"by its address":  {"admin ADMIN, KEY, cluster: shop\nsite hosts: [a.test], ALL, APP", "shop: acme"},
		"guard of tenant": {"admin ADMIN, KEY, APP\nsite hosts: [a.test], ALL, cluster: shop", "shop: acme"},
		"two clusters":    {"admin ADMIN, KEY, cluster: shop\nsite hosts: [a.test], ALL, cluster: next", "shop: acme, next: acme"},
		"own backends":    {"admin ADMIN, KEY, OTHER\nsite hosts: [a.test], ALL, cluster: acme", "admin: acme"},
	} {
		t.Run(name, func(t *testing.T) {
			s := startProtectedSite(t, clusters+c.routes)
			for _, step := range [][2]string{{"tenants/acme", ""}, {"tenants/acme clusters: {" + c.tenant + "}", "admin"}, {"tenants/acme", ""}} {
				s.Txn(append(s.writes(step[0]), kv.Put("writes", []byte(step[1])))...) // deleting a missing key alone would be no write
				if got := s.Explain("http://a.test/admin").RestrictedBy; got != step[1] {
					t.Errorf("after %s: restricted by %q, want %q", step[0], got, step[1])
				}
			}
		})
	}
}

func TestGuardThatClosesAHostAtATenantsClusterIsRefused(t *testing.T) {
	for _, target := range []string{"cluster: acme", "APP"} {
		s := startProtectedSite(t, `config/tenancy domain: t.test
			clusters/shop destinations: {a: 'http://127.0.0.1:1'}
			clusters/acme destinations: {a: 'ADDRESS'}
			tenants/acme clusters: {shop: acme}
			site hosts: [acme.test], ALL, `+target)
		testutil.Contains(t, fmt.Sprint(analysis.Refusals(s.preview("admin hosts: [a.test], ADMIN, KEY, cluster: shop")).Notices()), "404 for /admin on host acme.test")
	}
}

func TestFilesRouteProtectsTheClusterThatTakesThePlaceOfItsBackends(t *testing.T) {
	s := startProtectedSite(t, "clusters/admin destinations: {a: 'ADDRESS'}\nsite hosts: [a.test], ALL, cluster: admin\nold hosts: [b.test], ALL, APP")
	file := `routes: {admin: {path: "/admin/{**r}", credentials: {apiKey: {}}, backends: ["http://127.0.0.1:1"]}}`
	gatewaytest.MustSucceed(t, s.Gateway.SetStatic(gatewaytest.Parse(t, file)))
	s.want("a.test/admin=401 b.test/admin=401 a.test/=200")
}

func TestReplacedTokenOfARouteLeavesThatOfItsService(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, consumers+"config: {auth: "+gatewaytest.Provider("")+"}")
	gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/unused", gatewaytest.Backend(t, "shop"), "claims", `[{"type":"role"}]`)
	f.Txn(writesOf(t, "site ALL, cluster: shop, requireAuth: true\nadmin path: /admin, cluster: shop, KEY, allowAnonymous: true")...)
	f.Get("/admin/x", "X-API-Key: ann").WantProblem(t, 401, "token_missing")
	f.Get("/admin/x", "X-API-Key: ann", gatewaytest.Bearer(issuer, map[string]any{"role": 1})).Seen(t)
}

func TestRouteForChallengesNeedsNoTokenOfTheDefaultProvider(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "config: {auth: "+gatewaytest.Provider(`,"mode":"required"`)+"}")
	f.Put("gateway/routes/acme", gatewaytest.Route("/.well-known/acme-challenge/{token}", gatewaytest.Backend(t, "certbot")))
	f.WantStatus("/.well-known/acme-challenge/t", 200)
}

func TestWritesThatOlderNodesWouldServeDifferentlyAreRefused(t *testing.T) {
	const admin = "admin hosts: [a.test], ADMIN, KEY, APP"
	for name, c := range map[string]struct{ before, write, refusal string }{
		"other backend": {"site ALL, KEY, APP", "api path: /api, OTHER", `may serve /api on any host without the protection of route "site"`},
		"other host":    {admin, "site hosts: [b.test], ALL, APP", "may serve /admin on host b.test"},
		"service":       {admin, "shop-guard path: '/shop/{**r}', ipDenyList: [10.0.0.1], OTHER", `with 503, because it is below route "shop-guard"`},
		"other kind":    {admin, "export hosts: [a.test], path: /admin/export, OFFICE, APP", "may serve /admin/export on host a.test"},
		"same backend":  {admin, "export hosts: [a.test], path: /admin/export, APP", ""},
		"exception":     {"site ALL, KEY, APP", "api path: /api, OTHER, PUBLIC", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := startProtectedSite(t, c.before)
			gatewaytest.AnnounceTo(t, s.Fixture).Announce("shop/1", "/shop/cart", "http://127.0.0.1:1")
			change := s.preview(c.write)
			if refusals := analysis.Refusals(change); len(refusals) > 0 {
				t.Errorf("without older nodes: got %v", refusals.Notices())
			}
			change.HasOlderNodes = true
			if got := analysis.Refusals(change); (len(got) == 0) != (c.refusal == "") || !strings.Contains(fmt.Sprint(got.Notices()), c.refusal) {
				t.Errorf("got %v, want %q", got.Notices(), c.refusal)
			}
		})
	}
}

func TestAdviceForAnExceptionKeepsTheOtherChecks(t *testing.T) {
	const (
		admin  = "admin hosts: [a.test], ADMIN, KEY, APP"
		tokens = "config/auth providers: {main: {authority: 'https://issuer.test', audience: a, mode: required}}\n"
	)
	for name, c := range map[string]struct{ before, write, advice string }{
		"own check":       {"staff hosts: [b.test], ALL, OFFICE, APP", admin, `and allowAnonymous, beside the ipAllowList of route "staff"`},
		"inherited check": {"staff hosts: [b.test], ALL, OFFICE, OTHER\napp hosts: [b.test], path: '/admin/db', APP", admin, `give route "app" allowAnonymous, beside the ipAllowList of route "staff"`},
		"other guard":     {"site ALL, OFFICE, APP\nadmin ADMIN, KEY, APP", "db path: /admin/db, OTHER", `allowAnonymous, beside the credentials of route "admin"`},
		"default token":   {tokens + "site ALL, OFFICE, APP", "api path: /api, OTHER", "requireAuth and ipAllowList=[0.0.0.0/0,::/0], in place of allowAnonymous"},
		"several hosts":   {"site hosts: [b.test, c.test], ALL, APP", admin, "404 for /admin on host b.test, c.test"},
		"several paths":   {"site hosts: [b.test], ALL, APP", admin + "\nops hosts: [a.test], path: /ops, KEY, APP", "404 for /ops on host b.test"},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Contains(t, fmt.Sprint(analysis.Review(startProtectedSite(t, c.before).preview(c.write)).Notices()), c.advice)
		})
	}
}

func TestListNamesTheSiteThatARouteMisses(t *testing.T) {
	s := startProtectedSite(t, "site hosts: [a.test], ALL, KEY, APP\nhook path: /hook, PUBLIC, APP")
	row := s.Row(t, "hook", "operator")
	testutil.Contains(t, row.State+": "+row.Problem, "live: allowAnonymous: has no effect for /hook on host a.test", "add a.test to the hosts of this route")
	s.Txn(s.writes("hook hosts: [a.test], path: /hook, PUBLIC, APP")...)
	s.want("a.test/hook=200")
}

func TestServiceIsOneApplicationOnAllItsHosts(t *testing.T) {
	s := startProtectedSite(t, "admin hosts: [a.test], ADMIN, KEY, APP")
	gatewaytest.AnnounceTo(t, s.Fixture).Announce("shop/1", "/{**r}", s.app, "hosts", `["a.test","b.test"]`)
	s.want("a.test/admin=401 b.test/admin=404 b.test/=200")
}

func TestProtectionFollowsTheDestinationsOfClusters(t *testing.T) {
	const elsewhere = "clusters/c destinations: {a: 'http://127.0.0.1:1'}"
	s := startProtectedSite(t, elsewhere+"\nadmin ADMIN, KEY, cluster: c\nsite hosts: [a.test], ALL, APP")
	s.want("a.test/admin=200")
	s.Txn(s.writes("clusters/c destinations: {a: 'ADDRESS'}")...)
	s.want("a.test/admin=401")
	s.Txn(s.writes(elsewhere)...)
	s.want("a.test/admin=200")
}

func TestClientsCannotSendTheHeadersOfForwardAuthThroughAnotherRoute(t *testing.T) {
	login := fmt.Sprintf("forwardAuth: {url: %q, responseHeaders: [Remote-User, Authorization]}", gatewaytest.StartAuthService(t).URL)
	s := startProtectedSite(t, "admin ADMIN, APP, "+login+`
		site ALL, APP
		blog path: /blog, OTHER
		report path: /admin/report, OTHER
		public path: /admin/public, OTHER, PUBLIC`)
	for path, want := range map[string]string{"/": " own", "/blog": "root own", "/admin": "ann ", "/admin/report": "ann ", "/admin/public": " own"} {
		seen := s.Get(path, "Cookie: user=ann", "Remote-User: root", "Authorization: own").Seen(t).Header
		if got := seen.Get("Remote-User") + " " + seen.Get("Authorization"); got != want {
			t.Errorf("%s: the backend got %q, want %q", path, got, want)
		}
	}
}

func TestClientsCannotSendTheHeadersOfAReplacedForwardAuth(t *testing.T) {
	s := startProtectedSite(t, fmt.Sprintf("consumers/ann keys: [%s]\napi path: /api, KEY, APP\nsite ALL, APP, forwardAuth: {url: %q, responseHeaders: [Remote-User]}",
		gatewaytest.KeyHash("ann"), gatewaytest.StartAuthService(t).URL))
	if got := s.Get("/api/x", "X-API-Key: ann", "Remote-User: root").Seen(t).Header.Get("Remote-User"); got != "" {
		t.Errorf("the backend got the user %q", got)
	}
}

func TestOperatorsSeeWhichRouteProtectsAPath(t *testing.T) {
	s := startProtectedSite(t, "site ALL, APP\nblog path: /blog, APP")
	const guard = "admin hosts: [a.test], ADMIN, KEY, APP"
	testutil.Contains(t, fmt.Sprint(analysis.Review(s.preview(guard)).Notices()), "routes/site", `clients get 404 for /admin on other hosts, because route "admin"`, "allowAnonymous")
	s.Txn(s.writes(guard)...)
	for _, row := range s.Gateway.Table().Routes() {
		if want := map[string][]string{"site": {"admin"}}[row.ID]; !slices.Equal(row.ProtectedBy, want) {
			t.Errorf("route %s is protected by %v, want %v", row.ID, row.ProtectedBy, want)
		}
	}
	testutil.Contains(t, fmt.Sprintf("%+v", s.Explain("http://b.test/admin")), "route admin protects this path")

	s.Txn(s.writes("admin ADMIN, KEY, APP\nsite hosts: [a.test], ALL, APP")...)
	if e := s.Explain("http://a.test/admin"); e.Setting != "credentials in gateway/routes/admin" || noteOf(e, "checks") != "credentials of route admin" {
		t.Errorf("the explanation doesn't name the check: %+v", e)
	}
	s.want("a.test/admin=401")
	testutil.Eventually(t, "tail names the protecting route", func() bool {
		recent, _ := s.Gateway.Tail(tail.Request{Limit: tail.MaxLimit})
		return slices.ContainsFunc(recent.Requests, func(r *tail.Record) bool { return r.RestrictedBy == "admin" })
	})
}

func TestConflictOfChecksNamesItsRemedy(t *testing.T) {
	const remedy = "give these paths a route with a check of its own"
	s := startProtectedSite(t, "site hosts: [a.test], ALL, KEY, APP\nreports path: /reports, credentials: {basic: true}, APP")
	s.want("a.test/reports/7=503")
	testutil.Eventually(t, "tail names the remedy", func() bool {
		recent, _ := s.Gateway.Tail(tail.Request{Limit: tail.MaxLimit})
		return slices.ContainsFunc(recent.Requests, func(r *tail.Record) bool { return strings.Contains(r.Cause, remedy) })
	})

	s.Txn(s.writes("below hosts: [a.test], path: '/reports/{id}/{**rest}', KEY, APP")...)
	s.want("a.test/reports/7=401")
}

// Each case makes the writes that the remedy names, and then repeats the refused one.
func TestRemediesOfRefusedWrites(t *testing.T) {
	const (
		hosted  = "admin hosts: [a.test], ADMIN, KEY, APP\n"
		site    = "site hosts: [b.test], ALL, APP\n"
		both    = "admin hosts: [a.test, b.test], ADMIN, KEY, APP\n"
		addHost = `add b.test to the hosts of route "admin"`
		moved   = "admin ADMIN, KEY, OTHER & site hosts: [b.test], ALL, OTHER"
		inside  = "admin ADMIN, KEY, APP\nexport path: /admin/export, OTHER\n"
	)
	for name, c := range map[string]struct{ before, refused, remedy, followed, want string }{
		"guard comes last":           {site, hosted, addHost, both, "b.test/admin=401 b.test/=200"},
		"another application":        {site, hosted, "a copy of route \"site\" with path=/admin/{**rest} and allowAnonymous", "own hosts: [b.test], ADMIN, PUBLIC, APP\n" + hosted, "a.test/admin=401 b.test/admin=200"},
		"deleted guard":              {inside, "admin", `give route "export" the credentials of route "admin"`, "export path: /admin/export, KEY, OTHER\nadmin", "a.test/admin/export=401"},
		"narrowed guard":             {inside, "admin path: /admin/users, KEY, APP", `give route "export" the credentials of route "admin"`, "export path: /admin/export, KEY, OTHER\nadmin path: /admin/users, KEY, APP", "a.test/admin/export=401"},
		"moved guard":                {"admin ADMIN, KEY, APP\n" + site, "admin ADMIN, KEY, OTHER", "in one write", moved, "b.test/admin=401"},
		"moved site":                 {"admin ADMIN, KEY, APP\n" + site, "site hosts: [b.test], ALL, OTHER", "in one write", moved, "b.test/admin=401"},
		"moved cluster":              {"admin ADMIN, KEY, APP\nclusters/c destinations: {a: 'ADDRESS'}\nsite hosts: [b.test], ALL, cluster: c", "clusters/c destinations: {a: 'http://127.0.0.1:1'}", "in one write", moved, "b.test/admin=401"},
		"moved from a private route": {"admin ADMIN, listeners: [internal], APP\n" + site, "site hosts: [b.test], ALL, OTHER", "in one write", strings.Replace(moved, "KEY", "listeners: [internal]", 1), "b.test/admin=404"},
		"whole host":                 {"staff hosts: [a.test], ALL, KEY, APP", "site ALL, APP", `hosts that route "staff" doesn't have`, site, "b.test/=200 c.test/=404"},
		"two kinds of keys":          {"admin ADMIN, KEY, APP", "site hosts: [b.test], ALL, credentials: {basic: true}, APP", "make the values equal", "site hosts: [b.test], ALL, KEY, APP", "b.test/admin=401"},
	} {
		t.Run(name, func(t *testing.T) {
			s := startProtectedSite(t, c.before)
			refusals := analysis.Refusals(s.preview(c.refused))
			if len(refusals) != 1 {
				t.Fatalf("got the refusals %v, want one", refusals.Notices())
			}
			testutil.Contains(t, fmt.Sprint(refusals.Notices()), c.remedy)
			for write := range strings.Lines(c.followed) {
				write = strings.ReplaceAll(write, " & ", "\n") // these keys are written together
				if refusals := analysis.Refusals(s.preview(write)); len(refusals) > 0 {
					t.Fatalf("%s is refused: %v", write, refusals.Notices())
				}
				s.Txn(s.writes(write)...)
			}
			s.want(c.want)
		})
	}
}

func TestOnlyAWriteThatTakesAPathFromANamedHostIsRefused(t *testing.T) {
	const guard = "admin hosts: [a.test], ADMIN, KEY, APP"
	s := startProtectedSite(t, "site hosts: [b.test], ALL, APP")
	refusals := fmt.Sprint(analysis.Refusals(s.preview(guard)).Notices())
	testutil.Contains(t, refusals, "clients get 404 for /admin on host b.test", `add b.test to the hosts of route "admin"`, "a copy of route \"site\" with path=/admin/{**rest} and allowAnonymous")
	s.Txn(s.writes(guard)...)
	for write, notice := range map[string]string{
		"site hosts: [b.test], ALL, timeout: 9s, APP":         "",
		"admin hosts: [a.test], ADMIN, KEY, timeout: 9s, APP": "",
		"site hosts: [b.test, c.test], ALL, APP":              "clients get 404 for /admin on host c.test",
	} {
		report := analysis.Review(s.preview(write))
		if got := fmt.Sprint(report.Notices()); len(report.Critical()) > 0 || !strings.Contains(got, notice) || (notice == "") != (len(report) == 0) {
			t.Errorf("%s: got %s, want only the notice %q", write, got, notice)
		}
	}
}

func TestTokenProtectsOnlyItsOwnPaths(t *testing.T) {
	s := startProtectedSite(t, "site hosts: [b.test], ALL, APP")
	const guard = "own-admin hosts: [own.test], ADMIN, KEY, APP"
	for _, c := range []struct {
		writer        plan.Writer
		before, write string
		want          string
	}{
		{withHost, "timeouts path: /t, OTHER", guard, "let an administrator first give that path a route on those hosts"},
		{withHost, "open hosts: [b.test], ADMIN, PUBLIC, APP", guard, ""},
		{withHost, "staff hosts: [c.test], path: '/staff/{**r}', KEY, APP", "own-staff hosts: [own.test], path: '/staff/{**r}', PUBLIC, APP", ""},
		{withHost, "any ALL, APP", guard, "would decide who may use paths of gateway/routes/any"},
		{withPath, "any", "own-1 path: '/own/{**r}', pathRemovePrefix: /own, pathPrefix: /cart, KEY, APP", "would decide who may use paths of gateway/routes/site"},
	} {
		s.Txn(s.writes(c.before)...)
		op := s.writes(c.write)[0]
		wantRefusal(s.Fixture, c.writer, strings.TrimPrefix(string(op.Key), "gateway/"), string(op.Value), c.want)
	}
}

func TestReviewFindsABypassAtAnyDestinationOfALargeCluster(t *testing.T) {
	var destinations []string
	for i := range 20 {
		destinations = append(destinations, fmt.Sprintf("d%02d: 'http://10.0.0.%d'", i, i+1))
	}
	s := startProtectedSite(t, "clusters/c destinations: {"+strings.Join(destinations, ", ")+"}\nstaff hosts: [a.test], ALL, KEY, cluster: c")
	for _, address := range []string{"10.0.0.1", "10.0.0.20"} {
		found := analysis.Review(s.preview("site hosts: [b.test], ALL, backends: ['http://" + address + "']"))
		if !slices.ContainsFunc(found, func(f analysis.Result) bool { return f.Code == analysis.RestrictionBypassed }) {
			t.Errorf("a route to %s: got %v, want a bypass", address, found.Notices())
		}
	}
}
