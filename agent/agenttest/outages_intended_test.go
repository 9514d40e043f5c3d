package agenttest_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/problemlist"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func (s *visitedSite) call(n *agenttest.Simulated, method, path, body string) []byte {
	s.t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	n.AdminHandler().ServeHTTP(w, r)
	if w.Code != 200 {
		s.t.Fatalf("%s %s: %s", method, path, w.Body)
	}
	return w.Body.Bytes()
}

func (s *visitedSite) critical() []problemlist.Attention {
	var st problemlist.Stats
	s.must(json.Unmarshal(s.call(s.Nodes[0], "GET", "/v1/stats?attention=1", ""), &st))
	return slices.DeleteFunc(st.Attention, func(a problemlist.Attention) bool { return a.Severity != "critical" })
}

func (s *visitedSite) deleteRoute(id string) {
	_, err := s.node().Delete("gateway/routes/"+id, time.Minute)
	s.must(err)
}

// visitAlso is visit with further URLs.
func (s *visitedSite) visitAlso(seconds int, urls ...string) {
	for range seconds {
		s.visit(1)
		for _, url := range urls {
			s.get(url)
		}
	}
}

func (s *visitedSite) staysCalm(seconds int, urls ...string) {
	s.t.Helper()
	for range seconds / 5 {
		s.visitAlso(5, urls...)
		if listed := s.critical(); len(listed) > 0 {
			s.t.Fatalf("critical problems: %+v", listed)
		}
	}
}

// harmlessEvents returns what happens on a healthy site. name is a new one for each event.
func (s *visitedSite) harmlessEvents(name string) []func() {
	n := s.Nodes[0]
	url, instance := "http://"+name+".test/", kv.Key("gateway/instances/"+name+"/1")
	preview := func() {
		s.must(ownKeys(s.t, n).Put(instance, fmt.Appendf(nil, `{"hosts":["%s.test"],"path":"/","tunnel":true}`, name)))
		s.staysCalm(20, url)
	}
	dismiss := func() { s.call(n, "POST", "/v1/problems/dismiss", `{"ids":["route:`+name+`"]}`) }
	return []func(){
		func() { // a deploy
			s.call(n, "POST", "/v1/access", `{"name":"`+name+`","role":"write","ttl":"1m"}`)
			s.setRoute("a-x", `"respond":{"body":"`+name+`"}`)
		},
		func() { // a preview is cleaned up, and a tab stays open
			preview()
			dismiss()
			s.staysCalm(20, url)
			s.must(kvtest.Drain(n.Store, ownKeys(s.t, n), instance))
			s.staysCalm(5, url)
			s.must(ownKeys(s.t, n).Withdraw(instance))
			s.staysCalm(90, url)
		},
		func() { // a preview's machine is deleted
			preview()
			s.must(ownKeys(s.t, n).Withdraw(instance))
		},
		func() { // a route is retired
			route := `"hosts":["` + name + `.test"],"path":"/"`
			s.setRoute(name, route)
			s.staysCalm(20, url)
			s.setRoute(name, route+`,"respond":{"status":410}`)
			s.staysCalm(60, url)
			dismiss()
			s.deleteRoute(name)
			s.staysCalm(60, url)
		},
		func() { // an edge comes and goes
			edge := s.Add().Joins(n.Token("edge"))
			edge.UseGateway(gateway.Options{Tunnels: s})
			edge.Start()
			s.AwaitMembers(2)
			s.AwaitEqual(time.Minute)
			s.staysCalm(10)
			s.must(edge.Cluster.Leave(s.t.Context()))
			edge.Stop()
		},
		func() { s.scanner = 9 - s.scanner },
		func() {
			n.Stop()
			n.Start()
			s.AwaitLeader(time.Minute)
			s.announce("a-y", "/y")
			s.announce("b-y", "/y")
			s.staysCalm(5)
			if o := n.Cluster.Owners(); o.Orphaned+o.Hidden > 0 {
				s.t.Errorf("edges that have left are back: %+v", o)
			}
		},
	}
}

// Each week has all events in a random order, one a day. The hours between them are left out.
func TestHealthyMonthHasNoOutage(t *testing.T) {
	testutil.Extended(t)
	weeks := 4
	if testutil.Short() {
		weeks = 2
	}
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
		defer s.addServices()()
		s.repair()
		s.call(n, "POST", "/v1/access", `{"name":"lasting","role":"read"}`)
		s.staysCalm(30)
		before := keysBesideStops(n.Store.View())
		for week := range weeks {
			for _, event := range s.random.Perm(7) {
				t.Logf("week %d, event %d", week, event)
				s.harmlessEvents(fmt.Sprintf("preview-%d-%d", week, event))[event]()
				s.staysCalm(15)
			}
		}
		n.Stop()
		time.Sleep(48 * time.Hour) // the last tokens expire
		n.Start()
		s.AwaitLeader(time.Minute)
		time.Sleep(time.Hour + time.Minute) // the previews that were down are forgotten
		s.call(n, "POST", "/v1/tokens/prune?dryRun=1", "{}")
		grown := keysBesideStops(n.Store.View())
		s.call(n, "POST", "/v1/tokens/prune", "{}")
		if after := keysBesideStops(n.Store.View()); after != before || grown != before+2*weeks {
			t.Errorf("%d keys at first, %d after the month, and %d after pruning", before, grown, after)
		}
	})
}

