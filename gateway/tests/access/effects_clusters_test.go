package access_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/base/xslices"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// changeBy returns the change that a write would make to a gateway.
func changeBy(f *gatewaytest.Fixture, ops ...kv.Op) analysis.Change {
	before := f.Store.View()
	commit, _, err := before.Resolve(kv.Txn{Then: ops})
	gatewaytest.MustSucceed(f.T, err)
	after, err := before.Apply(commit)
	gatewaytest.MustSucceed(f.T, err)
	return f.Gateway.Table().Change(before, after)
}

// randomSite generates lines for writesOf. Its routes and clusters share four addresses.
type randomSite struct{ *rand.Rand }

func (s randomSite) oneOf(texts ...string) string { return texts[s.IntN(len(texts))] }

func (s randomSite) address() string { return fmt.Sprintf("'http://127.0.0.1:%d'", 1+s.IntN(4)) }

func (s randomSite) cluster(id string) string {
	second := s.oneOf("", "", "", ", b: "+s.address())
	weight := s.oneOf("1", "1", "1", "1", "1", "0")
	return fmt.Sprintf("clusters/%s destinations: {a: {address: %s, weight: %s}%s}\n", id, s.address(), weight, second)
}

func (s randomSite) route(id int) string {
	fields := []string{
		s.oneOf("ALL", "ADMIN", "ADMIN", "path: /Admin", "path: /admin/export", "path: /shop", "path: '/{site}/admin'", "pathRegex: '/adm.*'",
			"path: '/v2/{**r}', pathRemovePrefix: /v2", "path: '/admin/{**r}', pathRemovePrefix: /admin", "ALL, pathPrefix: /admin"),
		s.oneOf("", "hosts: [a.test]", "hosts: [b.test]", "hosts: [a.test, b.test]"),
		s.oneOf("", "", "", "", "KEY", "KEY", "KEY, enabled: false", "listeners: [private]", "allowAnonymous: true", "ipDenyList: [10.0.0.1]"),
		s.oneOf("cluster: moved", "cluster: moved", "cluster: other", "backends: ["+s.address()+"]"),
		fmt.Sprint("order: ", s.IntN(3)),
	}
	return fmt.Sprintf("r%d %s\n", id, strings.Join(slices.DeleteFunc(fields, func(field string) bool { return field == "" }), ", "))
}

// refusedKeys returns the sorted keys for which a change is refused.
func refusedKeys(change analysis.Change) []string {
	return xslices.Distinct(xslices.Map(analysis.Refusals(change), func(f analysis.Result) string { return f.Keys[0] }))
}

// A review that starts from all routes also repeats a few findings from before the change, so those of its own need not all appear.
func TestWriteOfClusterIsReviewedLikeOneOfAllItsRoutes(t *testing.T) {
	sites, findings, missed := 150, 0, 0
	if testutil.Short() {
		sites = 20
	}
	s := randomSite{testseed.Random(t, 0)}
	for i := range sites {
		var routes, ofCluster string
		for id := range 6 {
			route := s.route(id)
			routes += route
			if strings.Contains(route, "moved") {
				ofCluster += route
			}
		}
		site := s.cluster("moved") + s.cluster("other") + routes + s.oneOf("", "routes/service KEY\n") +
			s.oneOf("", "", "", "requirements/q clusters: [other], authenticatedBy: ['consumer:*']\n", "maintenance/other enabled: true\n")
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			f.Txn(writesOf(t, site)...)
			if s.IntN(3) == 0 {
				gatewaytest.AnnounceTo(t, f).Announce("service/a", s.oneOf("/admin/{**r}", "/shop"), strings.Trim(s.address(), "'"))
			}
			for range 6 {
				write := s.cluster("moved")
				alone, withRoutes := changeBy(f, writesOf(t, write)...), changeBy(f, writesOf(t, ofCluster+write)...)
				if got, want := refusedKeys(alone), refusedKeys(withRoutes); !slices.Equal(got, want) {
					t.Fatalf("%sthen %sis refused for %v, want %v", site, write, got, want)
				}
				got := xslices.Map(analysis.Review(alone).Findings(), analysis.Name)
				for _, want := range analysis.Review(withRoutes).Findings() {
					findings++
					if !slices.Contains(got, analysis.Name(want)) {
						missed++
						t.Logf("%sthen %slacks %+v", site, write, want)
					}
				}
			}
		})
	}
	if findings < sites || missed > 2+findings/100 {
		t.Errorf("%d of %d findings are missing", missed, findings)
	}
}

func TestCostOfMovingBackendIgnoresOtherRoutes(t *testing.T) {
	const guards = "own hosts: [own.test], ADMIN, KEY, cluster: shop\nforeign hosts: [foreign.test], path: /staff, KEY, backends: ['http://127.0.0.1:2']\n"
	for name, others := range map[string]string{
		"of the cluster":        "path: /p#, cluster: shop",
		"at the new address":    "path: /p#, backends: ['http://127.0.0.1:2']",
		"guards of the cluster": "path: /p#, KEY, cluster: shop",
		"guards elsewhere":      "path: /p#, KEY, backends: ['http://127.0.0.1:3']",
	} {
		t.Run(name, func(t *testing.T) {
			allocated := func(n int) uint64 {
				f := gatewaytest.Start(t, "")
				lines := "clusters/shop destinations: {a: 'http://127.0.0.1:1'}\n" + guards
				for i := range n {
					lines += strings.ReplaceAll("c# "+others+"\n", "#", fmt.Sprint(i))
				}
				f.Txn(writesOf(t, lines)...)
				port := 2
				if strings.Contains(others, "KEY, cluster") { // at a shared address, each of them has to be reviewed
					port = 4
				}
				move := writesOf(t, fmt.Sprintf("clusters/shop destinations: {a: 'http://127.0.0.1:%d'}, slowStart: 1s", port))
				return testutil.Allocated(func() {
					change := changeBy(f, move...)
					analysis.Review(change)
					analysis.Protectors(change)
				})
			}
			if few, many := allocated(70), allocated(700); many > 2*few {
				t.Errorf("the write allocates %d bytes, and %d beside ten times the routes", few, many)
			}
		})
	}
}
