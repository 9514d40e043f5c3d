package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/agent/announcing"
	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/gateway/analysis"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const (
	sameBackend  = ",backends=http://127.0.0.1:9001"
	otherBackend = ",backends=http://127.0.0.1:9002"
	officeOnly   = ",ipAllowList=10.0.0.0/8"

	openSite       = "PUT routes/site path=/{**r}" + sameBackend
	protectedAdmin = "PUT routes/admin path=/admin/{**r}" + sameBackend + officeOnly
	openExport     = "PUT routes/export path=/admin/export" + sameBackend

	exportBypasses = "restriction_bypassed:gateway/routes/export"
	siteBypasses   = "restriction_bypassed:gateway/routes/site"
	siteOpens      = "requests_opened:gateway/routes/site"
	siteShares     = "tenant_shared:gateway/routes/site"
	adminEnds      = "restriction_ended:gateway/routes/admin"
)

// change sends a line such as "PUT routes/a path=/a". POST has a path below /v1 and a JSON body.
func (n *node) change(line, accept string, headers ...string) reply {
	n.t.Helper()
	method, rest, _ := strings.Cut(line, " ")
	target, body, _ := strings.Cut(rest, " ")
	if !strings.Contains(target, "?") {
		target += "?"
	}
	target += "&accept=" + accept
	if method == "POST" {
		return n.tcp.do(method, "/v1/"+target, body, headers...)
	}
	return n.tcp.do(method, "/v1/kv/gateway/"+target, body, append(headers, "Content-Type: "+operation.TypeShorthand)...)
}

func (n *node) mustChange(lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		if r := n.change(line, ""); r.status >= 300 {
			n.t.Fatalf("%s: %d %s", line, r.status, r.body)
		}
	}
}

// refusedNames returns what a refused write has to accept.
func refusedNames(t *testing.T, r reply) (names []string) {
	t.Helper()
	p := problem(t, r, 422, "opens_access")
	for _, f := range p.Findings {
		names = append(names, analysis.Name(f))
		if !strings.Contains(p.Detail, "--accept "+analysis.Name(f)) {
			t.Errorf("the detail doesn't name the flag: %s", p.Detail)
		}
	}
	if !p.NothingWritten {
		t.Errorf("nothingWritten is false: %s", r.body)
	}
	return names
}

func txnPutting(id, value string) string {
	return fmt.Sprintf(`{"put":{"key":"gateway/routes/%s","value":%q}}`, id, value)
}

