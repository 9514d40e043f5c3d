package agenttest_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/problemlist"
	"grapevine/gateway"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testutil"
)

// expectProblem checks that the first node shows one entry with these texts, or without texts that it shows none.
func (s *visitedSite) expectProblem(texts ...string) {
	s.t.Helper()
	var st problemlist.Stats
	s.must(json.Unmarshal(s.call(s.Nodes[0], "GET", "/v1/stats?attention=1", ""), &st))
	shown := slices.DeleteFunc(st.Attention, func(a problemlist.Attention) bool { return a.PartOf != "" })
	if len(shown) != min(1, len(texts)) {
		s.t.Fatalf("got %+v, want %q", shown, texts)
	}
	for _, a := range shown {
		testutil.Contains(s.t, fmt.Sprintf("%s: %s\n%s\n%s", a.Severity, a.Title, cmp.Or(a.RootCause, a.Cause), a.Command), texts...)
	}
}

func TestProblemOfAStoppedServiceNamesTheStop(t *testing.T) {
	for name, route := range map[string]string{"announced": "", "configured": `{"path":"/mail","cluster":"mail"}`} {
		t.Run(name, func(t *testing.T) {
			simulateWithEvents(t, 1, func(t *testing.T, sim *agenttest.Simulation) {
				const instance = "gateway/instances/mail/1"
				s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
				defer s.addServices()()
				visit := func(seconds int) {
					for range seconds {
						time.Sleep(time.Second)
						s.get("http://mail.test/mail")
					}
				}
				n.MustSet("gateway/config/announce", `{"linger":"30s"}`)
				s.must(ownKeys(t, n).Put(instance, []byte(`{"path":"/mail","tunnel":true}`)))
				time.Sleep(time.Second)
				if route != "" {
					n.MustSet("gateway/routes/mail", route)
				}
				visit(30)
				stopped := time.Now().UTC().Format("2006-01-02T15:04")
				s.must(kvtest.Drain(n.Store, ownKeys(t, n), instance))
				time.Sleep(time.Second)
				s.must(ownKeys(t, n).Withdraw(instance))
				for _, seconds := range []int{18, 130} { // before and during the outage
					visit(seconds)
					s.expectProblem("critical", "the last instance of service mail stopped serving at "+stopped)
				}
				var texts string
				for _, e := range n.Events() {
					texts += e.Text + "\n"
				}
				if !strings.Contains(texts, "route mail answers nobody") || strings.Contains(texts, "route mail no longer fails") {
					t.Errorf("the events are:\n%s", texts)
				}
			})
		})
	}
}

func TestProblemOfACrashedServiceOutlastsSuccessesOfACatchAll(t *testing.T) {
	for _, linger := range []string{"1s", "45s"} {
		simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
			const instance = "gateway/instances/mail/1"
			s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
			defer s.addServices()()
			visit := func(seconds int) {
				for range seconds {
					time.Sleep(time.Second)
					s.get("http://mail.test/mail")
					s.get("http://www.test/")
				}
			}
			n.MustSet("gateway/config/announce", `{"linger":"`+linger+`"}`)
			s.must(ownKeys(t, n).Put("gateway/instances/pages/1", []byte(`{"path":"/pages","tunnel":true}`)))
			s.must(ownKeys(t, n).Put(instance, []byte(`{"path":"/mail","tunnel":true}`)))
			time.Sleep(time.Second)
			n.MustSet("gateway/routes/all", `{"path":"/{**rest}","cluster":"pages"}`)
			visit(30)
			s.must(ownKeys(t, n).Withdraw(instance))
			s.faults.Store("m-y", 404)
			visit(45)
			for range 30 {
				visit(5)
				if !slices.Contains(n.Outages(), "route mail") {
					t.Fatalf("with the linger %s, the outages are %q", linger, n.Outages())
				}
			}
			s.expectProblem("critical", "Service mail is down", "instance 1 was announced at node "+n.Name)
			s.faults.Delete("m-y")
			s.must(ownKeys(t, n).Put(instance, []byte(`{"path":"/mail","tunnel":true}`)))
			visit(25)
			s.expectProblem()
		})
	}
}

func TestProblemOfOneNodeNamesIt(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		s.setRoute("a-x", `"ipAllowList":["10.0.0.1/32"]`)
		visit := func(clients ...string) {
			for range 20 {
				time.Sleep(time.Second)
				for i, n := range s.Nodes {
					r := httptest.NewRequest("GET", "http://a.test/x", nil)
					r.RemoteAddr = clients[i] + ":1"
					n.Gateway.ServeHTTP(httptest.NewRecorder(), r)
				}
			}
		}
		visit("10.0.0.2", "10.0.0.2")
		s.expectProblem("is refusing requests\n")
		visit("10.0.0.1", "10.0.0.2")
		s.expectProblem("is refusing requests on " + s.Nodes[1].Name + "\n")
		visit("10.0.0.1", "10.0.0.1")
		s.expectProblem()
	})
}

