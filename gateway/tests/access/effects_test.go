package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// writesOf reads lines of a key and the fields of its value in YAML. A key without a slash is the id of a route.
func writesOf(t *testing.T, lines string) (ops []kv.Op) {
	short := strings.NewReplacer("ALL", `path: "/{**r}"`, "ADMIN", `path: "/admin/{**r}"`, "KEY", "credentials: {apiKey: {}}", "TO", `backends: ["http://127.0.0.1:1"]`)
	for line := range strings.Lines(short.Replace(lines)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.Contains(key, "/") {
			key = "routes/" + key
		}
		if value != "" {
			decoded, err := spec.Decode("gateway/"+key, []byte("{"+value+"}"), spec.FormYAML)
			gatewaytest.MustSucceed(t, err)
			value = string(spec.Encode(decoded.Value))
		}
		ops = append(ops, putOrDelete(key, value))
	}
	return ops
}

func TestFindingsOfChanges(t *testing.T) {
	const (
		host     = "staff hosts: [a.test], ALL, KEY, TO\n"
		part     = "staff hosts: [a.test], ADMIN, caseInsensitive: true, KEY, TO\n"
		site     = "new hosts: [a.test], ALL, TO\n"
		closed   = "closed ADMIN, caseInsensitive: true, respond: {status: 404}\n"
		provider = `{authority: "https://issuer.test", audience: a}`
		auth     = "config/auth providers: {staff: " + provider + "}\n"
		metered  = "policies/p by: caller, quota: {limit: 2}\napi ALL, KEY, TO, limits: {rate: p}\n"
		proofs   = "config/auth providers: {staff: {authority: 'https://issuer.test', audience: a, dpop: true}}\n"
		proven   = "new ALL, TO, auth: {requireProof: true}\n"
		asking   = `new ALL, TO, limits: {rate: p}, forwardAuth: {url: "http://127.0.0.1:2", responseHeaders: [X-Org]}`
		required = "clusters/c destinations: {a: 'http://127.0.0.1:1'}\nrequirements/q clusters: [c], authenticatedBy: ['consumer:*']"
		ann      = "consumers/ann routes: [staff]\n"
		held     = "clusters/blue destinations: {a: 'http://127.0.0.1:2'}\nclusters/green destinations: {a: 'http://127.0.0.1:3'}\nold path: /a, cluster: blue\nmaintenance/blue enabled: true, hold: 10s"
		paused   = "old path: /a, TO\nmaintenance/old enabled: true"
		copied   = "clusters/copy destinations: {a: 'http://127.0.0.1:1'}\n"
		mirrored = "new path: /b, backends: ['http://127.0.0.1:3'], mirror: {cluster: copy, percent: 1}"
		shared   = "clusters/c destinations: {a: 'http://127.0.0.1:3'}\napp path: /b, cluster: c\n"
		tenancy  = shared + "config/tenancy domain: a.test\n"
		tenant   = "tenants/t clusters: {c: copy}"
		office   = "requirements/q hosts: [a.test], ipAllowList: [10.0.0.0/8]"
		public   = "new hosts: [a.test], ALL, TO, allowAnonymous: true\n"
		port     = "staff ALL, TO, listeners: [http-8081]\n"
		private  = "staff hosts: [a.test], ALL, TO, listeners: [internal]\n"
		reduced  = "demands_reduced:new"
		unserved = "requests_unserved:new"
		bypass   = "restriction_bypassed:new"
		inherits = "access_inherited:new"
	)
	for name, c := range map[string]struct{ before, write, want string }{
		"weaker requirement":   {host + office, "new hosts: [a.test], path: /export, TO", inherits},
		"equal requirement":    {site + office, "staff hosts: [a.test], ADMIN, TO, ipAllowList: [10.0.0.0/8]", ""},
		"required listener":    {"staff ALL, TO, listeners: [internal]\nrequirements/q paths: [/**], listeners: [internal]", "new ADMIN, TO, listeners: [http, internal]", "missing_on_node:new"},
		"moved to requirement": {"new hosts: [a.test], ALL, TO, ipAllowList: [10.0.0.0/8]", site + office, ""},
		"host leaves":          {site + office, "new hosts: [a.test, b.test], ALL, TO", reduced},
		"backend leaves":       {"new ALL, KEY, TO\n" + required + ", ipAllowList: [10.0.0.1]", "new ALL, KEY, backends: ['http://127.0.0.1:3']", reduced},
		"public second name":   {part + public, "new hosts: [a.test, b.test], ALL, TO, allowAnonymous: true", inherits},
		"all are proxies":      {host, "config/headers trustedProxies: [0.0.0.0/0]", "demands_reduced:headers"},
		"partly refused":       {site, required + ", exceptPaths: [/hooks/**]", unserved},
		"deleted way in":       {part + site + required + ", paths: [/admin/**]", "staff", unserved + " route_removed:staff"},
		"new way in":           {site + required + ", paths: [/admin/**]", part, ""},
		"mistyped host":        {site, "new hosts: [b.test], ALL, TO", unserved},
		"host to wildcard":     {"new hosts: [a.b.test], ALL, TO", "new hosts: ['*.b.test'], ALL, TO", ""},
		"split by method":      {host, "staff hosts: [a.test], ALL, KEY, TO, methods: [GET]\nnew hosts: [a.test], ALL, KEY, TO, methods: [PUT]", ""},
		"open half":            {host, "staff hosts: [a.test], ALL, KEY, TO, methods: [GET]\nnew hosts: [a.test], ALL, TO, methods: [PUT]", "requests_opened:new restriction_ended:staff"},
		"narrower expression":  {"new ALL, TO\nstaff order: -1, pathRegex: '(?i)^/users/[0-9]+$', KEY, TO", "staff order: -1, pathRegex: '(?i)^/users/[0-9]$', KEY, TO", "restriction_ended:staff"},
		"another backend":      {host + "test hosts: [t.test], ALL, KEY, backends: ['http://127.0.0.1:3']\nnew ALL, backends: ['http://127.0.0.1:3']", "new ALL, TO", bypass},
		"added claim":          {auth + "new ALL, TO, requireAuth: true", "new ALL, TO, auth: {claims: [{type: role, value: x}]}", ""},
		"lost proof":           {proofs + proven, "new ALL, TO, requireAuth: true", "restriction_ended:new requests_opened:new"},
		"lost dpop":            {proofs, auth, "restriction_ended:auth"},
		"proof to requirement": {proofs + proven, "new ALL, TO, requireAuth: true\nrequirements/q paths: [/**], requireProof: true", ""},
		"proof left out":       {proofs + "staff hosts: [a.test], ALL, TO, auth: {requireProof: true}\n" + office, "new hosts: [a.test], path: /export, TO, requireAuth: true", reduced + " requests_opened:new access_inherited:staff"},
		"two ports":            {ann, port + "new ALL, TO", "missing_on_node:staff"},
		"published port":       {port, "new ALL, TO", bypass},
		"joined backend":       {host + "clusters/c destinations: {a: 'http://127.0.0.1:3'}\nnew ALL, cluster: c", "clusters/c destinations: {a: 'http://127.0.0.1:1'}", bypass},
		"paused and renamed":   {paused, "old\nnew path: /a, TO", "maintenance_bypassed:new"},
		"beside a paused one":  {paused, "new path: /b, TO", "maintenance_bypassed:new"},
		"paused later":         {"new path: /b, TO", paused, "maintenance_bypassed:new"},
		"both paused":          {paused, "new path: /b, TO\nmaintenance/new enabled: true", ""},
		"pause has ended":      {paused + ", until: '2001-01-01T00:00:00Z'", "new path: /b, TO", ""},
		"known side route":     {paused + "\nnew path: /b, TO", "new path: /c, TO", ""},
		"paused address":       {paused + "\nclusters/c destinations: {a: 'http://127.0.0.1:3'}\nnew path: /b, cluster: c", "clusters/c destinations: {a: 'http://127.0.0.1:1'}", "maintenance_bypassed:new"},
		"paused mirror":        {paused + "\n" + copied, mirrored, "maintenance_bypassed:new"},
		"mirror paused later":  {copied + mirrored, paused, "maintenance_bypassed:new"},
		"mirror paused too":    {paused + "\n" + copied + "maintenance/copy enabled: true", mirrored, ""},
		"paused tenant":        {paused + "\n" + copied + tenancy, tenant, "maintenance_bypassed:t"},
		"tenant paused later":  {copied + tenancy + tenant, paused, "maintenance_bypassed:t"},
		"tenant's new address": {paused + "\n" + strings.Replace(copied, ":1'", ":4'", 1) + tenancy + tenant, copied, "maintenance_bypassed:t"},
		"tenancy begins":       {paused + "\n" + copied + shared + tenant, "config/tenancy domain: a.test", "maintenance_bypassed:t"},
		"known tenant":         {paused + "\n" + copied + tenancy + tenant, tenant + ", aliases: [u]", ""},
		"second name":          {part + site, "new hosts: [a.test, b.test], ALL, TO", inherits},
		"covered paths":        {part + required + ", paths: [/admin/**]", "new ALL, TO", inherits},
		"other covered paths":  {part + required + ", paths: [/admin/x/**]", "new ALL, TO", inherits},
		"only observed":        {part + required + ", mode: observe", "new ALL, TO", inherits},
		"excepted paths":       {closed + "new ALL, TO\n" + required + ", paths: [/admin/**], exceptPaths: [/admin/x/**]", "closed", "requests_opened:new"},
		"covered 404":          {closed + "new ALL, TO\n" + required + ", paths: [/admin/**]", "closed", ""},
		"always refused":       {host + required, "new ALL, cluster: c", "requirement_refuses:new"},
		"later requirement":    {"new ALL, TO", required, "requirement_refuses:new"},
		"later address":        {host + "new ALL, backends: ['http://127.0.0.1:3']\n" + required, "clusters/c destinations: {a: 'http://127.0.0.1:3'}", "requirement_refuses:new requirement_weakened:staff"},
		"wider with a key":     {"staff hosts: [a.test], ADMIN, ipAllowList: [10.0.0.1], TO", "new hosts: [b.test], ALL, KEY, TO", inherits},
		"granted new route":    {host + ann, "new hosts: [b.test], ALL, KEY, TO\nconsumers/ann routes: [staff, new]", ""},
		"granted old route":    {host + ann + "new path: /, KEY, TO", "consumers/ann routes: [staff, new]", "restriction_ended:ann"},
		"whole rename":         {host + ann, "staff\nnew hosts: [a.test], ALL, KEY, TO\nconsumers/ann routes: [new]", ""},
		"half a rename":        {host + ann, "staff\nnew hosts: [a.test], ALL, KEY, TO", "consumer_locked_out:new"},
		"header":               {host, "new hosts: [a.test], ALL, TO, headers: [{name: X-Beta, regex: '[a-c]{3}'}]", inherits},
		"longer timeout":       {host, "new hosts: [a.test], path: /export, TO", inherits},
		"public part":          {host, "new hosts: [a.test], path: /export, TO, allowAnonymous: true", "requests_opened:new"},
		"known bypass":         {host + "new path: /x, TO", "new path: /x, TO, timeout: 1s", ""},
		"later guard":          {"new hosts: [a.test], path: /x, backends: ['http://127.0.0.1:3']", host, inherits},
		"robots.txt":           {host, "new hosts: [a.test], path: /robots.txt, respond: {body: 'Disallow: /'}", ""},
		"redirect inside":      {host, "new hosts: [a.test], path: /old, redirect: {to: /new}", ""},
		"limit without hosts":  {"policies/p limit: 3\nsite hosts: [a.test], ALL, TO", "new path: /login, TO, limits: {rate: p}", "no_effect:new"},
		"later site":           {"policies/p limit: 3\nnew path: /login, TO, limits: {rate: p}", "site hosts: [a.test], ALL, TO", "no_effect:new"},
		"limit elsewhere":      {"policies/p limit: 3\nsite hosts: [a.test], ALL, TO", "new path: /login, backends: ['http://127.0.0.1:3'], limits: {rate: p}", ""},
		"hook without hosts":   {host, "new path: /hook, TO, allowAnonymous: true", "no_effect:new"},
		"needless exception":   {"site hosts: [a.test], ALL, TO", "new path: /hook, TO, allowAnonymous: true", ""},
		"inside a private one": {private, "new hosts: [a.test], path: /api, backends: ['http://127.0.0.1:3']", "check_skipped:new"},
		"published on purpose": {private, "new hosts: [a.test], path: /api, backends: ['http://127.0.0.1:3'], allowAnonymous: true", ""},
		"expression":           {part, `new hosts: [a.test], pathRegex: '.*\.(js|css)', order: -1, TO`, inherits},
		"other expression":     {part, `new hosts: [a.test], pathRegex: '/[a-z]+\.js', order: -1, TO`, ""},
		"rewrite":              {part, `new path: "/v2/{**r}", rewrite: {regex: "^/v2/(.*)", to: "/$1"}, TO`, inherits},
		"rewritten prefix":     {part + "new hosts: [a.test], ALL, TO", `new hosts: [a.test], ALL, rewrite: {regex: "^/old/", to: /}, TO`, inherits},
		"rewritten with group": {part, `new hosts: [a.test], ALL, rewrite: {regex: "^/a/b(/|$)(.*)", to: "/$2"}, TO`, inherits},
		"removed by a rewrite": {part, `new hosts: [a.test], ALL, rewrite: {regex: "^/old"}, TO`, inherits},
		"rewritten elsewhere":  {part, `new hosts: [a.test], ALL, rewrite: {regex: "^/old/", to: /new/}, TO`, ""},
		"rewritten and closed": {closed, `new ALL, rewrite: {regex: "^/old/", to: /}, TO`, bypass},
		"rewritten inwards":    {part, `new hosts: [a.test], ALL, rewrite: {regex: "^/manage/", to: /admin/}, TO`, inherits},
		"one path rewritten":   {closed, `new ALL, rewrite: {regex: "^/stats$", to: /admin/stats}, TO`, bypass},
		"all paths rewritten":  {closed, `new ALL, rewrite: {regex: "^/", to: /v2/}, TO`, ""},
		"left during a hold":   {held, "old path: /a, cluster: green, pathPrefix: /v2", "hold_left:old"},
		"moved during a hold":  {held, "old path: /a, cluster: green", ""},
		"shifted in a hold":    {held, "old path: /a, split: [{cluster: blue, weight: 0}, {cluster: green, weight: 1}]", "hold_left:old"},
		"replaced in a hold":   {held, "old\nnew path: /a, cluster: green", "hold_left:old"},
		"renamed in a hold":    {held, "old\nnew path: /a, cluster: blue", ""},
		"advised for a hold":   {held, "clusters/blue destinations: {a: 'http://127.0.0.1:4'}", ""},
		"left without a hold":  {strings.Replace(held, ", hold: 10s", "", 1), "old path: /a, cluster: green", ""},
		"added prefix":         {part, "new hosts: [b.test], ALL, pathPrefix: /admin/users, TO", inherits},
		"other method":         {"staff ADMIN, methods: [POST], KEY, TO", "new ALL, TO", bypass},
		"reads and writes":     {"staff ALL, methods: [POST], KEY, TO", "new ALL, methods: [GET], TO", ""},
		"capitals":             {site, "staff hosts: [a.test], ADMIN, KEY, TO", ""},
		"protected capitals":   {site, "staff hosts: [a.test], path: '/Admin/{**r}', KEY, TO", inherits},
		"only capitals":        {site, "staff hosts: [a.test], path: '/OPS/{**r}', KEY, TO", inherits},
		"any case":             {site, part, ""},
		"closed path":          {"new ALL, TO", closed, ""},
		"closed in one case":   {"new ALL, TO", "closed ADMIN, respond: {status: 403}", ""},
		"closed on one host":   {site + "closed hosts: [a.test], ADMIN, respond: {status: 403}", "new hosts: [a.test, b.test], ALL, TO", bypass},
		"deleted 404":          {closed + "new ALL, TO", "closed", "requests_opened:new"},
		"without the claim":    {auth + "staff hosts: [a.test], ALL, TO, auth: {claims: [{type: role, value: x}]}", "new ALL, TO, requireAuth: true", bypass},
		"other spelling":       {auth + "staff ALL, TO, requireAuth: true", "new ADMIN, TO, auth: {provider: staff}, upgrades: [tcp]", ""},
		"other kind of check":  {auth + host, "new hosts: [b.test], ALL, TO, requireAuth: true", ""},
		"default provider":     {auth + "new ALL, TO, requireAuth: true", "config/auth providers: {staff: " + provider + ", main: " + provider + "}", "requests_opened:new"},
		"allowlist of tenants": {auth, "config/tenancy domain: a.test, override: allowlist", ""},
		"out of a quota":       {metered, "new path: /export, KEY, TO", "quota_left:new access_inherited:api"},
		"within a quota":       {metered, "new path: /export, KEY, TO, limits: {rate: p}", "access_inherited:api"},
		"header of a service":  {"policies/p by: 'header:x-org', limit: 2", asking, "limit_miscounts:new"},
		"later policy":         {"policies/p limit: 2\n" + asking, "policies/p by: 'header:X-Org', limit: 2", "limit_miscounts:new"},
		"slash":                {host, "new path: /app, redirect: {to: /app/}", "redirect_loop:new"},
		"exact slash":          {host, "new path: /app, exactPath: true, redirect: {to: /app/}", ""},
		"two redirects":        {"a path: /a, redirect: {to: /b}", "new path: /b, redirect: {to: /a}", "redirect_loop:new"},
		"redirect rule":        {host, "new path: '/x/{**r}', redirects: [{pathRegex: '/x/old(.*)', to: '/x/old/$1'}]", "redirect_loop:new"},
		"deleted target":       {"app path: /app, TO\nnew ALL, redirect: {to: /app}", "app", "redirect_loop:new"},
		"foreign host":         {host, "new ALL, redirect: {to: 'https://b.test/'}", ""},
		"to https":             {host, "new ALL, listeners: [http], redirect: {to: 'https://{host}/{r}'}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := gatewaytest.StartIssuer(t, "")
			f.Txn(writesOf(t, c.before)...)
			found := reviewedWrite(f, writesOf(t, c.write)...)
			var got []string
			for _, each := range found {
				got = append(got, each.Code+":"+plan.IDOf(each.Keys[0]))
			}
			if faults := f.Gateway.Table().Faults(); strings.Join(slices.Compact(got), " ") != c.want || len(faults) > 0 {
				t.Errorf("got %+v and the faults %v, want %q", found, faults, c.want)
			}
		})
	}
}

