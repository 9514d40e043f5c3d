package backends_test

import (
	"slices"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testutil"
)

func (s *timedShop) stopCleanly() {
	drain(s.Announcer, "shop/a")
	s.crash()
}

func (s *timedShop) beginStart(route string) {
	s.Do(s.Own.Put(gatewaytest.InstanceKey(route+"/next"), []byte(`{"path":"/shop/{**rest}","starting":true}`)))
}

func (s *timedShop) endStart(route string) {
	s.Do(s.Own.Withdraw(gatewaytest.InstanceKey(route + "/next")))
}

func (s *timedShop) dismiss(dismissed string) {
	s.Gateway.ReleaseServices(func(id string, _ time.Time) bool { return id == dismissed })
}

func TestCrashedServiceKeepsItsPathsOnlyFromBroaderRoutes(t *testing.T) {
	for name, test := range map[string]struct {
		then func(*timedShop)
		want string
	}{
		"a broader route":   {func(*timedShop) {}, keptFromSite},
		"no broader route":  {func(s *timedShop) { s.Delete("gateway/routes/site") }, "no_route"},
		"dismissed":         {func(s *timedShop) { s.dismiss("shop") }, "site"},
		"another dismissed": {func(s *timedShop) { s.dismiss("blog") }, keptFromSite},
		"its id":            {func(s *timedShop) { s.Put("gateway/routes/shop", `{"path":"/new","respond":{"body":"own"}}`) }, "site"},
		"its path":          {func(s *timedShop) { s.Put("gateway/routes/z", `{"path":"/shop/{**r}","respond":{"body":"heir"}}`) }, "heir"},
		"a narrower route":  {func(s *timedShop) { s.Put("gateway/routes/z", `{"path":"/shop/x","respond":{"body":"narrow"}}`) }, "narrow"},
		"only its GETs": {func(s *timedShop) {
			s.Put("gateway/routes/z", `{"path":"/shop/{**r}","methods":["GET"],"respond":{"body":"heir"}}`)
		}, keptFromSite},
		"a dismissed service below it": {func(s *timedShop) {
			s.Announce("below/a", "/shop/x", "http://127.0.0.1:2")
			s.Do(s.Own.Withdraw(gatewaytest.InstanceKey("below/a")))
			s.dismiss("below")
		}, keptFromSite},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedShop(t, func(s *timedShop) {
				s.crash()
				test.then(s)
				s.wantAfter(time.Minute, plan.ServiceDown, test.want)
			})
		})
	}
}

func TestNodeThatStartsKnowsTheServicesThatAreDown(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.crash()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		s.Put(plan.ServicePrefix+"shop", string(s.Gateway.Table().ServiceRecords()["shop"]))
		s.restart()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		s.dismiss("shop")
		if records := s.Gateway.Table().ServiceRecords(); plan.HasDefinition(records["shop"]) {
			s.T.Errorf("after a dismissal, it still needs %s", records)
		}
	})
}

func TestLoopbackRouteBypassesTheMaintenanceOfAService(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.Announce("wiki/a", "/wiki", "http://192.0.2.1:9000")
		s.Announce("blog/a", "/blog", "http://192.0.2.2:9000")
		s.Put("gateway/routes/hook", gatewaytest.Route("/hook", "http://127.0.0.1:9000"))
		if got := s.Gateway.Table().Bypasses("wiki", maintenance.ScopeAll, false); !slices.Equal(got, []string{"gateway/routes/hook"}) {
			s.T.Errorf("got %q", got)
		}
	})
}

func TestExplanationNamesTheMissedService(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.crash()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		e := s.Explain("/shop/x")
		if e.Status != 503 || e.Code != "no_destination" {
			s.T.Errorf("got %d %s, want 503 no_destination", e.Status, e.Code)
		}
		testutil.Contains(s.T, e.Detail, "service shop", "its last instance is gone", "agent problems dismiss route:shop")
	})
}