// keysBesideStops counts the keys of a view, except the records of stopped services. Those stay until their limit is reached.
func keysBesideStops(view kv.View) int {
	n := view.Len()
	for entry := range view.Under(plan.ServicePrefix) {
		if !plan.HasDefinition(entry.Value) {
			n--
		}
	}
	return n
}

func TestOutageBehindACatchAllIsDismissedOnAllNodes(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, sim *agenttest.Simulation) {
		const url = "http://a.test/api"
		s := newVisitedSite(t, sim, 1)
		s.repair()
		s.setRoute("a-all", `"path":"/{**rest}","respond":{"status":404}`)
		for range 2 { // a dismissal doesn't hide the next outage
			s.setRoute("a-api", "")
			s.staysCalm(40, url)
			s.deleteRoute("a-api")
			s.setRoute("b-unrelated", "")
			s.visitAlso(60, url)
			listed := s.critical()
			if len(listed) != 1 || listed[0].Route != "a-api" {
				t.Fatalf("got %+v", listed)
			}
			testutil.Contains(t, listed[0].Cause, "status 404", "(gateway/routes/a-api)")
			rev := s.Nodes[0].Store.View().Rev()
			s.call(s.Nodes[1], "POST", "/v1/problems/dismiss", `{"ids":["`+listed[0].ID+`"]}`)
			for _, n := range s.Nodes {
				if left := n.Outages(); len(left) > 0 || n.Store.View().Rev() != rev {
					t.Errorf("%s lists %q at revision %s, after %s", n.Name, left, n.Store.View().Rev(), rev)
				}
			}
			s.staysCalm(60, url)
			s.deleteRoute("b-unrelated")
		}
	})
}

func TestDismissalOfADeletedRouteIncludesItsHost(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		const url = "http://c.test/api"
		s := newVisitedSite(t, sim, 1)
		s.repair()
		for _, delay := range []int{0, 10} {
			s.setRoute("c-api", "")
			s.staysCalm(40, url)
			s.deleteRoute("c-api")
			s.visitAlso(delay, url)
			s.call(s.Nodes[0], "POST", "/v1/problems/dismiss", `{"ids":["route:c-api"]}`)
			s.staysCalm(90, url)
		}
	})
}

func TestDismissalReleasesThePathsOfACrashedService(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, sim *agenttest.Simulation) {
		const instance = "gateway/instances/mail/1"
		s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
		n.MustSet("gateway/routes/all", respond("/{**rest}", "site"))
		crash := func() {
			s.must(ownKeys(t, n).Put(instance, []byte(`{"path":"/mail","tunnel":true}`)))
			time.Sleep(time.Second)
			s.must(ownKeys(t, n).Withdraw(instance))
			time.Sleep(2 * time.Minute)
		}
		dismiss := func() { s.call(sim.Nodes[1], "POST", "/v1/problems/dismiss", `{"ids":["route:mail"]}`) }
		want := func(when string, status int) {
			for _, node := range sim.Nodes {
				w := httptest.NewRecorder()
				node.Gateway.ServeHTTP(w, httptest.NewRequest("POST", "http://mail.test/mail", nil))
				if w.Code != status {
					t.Errorf("%s: %s responds with %d, want %d", when, node.Name, w.Code, status)
				}
			}
		}
		crash()
		want("after the crash", 503)
		dismiss()
		want("after the dismissal", 200)
		crash()
		want("after a crash within a minute of the dismissal", 200)
		crash()
		want("after a later crash", 503)
	})
}

func TestCrashedServiceWithFewClientsStaysCritical(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		const instance = "gateway/instances/rare/1"
		s := newVisitedSite(t, sim, 1)
		defer s.addServices()()
		s.repair()
		keys := ownKeys(t, s.Nodes[0])
		s.must(keys.Put(instance, []byte(`{"hosts":["rare.test"],"path":"/","tunnel":true}`)))
		for step := range 30 {
			if step == 10 {
				s.must(keys.Withdraw(instance))
			}
			s.get("http://rare.test/")
			s.visit(7)
			if step > 12 && len(s.critical()) == 0 {
				t.Fatalf("nothing is critical %d seconds after the crash", 7*(step-9))
			}
		}
	})
}

func TestCatchAllThatTakesOverIsNoOutage(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		const url = "http://c.test/api"
		s := newVisitedSite(t, sim, 1)
		defer s.addServices()()
		s.repair()
		s.announce("c-y", "/{**rest}")
		s.setRoute("c-api", "")
		s.staysCalm(30, url)
		s.deleteRoute("c-api")
		for range 20 {
			s.faults.Store("c-y", 404)
			s.visitAlso(2, url)
			s.faults.Delete("c-y")
			s.staysCalm(5, url)
		}
	})
}