// It makes no difference whether a write changes the backends of a route or the destinations of its cluster.
func TestRefusalsOfNewDestinations(t *testing.T) {
	const (
		guard   = "staff hosts: [a.test], ADMIN, KEY, TO\n"
		anyHost = "staff ADMIN, KEY, TO\n"
		bypass  = "restriction_bypassed:gateway/routes/open"
	)
	for name, c := range map[string]struct {
		guard, open string
		ports       []int // of the new destinations; the guard has 1
		want        string
	}{
		"any host":                   {guard, "ALL", []int{1}, ""},
		"another host":               {guard, "hosts: [b.test], ALL", []int{2, 1}, bypass},
		"a further host":             {guard, "hosts: [a.test, b.test], ALL", []int{1}, bypass},
		"ninth destination":          {guard, "hosts: [b.test], ALL", []int{2, 3, 4, 5, 6, 7, 8, 9, 1}, bypass},
		"ninth on the guard's paths": {anyHost, "path: /admin/export", []int{2, 3, 4, 5, 6, 7, 8, 9, 1}, ""},
		"guard with a cluster":       {"clusters/g destinations: {a: 'http://127.0.0.1:1'}\nstaff hosts: [a.test], ADMIN, KEY, cluster: g\n", "hosts: [b.test], ALL", []int{1}, bypass},
		"guard of a whole host":      {"staff hosts: [a.test], ALL, KEY, TO\n", "ALL", []int{1}, bypass},
		"another backend":            {guard, "ALL", []int{2, 3}, ""},
		"other paths":                {guard, "path: /blog", []int{1}, ""},
		"meant to be open":           {guard, "ALL, allowAnonymous: true", []int{1}, ""},
	} {
		var backends, destinations string
		for i, port := range c.ports {
			backends += fmt.Sprintf("'http://127.0.0.1:%d', ", port)
			destinations += fmt.Sprintf("d%d: 'http://127.0.0.1:%d', ", i, port)
		}
		cluster := "clusters/c destinations: {" + destinations + "}"
		for way, w := range map[string]struct{ to, write string }{
			"route":   {"cluster: c", "open " + c.open + ", backends: [" + backends + "]"},
			"cluster": {"cluster: c", cluster},
			"split":   {"split: [{cluster: d, weight: 1}, {cluster: c, weight: 1}]", cluster},
		} {
			t.Run(name+"/"+way, func(t *testing.T) {
				const clusters = "clusters/c destinations: {a: 'http://127.0.0.1:2'}\nclusters/d destinations: {a: 'http://127.0.0.1:20'}\n"
				f := gatewaytest.Start(t, "")
				f.Txn(writesOf(t, c.guard+clusters+"open "+c.open+", "+w.to)...)
				earlier := f.Gateway.Table()
				f.Txn(writesOf(t, w.write)...)
				var got []string
				for _, found := range analysis.Refusals(f.Gateway.Table().ChangeSince(earlier)) {
					got = append(got, analysis.Name(found.Finding))
				}
				if strings.Join(got, " ") != c.want {
					t.Errorf("refused for %q, want %q", got, c.want)
				}
			})
		}
	}
}