func TestWritesThatOpenRequestsAreRefused(t *testing.T) {
	t.Parallel()
	const deleteAdmin = `{"delete":{"key":"gateway/routes/admin"}}`
	const openAdmin = "path=/admin/{**r}" + sameBackend
	onOneHost := []string{"DELETE routes/site", "PATCH routes/admin hosts=a.test"}
	const closeAdmin = "PUT routes/closed path=/admin/{**r},respond.status=403"
	onPrivateListener := []string{"DELETE routes/site", "PATCH routes/admin ipAllowList=null,listeners=internal"}
	onOwnCluster := []string{"PUT clusters/slow destinations.a.address=http://127.0.0.1:9002", "PUT routes/export path=/admin/export,cluster=slow"}
	onOtherHost := append(onOneHost, onOwnCluster[0], "PUT routes/site hosts=b.test,path=/{**r},cluster=slow")
	onlyFiltered := []string{"PATCH routes/admin ipAllowList=null,ipDenyList=192.0.2.0/24"}
	withTenant := []string{"DELETE routes?recurse=1", "PUT config/tenancy domain=w.test"}
	for i, id := range []string{"shop", "next", "own"} {
		withTenant = append(withTenant, fmt.Sprintf("PUT clusters/%s destinations.a.address=http://127.0.0.1:901%d", id, i))
	}
	withTenant = append(withTenant, "PUT tenants/acme clusters.shop=own", "PUT routes/site path=/{**r},cluster=shop")
	const otherSite = "PUT routes/site hosts=b.test,path=/{**r},backends="
	for name, c := range map[string]struct {
		before  []string // after openSite and protectedAdmin
		write   string
		refused string // "": it is written
	}{
		"a dry run":                       {nil, "DELETE routes/admin?dryRun=1", siteOpens},
		"a route inside a filter":         {onlyFiltered, openExport, exportBypasses},
		"a deleted 403":                   {[]string{"DELETE routes/site", "DELETE routes/admin", closeAdmin, openSite}, "DELETE routes/closed", siteOpens},
		"another edit of a public route":  {[]string{"PATCH routes/site allowAnonymous=true"}, `POST txn {"then":[` + deleteAdmin + "," + txnPutting("site", "path=/{**r},allowAnonymous=true,timeout=9s"+sameBackend) + `]}`, siteOpens},
		"a move under another id":         {append(onPrivateListener, "PUT routes/old path=/{**r}"+sameBackend), `POST txn {"then":[{"delete":{"key":"gateway/routes/old"}},` + txnPutting("site", "path=/{**r}"+otherBackend) + `]}`, siteOpens},
		"a host that a tenant loses":      {append(slices.Clone(withTenant), "PATCH tenants/acme hosts=[x.test,y.test]"), "PATCH tenants/acme hosts=x.test", siteShares},
		"a public route behind it":        {[]string{"PATCH routes/site allowAnonymous=true"}, "DELETE routes/admin", siteOpens},
		"another check behind it":         {[]string{"PATCH routes/site credentials.basic=on"}, "DELETE routes/admin", siteOpens},
		"a check that another route gets": {[]string{openExport}, "PATCH routes/admin ipAllowList=null", "requests_opened:gateway/routes/export"},
		"the end of a tenant's cluster":   {withTenant, "PATCH tenants/acme clusters=null", siteShares},
		"the end of tenancy":              {withTenant, "DELETE config/tenancy", siteShares},
		"a cluster that a tenant lacks":   {withTenant, "PATCH routes/site cluster=next", siteShares},
		"a deletion":                      {nil, "DELETE routes/admin", siteOpens},
		"a recursive deletion":            {nil, "DELETE routes/admin?recurse=1", siteOpens},
		"fewer methods":                   {nil, "PATCH routes/admin methods=POST", siteBypasses},
		"another path":                    {nil, "PATCH routes/admin path=/backoffice/{**r}", siteOpens},
		"a transaction":                   {nil, `POST txn {"then":[` + deleteAdmin + `]}`, siteOpens},
		"its other branch":                {nil, `POST txn {"compare":[{"key":"gateway/routes/site","target":"absent"}],"else":[` + deleteAdmin + `]}`, siteOpens},
		"another host that joins it":      {onOtherHost, openSite + ",hosts=b.test", siteBypasses},

		"a cluster that joins it as localhost": {onOtherHost, "PUT clusters/slow destinations.a.address=http://localhost:9001", siteBypasses},

		"localhost for 127.0.0.1":          {onOtherHost, otherSite + "http://localhost:9001", siteBypasses},
		"the IPv6 loopback address":        {onOtherHost, otherSite + `"http://[::1]:9001"`, siteBypasses},
		"a port that is left out":          {append(slices.Clone(onOtherHost), "PATCH routes/admin backends=http://app:80"), otherSite + "http://app", siteBypasses},
		"a private route that is replaced": {onPrivateListener, `POST txn {"then":[` + deleteAdmin + "," + txnPutting("site", "path=/{**r}"+sameBackend) + `]}`, siteOpens},

		// These paths stay protected.
		"a route for a timeout":           {nil, openExport + ",timeout=90s", ""},
		"a route for one host":            {nil, "PUT routes/export path=/{**r},hosts=a.test" + sameBackend, ""},
		"a catch-all for a new host":      {onOneHost, openSite + ",hosts=b.test", ""},
		"a disabled route":                {nil, "PATCH routes/admin enabled=false", ""},
		"the end of inheritAccess":        {[]string{openExport + ",inheritAccess=true"}, openExport, ""},
		"a change to the same backend":    {[]string{"PUT routes/export path=/admin/export" + otherBackend}, openExport, ""},
		"a route without its hosts":       {onOneHost, openExport + ",timeout=90s", ""},
		"a catch-all for all hosts":       {onOneHost, openSite, ""},
		"a cluster that joins it":         {onOwnCluster, "PUT clusters/slow destinations.a.address=http://127.0.0.1:9001", ""},
		"a public catch-all":              {onPrivateListener, openSite, ""},
		"a public catch-all for a host":   {onPrivateListener, openSite + ",hosts=b.test", ""},
		"a catch-all with a password":     {onPrivateListener, openSite + ",credentials.basic=on", ""},
		"a 403 without its host":          {append(onPrivateListener, closeAdmin), openSite + ",hosts=b.test", ""},
		"the deletion of the 403":         {append(onPrivateListener, closeAdmin, openSite), "DELETE routes/closed", ""},
		"a narrower 403":                  {append(onPrivateListener, closeAdmin, openSite), "PATCH routes/closed path=/admin/users", ""},
		"a public part of a private path": {onPrivateListener, openExport + ",timeout=90s", ""},

		"a private path that is closed":     {append(onPrivateListener, closeAdmin), openSite, ""},
		"a private catch-all":               {onPrivateListener, openSite + ",listeners=partners", ""},
		"a closed path of a host":           {append(onPrivateListener, closeAdmin+",hosts=b.test"), openSite + ",hosts=b.test", ""},
		"the same path with a password":     {onPrivateListener, "PUT routes/staff " + openAdmin + ",credentials.basic=on", ""},
		"a part with a password":            {onPrivateListener, openExport + ",credentials.basic=on", ""},
		"a part of a private catch-all":     {append(onPrivateListener, "PATCH routes/admin path=/{**r}"), openExport, ""},
		"a wider allow list":                {nil, openExport + ",ipAllowList=[10.0.0.0/8,192.0.2.0/24]", ""},
		"a wider list for those inside":     {[]string{openExport}, "PATCH routes/admin ipAllowList=[10.0.0.0/8,192.0.2.0/24]", ""},
		"a renamed tenant":                  {append(slices.Clone(withTenant), "PATCH tenants/acme hosts=x.test"), `POST txn {"then":[{"delete":{"key":"gateway/tenants/acme"}},{"put":{"key":"gateway/tenants/new","value":"hosts=x.test,clusters.shop=own"}}]}`, ""},
		"the deletion of a disabled tenant": {append(slices.Clone(withTenant), "PATCH tenants/acme hosts=x.test,enabled=false"), "DELETE tenants/acme", ""},
		"a host that no tenant has":         {append(slices.Clone(withTenant), "PUT routes/ops hosts=ops.test,path=/{**r},cluster=shop"), "PATCH routes/ops cluster=next", ""},
		"a new route of a shared cluster":   {withTenant, "PUT routes/docs path=/docs,cluster=next", ""},
		"another public path":               {onPrivateListener, "PUT routes/blog path=/blog" + sameBackend, ""},
		"another public backend":            {onPrivateListener, "PUT routes/site path=/{**r}" + otherBackend, ""},
		"its hosts and inheritAccess":       {onOneHost, openExport + ",hosts=a.test,inheritAccess=true", ""},
		"a host beside a protected one":     {[]string{"DELETE routes/site", "PATCH routes/admin hosts=a.test,path=/{**r}"}, openSite + ",hosts=b.test", ""},
		"a host with other paths there":     {onOneHost, openSite + ",hosts=b.test,pathPrefix=/public", ""},
		"a host that the guard has too":     {[]string{"DELETE routes/site", "PATCH routes/admin hosts=[a.test,b.test]"}, openSite + ",hosts=b.test", ""},
		"a cluster that stays apart":        {onOwnCluster, "PUT clusters/slow destinations.a.address=http://127.0.0.1:9003", ""},
		"another path for all hosts":        {onOneHost, "PUT routes/blog path=/blog" + sameBackend, ""},
		"another backend for all hosts":     {onOneHost, "PUT routes/export path=/admin/export" + otherBackend, ""},
		"a host that was open":              {[]string{"DELETE routes/site", "PATCH routes/admin hosts=a.test", openSite + ",allowAnonymous=true"}, openExport, ""},
		"inheritAccess":                     {nil, openExport + ",inheritAccess=true", ""},
		"allowAnonymous":                    {nil, openExport + ",allowAnonymous=true", ""},
		"the same restriction":              {nil, openExport + officeOnly, ""},
		"another backend":                   {nil, "PUT routes/export path=/admin/export" + otherBackend, ""},
		"a route that denies all":           {nil, openExport + ",ipDenyList=[0.0.0.0/0,::/0]", ""},
		"a requirement":                     {[]string{"PUT requirements/admin paths=/admin/**" + officeOnly}, "DELETE routes/admin", ""},
		"no route behind it":                {[]string{"DELETE routes/site"}, "DELETE routes/admin", ""},
		"a catch-all behind it":             {[]string{"DELETE routes/site"}, openSite, ""},
		"all routes":                        {nil, "DELETE routes?recurse=1", ""},
		"a rename":                          {nil, `POST txn {"then":[` + deleteAdmin + "," + txnPutting("new", openAdmin+officeOnly) + `]}`, ""},
		"a branch that isn't taken":         {nil, `POST txn {"compare":[{"key":"gateway/routes/site","target":"absent"}],"then":[` + deleteAdmin + `]}`, ""},
		"a bypass that was there":           {[]string{"DELETE routes/site", "DELETE routes/admin", openExport, protectedAdmin}, "PATCH routes/export timeout=90s", ""},

		"an omitted allow list":       {nil, "PUT routes/admin " + openAdmin, adminEnds},
		"omitted with allowAnonymous": {nil, "PUT routes/admin " + openAdmin + ",allowAnonymous=true", adminEnds},
		"omitted with inheritAccess":  {nil, "PUT routes/admin " + openAdmin + ",inheritAccess=true", adminEnds},
		"omitted in a transaction":    {nil, `POST txn {"then":[` + txnPutting("admin", openAdmin) + `]}`, adminEnds},
		"an omitted password":         {[]string{"PATCH routes/admin credentials.basic=on"}, protectedAdmin, adminEnds},
		"omitted in a disabled route": {[]string{"DELETE routes/site", "PATCH routes/admin enabled=false"}, "PUT routes/admin " + openAdmin, adminEnds},

		"a merge that removes it":  {nil, "PATCH routes/admin ipAllowList=null", ""},
		"a field that is named":    {nil, "PUT routes/admin " + openAdmin + ",ipAllowList=192.0.2.0/24", ""},
		"a switch that is named":   {[]string{"PATCH routes/admin httpsOnly=true"}, protectedAdmin + ",httpsOnly=false", ""},
		"an omitted timeout":       {[]string{"PATCH routes/admin timeout=90s,order=-1"}, protectedAdmin, ""},
		"a route that is closed":   {nil, "PUT routes/admin path=/admin/{**r},respond.status=403", ""},
		"a route that is disabled": {[]string{"DELETE routes/site"}, "PUT routes/admin " + openAdmin + ",enabled=false", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t)
			n.mustChange(openSite, protectedAdmin)
			n.mustChange(c.before...)
			if c.refused == "" {
				n.mustChange(c.write)
				return
			}
			rev := n.store.View().Rev()
			for _, accept := range []string{"", "requests_opened:gateway/routes/another"} {
				if got := refusedNames(t, n.change(c.write, accept)); !slices.Equal(got, []string{c.refused}) {
					t.Errorf("with accept=%s: refused for %q, want %s", accept, got, c.refused)
				}
			}
			if got := n.store.View().Rev(); got != rev {
				t.Errorf("the revision is %s after the refusal, want %s", got, rev)
			}
			if strings.Contains(n.change(c.write, "").body, "allowAnonymous=true") && strings.HasPrefix(c.write, "PUT routes/") {
				n.mustChange(strings.Replace(c.write, " path=", "?dryRun=1 path=", 1) + ",allowAnonymous=true")
			}
			r := n.change(c.write, "a:b,"+c.refused)
			hadRoute := !slices.Contains(c.before, "PATCH routes/admin enabled=false")
			if r.status >= 300 || strings.Contains(r.body, `"opens":[{`) != hadRoute {
				t.Errorf("accepted: %d %s", r.status, r.body)
			}
		})
	}
}

