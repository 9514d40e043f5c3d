package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/internal/base/finding"
)

// Routes for writesOf, a file, and instances for startWithServices.
const (
	openSite     = "site ALL, respond: {}\n"
	officeAdmin  = "admin ADMIN, caseInsensitive: true, ipAllowList: [10.0.0.0/8], TO"
	expiredAdmin = officeAdmin + ", activeUntil: '2001-01-01T00:00:00Z'\n"
	futureAdmin  = officeAdmin + ", activeFrom: '2099-01-01T00:00:00Z'\n"
	adminInFile  = `routes: {admin: {path: "/admin/{**r}", ipAllowList: [10.0.0.0/8], respond: {}}}`

	openService    = "shop/1 /admin/{**r}\n"
	movedService   = "admin/1 /elsewhere\n"
	stoppedService = `admin/1 /admin/{**r} requireAuth true status "draining"` + "\n"
)

// startWithServices takes one instance on each line: its name, its path, and further fields with their values.
func startWithServices(t *testing.T, file, keys, instances string) *gatewaytest.Fixture {
	f, _ := gatewaytest.StartIssuer(t, file)
	f.Txn(writesOf(t, "config/auth providers: {main: {authority: 'https://issuer.test', audience: a}}\n"+keys)...)
	announcer := gatewaytest.AnnounceTo(t, f)
	backend := gatewaytest.Backend(t, "program")
	for line := range strings.Lines(instances) {
		words := strings.Fields(line)
		address := backend
		if !strings.HasSuffix(words[0], "/1") { // a second instance
			address = gatewaytest.Backend(t, words[0])
		}
		announcer.Announce(words[0], words[1], address, words[2:]...)
	}
	return f
}

// onlyStandbys is the health of a service whose elected instances fail.
type onlyStandbys struct{}

func (onlyStandbys) CanUse(s *plan.Standby) bool { return s != nil }
func (onlyStandbys) AwaitsTrial() bool           { return false }

func TestEachRuleOfSelection(t *testing.T) {
	type decision struct {
		route, guard, quota string
		standbys            uint64
		closed              selection.Closure
	}
	const office = "site ALL, respond: {}, ipAllowList: [10.0.0.0/8]\n"
	for _, rule := range []struct {
		name, file, keys, instances string
		want                        decision
	}{
		{"none", "", openSite, openService, decision{route: "shop"}},
		{"1 claim", "", office + "generated ADMIN, TO, managedBy: kubernetes", "", decision{route: "site"}},
		{"2 replaced", adminInFile, openSite, movedService, decision{route: "site", guard: "admin", closed: selection.Replaced}},
		{"3 reserved", "", "admin path: /admin/x, TO, listeners: [https]", openService, decision{route: "shop", guard: "admin", closed: selection.Reserved}},
		{"4 guard", "", office, openService, decision{route: "shop", guard: "site"}},
		{"5 quota", "", "policies/p by: all, quota: {limit: 2}\nsite ALL, TO, limits: {rate: p}", openService, decision{route: "shop", quota: "site"}},
		{"6 standby", "", "", `shop/1 /admin/x version "1.0.0"` + "\n" + `shop/2 /admin/{**r} version "2.0.0"`, decision{route: "shop", standbys: 1}},
		{"7 vacated", "", "", stoppedService + openService, decision{route: "admin"}},
		{"8 inactive", "", openSite + expiredAdmin, "", decision{route: "admin", closed: selection.Inactive}},
	} {
		t.Run(rule.name, func(t *testing.T) {
			live := startWithServices(t, rule.file, rule.keys, rule.instances).Gateway.Table()
			table := live.ChangeSince(live).RoutesAfter
			table.HealthOf = func(*routing.Rule) selection.Health { return onlyStandbys{} }
			q := &routing.Request{Method: "GET", Path: []byte("/admin/x"), Listener: "http"}
			d := table.Decide(q, table.Match(q))
			id := func(r *plan.Route) string {
				if r == nil {
					return ""
				}
				return r.ID
			}
			if got := (decision{id(d.Route), id(d.Guard), id(d.Quota), d.Standbys, d.Closed}); got != rule.want || d.Err != nil {
				t.Errorf("got %+v and the error %v, want %+v", got, d.Err, rule.want)
			}
		})
	}
}

func TestReviewAgreesWithTheProxy(t *testing.T) {
	const (
		siteFirst = "site ALL, respond: {}, order: -1"
		required  = "requirements/q paths: [/admin/**], ipAllowList: "
		program   = "shop/1 /admin/{**r}\nstaff/1 /admin/x/{**r} requireAuth true"
	)
	for _, c := range []struct{ name, file, keys, instances, write, want string }{
		{"expired route is deleted", "", openSite + expiredAdmin, "", "admin", "404 200 strict"},
		{"same requirement", adminInFile, openSite + required + "[10.0.0.0/8]", movedService, "new ADMIN, respond: {}, order: -1, allowAnonymous: true", "404 403"},
		{"weaker requirement", adminInFile, openSite + required + "[0.0.0.0/1]", movedService, "new ADMIN, respond: {}, order: -1, allowAnonymous: true", "404 200 strict"},
		{"excepted path", adminInFile, openSite + required + "[10.0.0.0/8], exceptPaths: [/admin/x]", movedService, "new ADMIN, respond: {}, order: -1, allowAnonymous: true", "404 200 strict"},
		{"future route is overtaken", "", openSite + futureAdmin, "", siteFirst, "404 200 strict"},
		{"route expires", "", openSite + officeAdmin, "", expiredAdmin, "403 404"},
		{"replaced route is overtaken", adminInFile, openSite, movedService, "new ADMIN, respond: {}, order: -1, allowAnonymous: true", "404 200 strict"},
		{"stopped service is overtaken", "", openSite, stoppedService, siteFirst, "401 200 strict"},
		{"service gets a host", "", "", program, "shop hosts: [a.test], ADMIN, cluster: shop", "401 200 warning"},
		{"second path to its backend", "", "", program, "v2 path: '/v2/{**r}', pathRemovePrefix: /v2, cluster: shop", "401 401 warning"},
		{"another route gives it a host", "", "", program, "site hosts: [a.test], ADMIN, cluster: shop", "401 200 warning"},
	} {
		t.Run(c.name, func(t *testing.T) {
			forwarding := strings.NewReplacer("respond: {}", fmt.Sprintf("backends: [%q]", gatewaytest.Backend(t, "site"))) // a fixed response opens nothing
			f := startWithServices(t, c.file, forwarding.Replace(c.keys), c.instances)
			status := func() int { return f.Raw("GET /admin/x HTTP/1.1\nHost: a.test\n\n").StatusCode }
			before := status()
			found := reviewedWrite(f, writesOf(t, forwarding.Replace(c.write))...)
			got := fmt.Sprint(before, status())
			if slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Severity != finding.Info }) {
				got += " warning"
			} else if slices.ContainsFunc(found, func(f finding.Finding) bool { return analysis.IsStrict(f.Code) }) {
				got += " strict"
			}
			if got != c.want {
				t.Errorf("got %q, want %q; the findings are %+v", got, c.want, found)
			}
		})
	}
}