func TestRequirementIsWeakenedIfItLosesPaths(t *testing.T) {
	for _, c := range []struct {
		before, after string
		weakened      bool
	}{
		{"paths: [/admin]", "paths: ['/admin/**']", false},
		{"paths: [/admin/a, '/admin/{id}/**']", "paths: ['/Admin/**']", false},
		{"paths: [/admin]", "paths: ['/{page}']", false},
		{"paths: [/admin]", "", false},
		{"paths: ['/admin/**']", "paths: [/admin]", false},
		{"paths: ['/admin/**']", "paths: ['/admin/{id}/**']", true},
		{"paths: ['/{page}']", "paths: [/admin]", true},
		{"paths: [/admin, /administer]", "paths: ['/admin/**']", true},
		{"", "paths: ['/admin/**']", true},
		{"clusters: [c], paths: [/admin]", "paths: ['/admin/**']", true},
		{"clusters: [c], paths: [/admin]", "", false},
		{"exceptPaths: ['/public/**']", "exceptPaths: [/public/a]", false},
		{"exceptPaths: ['/public/**']", "", false},
		{"exceptPaths: [/public]", "exceptPaths: ['/public/**']", true},
		{"exceptPaths: ['/public/**']", "exceptPaths: [/Public/a]", true},
		{"", "exceptPaths: [/public]", true},
	} {
		t.Run(c.before+" to "+c.after, func(t *testing.T) {
			const key = "requirements/q hosts: [a.test], ipAllowList: [10.0.0.0/8], "
			f, _ := gatewaytest.StartIssuer(t, "")
			f.Txn(writesOf(t, key+c.before)...)
			found := reviewedWrite(f, writesOf(t, key+c.after)...)
			got := slices.ContainsFunc(found, func(each finding.Finding) bool { return each.Code == "requirement_weakened" })
			if got != c.weakened {
				t.Errorf("weakened is %t, want %t: %+v", got, c.weakened, found)
			}
		})
	}
}