func TestWriterWhoNamesTheRevisionMayOmitARestriction(t *testing.T) {
	n := startNode(t)
	n.mustChange(protectedAdmin)
	const write = "PUT routes/admin path=/admin/{**r}" + sameBackend
	refusedNames(t, n.change(write, "", "If-Match: *"))
	want[api.Written](t, n.change(write, "", fmt.Sprintf(`If-Match: "%s"`, n.store.View().Rev())), 200)
}

func TestReviewReportsWhatAWriteIsRefusedFor(t *testing.T) {
	n := startNode(t)
	n.mustChange(openSite, protectedAdmin)
	result := want[api.Validity](t, n.tcp.do("POST", "/v1/review", `{"then":[{"delete":{"key":"gateway/routes/admin"}}]}`), 200)
	if f := result.Findings[0]; f.Severity != finding.Critical || analysis.Name(f) != siteOpens {
		t.Errorf("the first finding is %+v, want a critical %s", f, siteOpens)
	}
}

func TestRefusalHidesTheRoutesOfOtherOwners(t *testing.T) {
	n := startNode(t)
	n.mustChange(
		"PUT routes/platform hosts=search.example.com,path=/{**r}"+sameBackend,
		"PUT routes/search-admin hosts=search.example.com,path=/admin/{**r}"+sameBackend+officeOnly,
	)
	token := n.token(searchTeam)
	r := n.change("DELETE routes/search-admin", "", token)
	if strings.Contains(r.body, "platform") {
		t.Errorf("the refusal names another owner's route: %s", r.body)
	}
	want[api.Deleted](t, n.change("DELETE routes/search-admin", refusedNames(t, r)[0], token), 200)
}