func TestDismissalEndsWithTheNextCrash(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.crash()
		s.dismiss("shop")
		s.wantAfter(time.Minute, plan.ServiceDown, "site")
		s.AnnounceShop("a", "http://127.0.0.1:1")
		s.crash()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
	})
}

func TestStartingVersionKeepsThePaths(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.stopCleanly()
		s.wantAfter(time.Minute, "", "site")
		s.beginStart("shop")
		s.wantAfter(2*time.Hour, plan.ServiceStopped, keptFromSite)
		testutil.Contains(s.T, s.Explain("/shop/x").Detail, "service shop", "still starting")

		s.endStart("shop") // it has failed
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)

		s.beginStart("shop")
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		s.Do(kvtest.Drain(s.Store, s.Own, gatewaytest.InstanceKey("shop/next")))
		s.endStart("shop")
		s.wantAfter(0, "", "site")
	})
}

func TestPlaceholderHasNoOtherEffect(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		hash := s.Gateway.Table().Hash()
		s.beginStart("shop")
		if got := s.Gateway.Instances(); len(got) != 1 || s.Gateway.Table().Hash() != hash {
			s.T.Errorf("the placeholder has changed the table; the instances are %+v", got)
		}
		s.endStart("shop")
		s.stopCleanly()
		s.beginStart("new")
		s.wantAfter(time.Minute, "", "site")
		s.endStart("new")
		s.wantAfter(0, "", "site")
		if got := s.Gateway.Table().Services(); len(got) > 0 {
			s.T.Errorf("the services are %+v, want none", got)
		}
	})
}

func TestLowestRankHasTheHost(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		want := func(when, host, route string) {
			s.T.Helper()
			if e := s.Explain("http://" + host + "/"); e.Route != route {
				s.T.Errorf("%s: %s goes to %q, want %q", when, host, e.Route, route)
			}
		}
		announceOwner := func() { s.Announce("wiki/a", "/{**r}", "http://127.0.0.1:2", "hosts", `["a.test","b.test"]`) }
		announceOwner()
		s.Announce("billing/a", "/{**r}", "http://127.0.0.1:3", "hosts", `["a.test","b.test"]`, "ranks", `[{"route":"billing","rank":1,"hosts":["a.test"]}]`)
		want("at first", "a.test", "wiki")
		want("with equal ranks", "b.test", "billing")
		testutil.Contains(s.T, s.Explain("http://a.test/").Candidates[1].Why, `announced after "wiki"`)
		drain(s.Announcer, "wiki/a")
		want("after a drain", "a.test", "billing")
		announceOwner()
		want("after a restart", "a.test", "wiki")

		s.Put("gateway/maintenance/billing", `{"enabled":true}`)
		s.Do(s.Own.Withdraw(gatewaytest.InstanceKey("billing/a")))
		want("during a maintenance of the later one", "a.test", "wiki")
		s.Put(plan.ServicePrefix+"billing", string(s.Gateway.Table().ServiceRecords()["billing"]))
		s.restart()
		want("on a node that starts then", "a.test", "wiki")
	})
}

// An open service waits for the route of a protected one that came first, but not for that of a later one.
func TestRankDecidesWhoseAccessRulesLinger(t *testing.T) {
	for protected, wantOpen := range map[string]bool{"wiki": false, "billing": true} {
		withTimedShop(t, func(s *timedShop) {
			for route, rank := range map[string]string{"wiki": "0", "billing": "1"} {
				requireAuth := map[bool]string{true: "true", false: "false"}[route == protected]
				s.Announce(route+"/a", "/x", "http://127.0.0.1:2"+rank, "requireAuth", requireAuth, "ranks", `[{"route":"`+route+`","rank":`+rank+`}]`)
			}
			s.Do(s.Own.Withdraw(gatewaytest.InstanceKey(protected + "/a")))
			if got := s.Explain("/x").Route; (got != protected) != wantOpen {
				s.T.Errorf("after the crash of %s, the route is %s", protected, got)
			}
		})
	}
}