// A bypass names only one of several equal guards, which need not be the renamed one.
func TestRenameOfOneOfSeveralBypassedGuards(t *testing.T) {
	const (
		guard = " hosts: [a.test], ADMIN, ipDenyList: [10.0.0.1], cluster: c\n"
		keys  = "clusters/c destinations: {a: 'http://127.0.0.1:1'}\nstaff" + guard
		side  = "side path: '/v2/{**r}', pathRemovePrefix: /v2, TO"
	)
	for _, first := range []string{"stopped service", "route with its own backends"} {
		t.Run(first, func(t *testing.T) {
			f := startWithServices(t, "", keys, "")
			if first == "stopped service" {
				gatewaytest.AnnounceTo(t, f).Announce("first/1", "/admin/{**r}", "http://127.0.0.1:1", "requireAuth", "true", "status", `"draining"`)
			} else {
				f.Txn(writesOf(t, "first hosts: [a.test], ADMIN, ipDenyList: [10.0.0.1], TO")...)
			}
			if found := reviewedWrite(f, writesOf(t, side)...); len(found) == 0 || found[0].Code != analysis.RestrictionBypassed {
				t.Errorf("the bypass: got %+v, want a warning", found)
			}
			if found := reviewedWrite(f, writesOf(t, "staff\nstaff2"+guard)...); len(found) > 0 {
				t.Errorf("the rename: got %+v", found)
			}
		})
	}
}

