package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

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
		"route inside":              {admin + "export path: /admin/export, OTHER", "a.test/admin/export=401"},
		"public route inside":       {admin + "up path: /admin/up, PUBLIC, APP", "a.test/admin/up=200 a.test/admin/up/x=401"},
		"own check inside":          {admin + "up path: /admin/up, ipAllowList: [127.0.0.1], APP", "a.test/admin/up=200"},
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
		"named host":                {hosted + "site hosts: [b.test], ALL, APP", "b.test/admin=200"},
		"wildcard host":             {"admin hosts: [a.app.test], ADMIN, KEY, APP\nsite hosts: ['*.app.test'], ALL, APP", "b.app.test/admin=200"},
		"host as a whole":           {"staff hosts: [a.test], ALL, KEY, APP\nsite ALL, APP", "b.test/admin=200"},
		"inside a catch-all":        {"site ALL, KEY, APP\nslow path: /slow, APP\nlogin path: /login, OTHER", "a.test/slow=401 a.test/login=200"},
		"only writes":               {"admin ADMIN, methods: [POST], KEY, APP\nsite hosts: [a.test], ALL, APP", "a.test/admin=200"},
	} {
		t.Run(name, func(t *testing.T) { startProtectedSite(t, c.routes).want(c.want) })
	}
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
	s := startProtectedSite(t, "admin ADMIN, APP, "+login+"\nsite ALL, APP\nblog path: /blog, OTHER")
	for path, want := range map[string]string{"/": " own", "/blog": "root own", "/admin": "ann "} {
		seen := s.Get(path, "Cookie: user=ann", "Remote-User: root", "Authorization: own").Seen(t).Header
		if got := seen.Get("Remote-User") + " " + seen.Get("Authorization"); got != want {
			t.Errorf("%s: the backend got %q, want %q", path, got, want)
		}
	}
}

func TestOperatorsSeeWhichRouteProtectsAPath(t *testing.T) {
	s := startProtectedSite(t, "site ALL, APP\nblog path: /blog, APP")
	const guard = "admin hosts: [a.test], ADMIN, KEY, APP"
	testutil.Contains(t, fmt.Sprint(analysis.Review(s.preview(guard)).Notices()), "routes/site", `/admin get 404 where route "admin"`)
	s.Txn(s.writes(guard)...)
	for _, row := range s.Gateway.Table().Routes() {
		if want := map[string][]string{"site": {"admin"}}[row.ID]; !slices.Equal(row.ProtectedBy, want) {
			t.Errorf("route %s is protected by %v, want %v", row.ID, row.ProtectedBy, want)
		}
	}
	testutil.Contains(t, fmt.Sprintf("%+v", s.Explain("http://b.test/admin")), "route admin protects this path")

	s.Txn(s.writes("admin ADMIN, KEY, APP\nsite hosts: [a.test], ALL, APP")...)
	testutil.Contains(t, s.Explain("http://a.test/admin").Setting, "gateway/routes/admin")
	s.want("a.test/admin=401")
	testutil.Eventually(t, "tail names the protecting route", func() bool {
		recent, _ := s.Gateway.Tail(tail.Request{Limit: tail.MaxLimit})
		return slices.ContainsFunc(recent.Requests, func(r *tail.Record) bool { return r.RestrictedBy == "admin" })
	})
}

func TestConflictOfChecksNamesItsRemedy(t *testing.T) {
	const remedy = "give these paths a route with a check of its own"
	s := startProtectedSite(t, "site ALL, KEY, APP\nreports path: /reports, credentials: {basic: true}, APP")
	s.want("a.test/reports/7=503")
	testutil.Eventually(t, "tail names the remedy", func() bool {
		recent, _ := s.Gateway.Tail(tail.Request{Limit: tail.MaxLimit})
		return slices.ContainsFunc(recent.Requests, func(r *tail.Record) bool { return strings.Contains(r.Cause, remedy) })
	})

	s.Txn(s.writes("below path: '/reports/{id}/{**rest}', KEY, APP")...)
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
		"site comes last":            {hosted, site, addHost, both + site, "b.test/admin=401 b.test/=200"},
		"guard comes last":           {site, hosted, addHost, both, "b.test/admin=401 b.test/=200"},
		"another application":        {hosted, site, "path=/admin/{**rest} and allowAnonymous", "own hosts: [b.test], ADMIN, PUBLIC, APP\n" + site, "a.test/admin=401 b.test/admin=200"},
		"deleted guard":              {inside, "admin", "first give the route", "export path: /admin/export, KEY, OTHER\nadmin", "a.test/admin/export=401"},
		"narrowed guard":             {inside, "admin path: /admin/users, KEY, APP", "first give the route", "export path: /admin/export, KEY, OTHER\nadmin path: /admin/users, KEY, APP", "a.test/admin/export=401"},
		"moved guard":                {"admin ADMIN, KEY, APP\n" + site, "admin ADMIN, KEY, OTHER", "in one write", moved, "b.test/admin=401"},
		"moved site":                 {"admin ADMIN, KEY, APP\n" + site, "site hosts: [b.test], ALL, OTHER", "in one write", moved, "b.test/admin=401"},
		"moved cluster":              {"admin ADMIN, KEY, APP\nclusters/c destinations: {a: 'ADDRESS'}\nsite hosts: [b.test], ALL, cluster: c", "clusters/c destinations: {a: 'http://127.0.0.1:1'}", "in one write", moved, "b.test/admin=401"},
		"moved from a private route": {"admin ADMIN, listeners: [internal], APP\n" + site, "site hosts: [b.test], ALL, OTHER", "in one write", strings.Replace(moved, "KEY", "listeners: [internal]", 1), "b.test/admin=404"},
		"whole host":                 {"staff hosts: [a.test], ALL, KEY, APP", "site ALL, APP", "restrictions", "site ALL, KEY, APP", "b.test/=401"},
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
			if alarms := s.Gateway.Table().UndecidedPaths(); len(alarms) > 0 {
				t.Errorf("got the alarms %v", alarms)
			}
		})
	}
}

func TestUndecidedPathIsRefusedOnceAndThenListed(t *testing.T) {
	s := startProtectedSite(t, "admin hosts: [a.test], ADMIN, KEY, APP\nsite hosts: [b.test], ALL, APP")
	testutil.Contains(t, fmt.Sprint(s.Gateway.Table().UndecidedPaths()), "route site serves /admin on host b.test", `add b.test to the hosts of route "admin"`)
	for write, refusals := range map[string]int{
		"site hosts: [b.test], ALL, timeout: 9s, APP":         0,
		"admin hosts: [a.test], ADMIN, KEY, timeout: 9s, APP": 0,
		"site hosts: [b.test, c.test], ALL, APP":              1,
	} {
		if got := analysis.Refusals(s.preview(write)); len(got) != refusals {
			t.Errorf("%s: got the refusals %v, want %d", write, got.Notices(), refusals)
		}
	}
}

func TestTokenProtectsOnlyItsOwnPaths(t *testing.T) {
	s := startProtectedSite(t, "site hosts: [b.test], ALL, APP")
	const guard = "own-admin hosts: [own.test], ADMIN, KEY, APP"
	change := s.preview(guard)
	change.Writer = &withHost
	if found := analysis.Review(change); len(found) > 0 {
		t.Errorf("the token learns of another owner's route: %v", found.Notices())
	}
	for _, c := range []struct {
		writer        plan.Writer
		before, write string
		want          string
	}{
		{withHost, "timeouts path: /t, OTHER", guard, ""},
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