func TestRefusalHidesTheTenantsOfOtherOwners(t *testing.T) {
	n := startNode(t)
	n.mustChange(
		"PUT config/tenancy resolvers=host", "PUT clusters/own destinations.a.address=http://127.0.0.1:9003",
		"PUT clusters/search-old destinations.a.address=http://127.0.0.1:9001", "PUT clusters/search-new destinations.a.address=http://127.0.0.1:9002",
		"PUT routes/search-web hosts=search.example.com,path=/{**r},cluster=search-old", "PUT tenants/bank hosts=search.example.com,clusters.search-old=own",
	)
	r := n.change("PATCH routes/search-web cluster=search-new", "", n.token(searchTeam))
	if got := refusedNames(t, r); !slices.Equal(got, []string{"tenant_shared:gateway/routes/search-web"}) || strings.Contains(r.body, "bank") || strings.Contains(r.body, `"opens"`) {
		t.Errorf("got %s, want a refusal without the tenant", r.body)
	}
}

func TestRefusalNamesEachRouteWhoseProtectionEnds(t *testing.T) {
	n := startNode(t)
	n.mustChange(openSite, "PUT routes/x-ops path=/ops/{**r},listeners=internal"+sameBackend, "PUT routes/x-metrics path=/metrics,respond.status=403")
	const write = `POST txn {"then":[{"delete":{"key":"gateway/routes/x-ops"}},{"delete":{"key":"gateway/routes/x-metrics"}}]}`
	testutil.Contains(t, problem(t, n.change(write, ""), 422, "opens_access").Detail, "serves /ops", "serves /metrics")
	if r := n.change(write, siteOpens); r.status != 200 {
		t.Errorf("with one accept: %d %s", r.status, r.body)
	}
}