func TestReviewOfManySites(t *testing.T) {
	f := gatewaytest.Start(t, "")
	change := func(write string) analysis.Change {
		earlier := f.Gateway.Table()
		f.Txn(writesOf(t, write)...)
		return f.Gateway.Table().ChangeSince(earlier)
	}
	sites := []byte("clusters/c destinations: {a: 'http://127.0.0.1:1'}\n")
	for i := range 1000 {
		sites = fmt.Appendf(sites, `s%d hosts: [s%[1]d.test], ALL, cluster: c
			s%[1]d-api hosts: [s%[1]d.test], path: "/api/{**r}", caseInsensitive: true, KEY, cluster: c
			s%[1]d-admin hosts: [s%[1]d.test], ADMIN, caseInsensitive: true, ipAllowList: [10.0.0.1], cluster: c`+"\n", i)
	}
	if found := analysis.Review(change(string(sites))); len(found) > 0 {
		t.Errorf("sound routes: got %v", found.Notices())
	}
	grown := change("clusters/c destinations: {a: 'http://127.0.0.1:1', b: 'http://127.0.0.1:2'}")
	grown.Budget = 1
	if found := analysis.Review(grown); len(found) > 0 {
		t.Errorf("a new destination needs samples: %v", found.Notices())
	}
	opened := change("s9 hosts: [s9.test, www.s9.test], ALL, cluster: c")
	testutil.Contains(t, fmt.Sprint(analysis.Review(opened).Notices()), `add www.s9.test to the hosts of route "s9-admin"`, `add www.s9.test to the hosts of route "s9-api"`)
	opened.Budget = 1
	if found := analysis.Refusals(opened); len(found) != 1 || analysis.Name(found[0].Finding) != analysis.NotReviewed {
		t.Errorf("without a budget: got %v, want a refusal as not reviewed", found.Notices())
	}
	done := make(chan struct{})
	close(done)
	opened.Done = done
	if found := analysis.Lint(opened); slices.ContainsFunc(found, func(f analysis.Result) bool { return f.Code != analysis.NotReviewed }) {
		t.Errorf("a lint goes on after the end of its request: %v", found.Notices())
	}
	if found := analysis.Refusals(opened); len(found) > 0 {
		t.Errorf("a review that runs out of time refuses: %v", found.Notices())
	}
	if found := analysis.Review(opened).Visible(func(string) bool { return false }); len(found) != 1 || found[0].Code != analysis.NotReviewed {
		t.Errorf("after the end of its request: got %v", found.Notices())
	}
}