func TestProblemOfAForgottenMaintenance(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
		n.MustSet("gateway/config/events", `{"forgottenAfter":"20s"}`)
		n.MustSet("gateway/maintenance", `{"enabled":true}`)
		time.Sleep(10 * time.Second)
		s.expectProblem()
		time.Sleep(15 * time.Second)
		s.expectProblem("warning: A maintenance still refuses clients of the gateway", "agent maintenance off")
		n.MustSet("gateway/maintenance", `{"enabled":false}`)
		time.Sleep(time.Second)
		s.expectProblem()
	})
}

func TestProblemOfAMissingDirectory(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		const url = "http://c.test/"
		s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
		site := t.TempDir()
		s.must(os.WriteFile(filepath.Join(site, "index.html"), nil, 0o600))
		n.Stop()
		n.UseGateway(gateway.Options{FileRoots: []string{filepath.Dir(site)}})
		n.Start()
		s.AwaitLeader(time.Minute)
		s.repair()
		n.MustSet("gateway/routes/site", fmt.Sprintf(`{"hosts":["c.test"],"path":"/{**rest}","static":{"directory":%q}}`, site))
		s.visitAlso(30, url)
		s.expectProblem()
		s.must(os.Rename(site, site+".moved"))
		s.visitAlso(3, url)
		s.expectProblem("warning: Route site can't open its files")
		s.visitAlso(50, url)
		s.expectProblem("critical: Clients of route site", "static.directory")
		s.must(os.Rename(site+".moved", site))
		s.visitAlso(20, url)
		s.expectProblem()
	})
}

func TestProblemOfAFrozenBackendNamesIt(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		defer s.addServices()()
		s.repair()
		s.visit(30)
		s.faults.Store("a-y", backendHangs)
		s.visit(45)
		s.expectProblem("route a-y", "the backend doesn't answer", "agent tail --recent --route a-y")
	})
}

func TestProblemOfRefusedPostsEndsWithARepairOrADismissal(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		visit := func() {
			for range 50 {
				time.Sleep(time.Second)
				s.get("http://a.test/x")
				s.node().Gateway.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "http://a.test/x", nil))
			}
		}
		for range 2 {
			s.setRoute("a-x", "")
			visit()
			s.expectProblem()
			s.setRoute("a-x", `"methods":["GET"]`)
			visit()
			s.expectProblem("warning: Route a-x has lost", "(gateway/routes/a-x)")
			testutil.Contains(t, string(s.call(s.Nodes[1], "GET", "/v1/stats?attention=1", "")), "route_narrowed")
			before := s.node().Gateway.Table().Rev().Rev
			s.setRoute("a-x", `"methods":["GET","PUT"]`)
			s.expectProblem(fmt.Sprintf("was revision %d ", before))
		}
		s.call(s.Nodes[0], "POST", "/v1/problems/dismiss", `{"ids":["route:a-x"]}`)
		for range 4 {
			visit()
			s.expectProblem()
		}
	})
}

func TestProblemOfDestinationsSaysHowManyFail(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		s.Nodes[0].MustSet("gateway/clusters/shop", `{"health":{"active":{"path":"/up","interval":"1s"}},
			"destinations":{"a":"unix:///nonexistent/a","b":"unix:///nonexistent/b","c":"unix:///nonexistent/c"}}`)
		s.Nodes[0].MustSet("gateway/routes/shop", `{"path":"/shop","cluster":"shop"}`)
		time.Sleep(20 * time.Second)
		s.expectProblem("; 3 of 3 destinations fail")
	})
}

func TestProblemOfAHiddenRouteLastsWhileItsRequestsFail(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s, n := newVisitedSite(t, sim, 1), sim.Nodes[0]
		visit := func() {
			for range 50 {
				time.Sleep(time.Second)
				s.get("http://c.test/api")
				s.get("http://c.test/other")
			}
		}
		hide := func(status int) {
			n.MustSet("gateway/routes/site", fmt.Sprintf(`{"path":"/{**rest}","order":-1,"respond":{"status":%d}}`, status))
		}
		n.MustSet("gateway/routes/other", `{"path":"/other","order":-2,"respond":{"body":"ok"}}`)
		n.MustSet("gateway/routes/api", `{"path":"/api","respond":{"body":"ok"}}`)
		visit()
		hide(404)
		visit()
		s.expectProblem("Clients of route api are not served", "route site gets all requests of route api", "(gateway/routes/site)")
		hide(200)
		visit()
		s.expectProblem()
	})
}