// racingLog commits another operation between the check of a write and its proposal.
type racingLog struct {
	api.Log
	other atomic.Pointer[kv.Op]
}

func (l *racingLog) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if op := l.other.Swap(nil); op != nil {
		if _, err := l.Log.Propose(ctx, kv.Txn{Then: []kv.Op{*op}}); err != nil {
			return kv.Result{}, err
		}
	}
	return l.Log.Propose(ctx, t)
}

func TestWriteIsCheckedAgainIfAnotherOvertakesIt(t *testing.T) {
	t.Parallel()
	protectedSite := []byte(`{"backends":["http://127.0.0.1:9001"],"ipAllowList":["10.0.0.0/8"],"path":"/{**r}"}`)
	for name, c := range map[string]struct {
		before         []string
		other          kv.Op
		write, refused string
	}{
		"each deletes one of two protections": {
			[]string{protectedAdmin, openExport + officeOnly}, kv.Delete("gateway/routes/admin"), "DELETE routes/export", siteOpens,
		},
		"the requirement ends": {
			[]string{protectedAdmin, "PUT requirements/admin paths=/admin/**" + officeOnly}, kv.Delete("gateway/requirements/admin"), "DELETE routes/admin", siteOpens,
		},
		"the route gets a restriction": {nil, kv.Put("gateway/routes/site", protectedSite), openSite, "restriction_ended:gateway/routes/site"},
		"it is harmless":               {[]string{protectedAdmin, openExport + officeOnly}, kv.Delete("gateway/routes/admin"), "PATCH routes/export timeout=9s", ""},
	} {
		t.Run(name, func(t *testing.T) {
			log := new(racingLog)
			n := startNode(t, func(s *setup) {
				s.around = func(inner api.Log) api.Log {
					log.Log = inner
					return log
				}
			})
			n.mustChange(openSite)
			n.mustChange(c.before...)
			log.other.Store(&c.other)
			if c.refused == "" {
				n.mustChange(c.write)
			} else if got := refusedNames(t, n.change(c.write, "")); !slices.Equal(got, []string{c.refused}) {
				t.Errorf("refused for %q, want %s", got, c.refused)
			}
		})
	}
}