func TestFortyClosedPathsAreAFewLines(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	for i := range 40 {
		f.Txn(writesOf(t, fmt.Sprintf("r%d hosts: [a.test], path: /%[1]d, KEY, TO", i))...)
	}
	earlier := f.Gateway.Table()
	f.Txn(writesOf(t, "new hosts: [b.test], ALL, TO")...)
	if report := analysis.Review(f.Gateway.Table().ChangeSince(earlier)); len(report) != 5 || len(report.Notices()) != 5 {
		t.Errorf("got %d findings in the lines %v, want five", len(report), report.Notices())
	}
}

func TestReportsAboutAProtectedService(t *testing.T) {
	f := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	backend := gatewaytest.Backend(t, "shop")
	f.Announce("shop/1", "/shop", backend)
	review := func(write string) analysis.Report {
		earlier := f.Gateway.Table()
		f.Txn(writesOf(t, write)...)
		return analysis.Review(f.Gateway.Table().ChangeSince(earlier))
	}
	own := review("requirements/hidden clusters: [shop], authenticatedBy: ['consumer:*']").Visible(func(key string) bool { return key == "gateway/routes/shop" })
	unused, _, _ := f.Gateway.Conflicts()
	for _, text := range []string{fmt.Sprint(own), unused["gateway/instances/shop/1"]} {
		if !strings.Contains(text, "403") || strings.Contains(text, "hidden") || strings.Contains(text, "authenticatedBy") {
			t.Errorf("got %q, want the status and nothing about the requirement", text)
		}
	}
	review("keyed path: /keyed, KEY, cluster: shop")
	if unused, _, _ := f.Gateway.Conflicts(); len(unused) > 0 {
		t.Errorf("with a route that meets the requirement: got %v", unused)
	}
	const missed = "only announces"
	if got := fmt.Sprint(review(fmt.Sprintf("side path: /side, backends: [%q]", backend))); !strings.Contains(got, missed) {
		t.Errorf("a route to its address: got %s", got)
	}
	if got := fmt.Sprint(f.Gateway.Table().Lint()); strings.Count(got, missed) != 1 {
		t.Errorf("lint: got %s", got)
	}
}

func TestRequirementsEndExposure(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for demand, open := range map[string]int{
		"authenticatedBy: ['consumer:*']":                  0,
		"ipAllowList: [10.0.0.1]":                          0,
		"ipAllowList: [0.0.0.0/0]":                         1,
		"listeners: [http]":                                1,
		"ipAllowList: [10.0.0.1], mode: observe":           1,
		"ipAllowList: [10.0.0.1], exceptPaths: [/admin/x]": 1,
	} {
		f.Txn(writesOf(t, "r ADMIN, TO\nrequirements/q paths: [/admin/**], "+demand)...)
		if got := f.Gateway.Table().Exposure().Open; len(got) != open {
			t.Errorf("%s: got the open routes %v, want %d", demand, got, open)
		}
	}
}

// A route guards a service also against the requests that fail its conditions, which an earlier route doesn't take.
func TestServiceThatLosesItsGuardForOtherRequests(t *testing.T) {
	for _, condition := range []string{`"clients":["10.0.0.0/8"]`, `"methods":["PUT"]`, `"headers":[{"name":"X-Beta","value":"1"}]`} {
		f := gatewaytest.Start(t, "")
		gatewaytest.AnnounceTo(t, f).Announce("service/1", "/a/s/{**r}", "http://127.0.0.1:1")
		route := `{"path":"/a/{**r}","credentials":{"apiKey":{}},"respond":{},` + condition
		f.Put("gateway/routes/early", route+`,"order":-1}`)
		f.Put("gateway/routes/guard", route+"}")
		found := reviewedWrite(f, kv.Delete("gateway/routes/guard"))
		if !slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Severity != finding.Info }) {
			t.Errorf("%s: no warning in %+v", condition, found)
		}
	}
}