// putRoutes returns a line for change that writes n routes with the fields in format, and then the further operations.
func putRoutes(prefix string, n int, format string, further ...string) string {
	var ops []string
	for i := range n {
		ops = append(ops, fmt.Sprintf(`{"put":{"key":"gateway/routes/%s%d","value":{%s,"backends":["http://127.0.0.1:9001"]}}}`, prefix, i, fmt.Sprintf(format, i)))
	}
	return `POST txn {"then":[` + strings.Join(append(ops, further...), ",") + `]}`
}

func TestManySitesHideNoOpening(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	n := startNode(t)
	n.mustChange(putRoutes("admin", 300, `"hosts":["*.s%d.test"],"path":"/admin/{**r}","caseInsensitive":true,"ipAllowList":["fd00::%[1]d"]`))
	n.mustChange("PUT routes/zz hosts=other.test,path=/{**r},backends=http://127.0.0.1:9002")
	const site = `"hosts":["*.s%d.test"],"path":"/{**r}"`
	export := `{"put":{"key":"gateway/routes/zz","value":{"hosts":["other.test"],"path":"/{**r}","backends":["http://127.0.0.1:9001"]}}}`
	want := []string{"restriction_bypassed:gateway/routes/zz"}
	if got := refusedNames(t, n.change(putRoutes("site", 300, site, export), "")); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	n.mustChange(putRoutes("site", 300, site))
}

func TestUnfinishedReviewRefusesTheWrite(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	// Each pair of these routes needs a sample for each of the methods, although the open one gets no request.
	var methods []string
	for i := range 200 {
		methods = append(methods, fmt.Sprintf(`"M%d"`, i))
	}
	n.mustChange(putRoutes("guard", 12, `"hosts":["a.test"],"path":"/%d/{**r}","ipAllowList":["10.0.0.0/8"]`))
	write := putRoutes("open", 12, `"hosts":["a.test"],"path":"/{x}/%d","order":1,"methods":[`+strings.Join(methods, ",")+`]`)
	if got := refusedNames(t, n.change(write, "")); !slices.Equal(got, []string{analysis.NotReviewed}) {
		t.Errorf("got %v, want only not_reviewed", got)
	}
	if r := n.change(write, analysis.NotReviewed); r.status != 200 {
		t.Errorf("with accept: %d %s", r.status, r.body)
	}
}

func TestStoredRouteOfAServiceDoesNotPublishPrivatePaths(t *testing.T) {
	n := startNode(t)
	n.mustChange("PUT routes/admin path=/admin/{**r},listeners=internal" + sameBackend)
	a, err := announcing.Parse([]byte(`{"routeId":"site","hosts":["shop.test"],"path":"/{**r}","address":"http://127.0.0.1:9001"}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := n.leases.Announce(t.Context(), a, ""); err != nil {
		t.Fatal(err)
	}
	written := n.change("PUT routes/site hosts=shop.test,path=/{**r},cluster=site,timeout=5s", "")
	testutil.Contains(t, written.body, `clients get 404 for /admin on host shop.test`)
}