func TestUnfinishedStrictSearchIsNoWarning(t *testing.T) {
	f := gatewaytest.Start(t, "")
	earlier := f.Gateway.Table()
	var sites []byte
	for i := range 150 {
		sites = fmt.Appendf(sites, `s%d hosts: [s%[1]d.test], ALL, TO, allowAnonymous: true
			s%[1]d-admin hosts: [s%[1]d.test], path: "/adm%[1]d/{**r}", caseInsensitive: true, ipAllowList: [10.0.0.1], TO`+"\n", i)
	}
	f.Txn(writesOf(t, string(sites))...)
	found := analysis.Review(f.Gateway.Table().ChangeSince(earlier)).Findings()
	if len(found) == 0 || !analysis.IsStrict(found[0].Code) || found[0].Keys[0] != "" {
		t.Errorf("got %v, want no warning, and first that the strict search is unfinished", found[:min(len(found), 2)])
	}
}

// The review compares routes with the requirements of both states, although a route's cluster may exist in only one of them.
func TestReviewOfAClusterThatComesOrGoesBesideARequirement(t *testing.T) {
	const (
		withCluster = "clusters/c destinations: {d: 'http://127.0.0.1:1'}\nadmin ADMIN, KEY, cluster: c"
		without     = "admin\nclusters/c"
	)
	f := gatewaytest.Start(t, "")
	f.Txn(writesOf(t, "requirements/q paths: ['/admin/secret'], authenticatedBy: ['consumer:*']\nsite ALL, TO")...)
	reviewedWrite(f, writesOf(t, withCluster)...)
	if got := reviewedWrite(f, writesOf(t, without)...); !slices.ContainsFunc(got, analysis.OpensAccess) {
		t.Errorf("the findings %+v don't say that /admin is open", got)
	}
}
