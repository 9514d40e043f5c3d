package agenttest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// visitedSite is two hosts with two routes each, whose clients use all nodes and remember their own results.
type visitedSite struct {
	*agenttest.Simulation
	t       *testing.T
	random  *rand.Rand
	scanner int // requests in a second
	// failing and served are for how many seconds all or some requests for a subject had that result.
	failing, served map[string]int

	authority *certstest.Authority // nil without addServices
	verified  map[string]bool      // by host
	faults    sync.Map             // of backends, by route
}

var visitedRoutes = []string{"a-x", "a-y", "b-x", "b-y"}

func (s *visitedSite) node() *agenttest.Simulated {
	for {
		if n := s.Nodes[s.random.IntN(len(s.Nodes))]; n.Up() {
			return n
		}
	}
}

func (s *visitedSite) setRoute(id, change string) {
	route := map[string]any{"hosts": []string{id[:1] + ".test"}, "path": "/" + id[2:], "respond": map[string]any{"body": "ok"}}
	if err := json.Unmarshal([]byte("{"+change+"}"), &route); err != nil {
		s.t.Fatal(err)
	}
	value, _ := json.Marshal(route)
	s.node().MustSet("gateway/routes/"+id, string(value))
}

func (s *visitedSite) get(url string) (w *httptest.ResponseRecorder) {
	w = httptest.NewRecorder()
	ctx, leave := context.WithCancel(s.t.Context())
	defer leave()
	defer time.AfterFunc(300*time.Millisecond, leave).Stop()
	defer func() {
		if ctx.Err() != nil {
			_ = recover() // the handler aborts when its client has left
			w.Code = 0
		}
	}()
	s.node().Gateway.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", url, nil))
	return w
}

// visit sends requests, and compares their results with the problems that a random node lists.
func (s *visitedSite) visit(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		for range s.scanner {
			s.get(fmt.Sprintf("http://%c.test/%d.php", 'a'+s.random.IntN(9), s.random.Int()))
		}
		works := map[string]bool{}
		for _, id := range visitedRoutes {
			w, connected := &httptest.ResponseRecorder{}, s.connects(id[:1]+".test")
			if connected {
				w = s.get("http://" + id[:1] + ".test/" + id[2:])
			}
			maintenance := strings.Contains(w.Body.String(), "maintenance")
			for _, subject := range []string{"the gateway", "host " + id[:1] + ".test", "route " + id} {
				works[subject] = works[subject] || w.Code == 200 || w.Code == 410 || maintenance
			}
			if !connected || strings.Contains(w.Body.String(), "client_blocked") {
				s.failing["route "+id] = 0 // the request is refused before routing
			}
		}
		listed := s.node().Outages()
		for subject, ok := range works {
			s.failing[subject]++
			s.served[subject]++
			if ok {
				s.failing[subject] = 0
			} else {
				s.served[subject] = 0
			}
			if is := slices.Contains(listed, subject); (is && s.served[subject] > 25) || (!is && s.failing[subject] > 55) {
				s.t.Fatalf("%s has failed for %d s, and was served for %d s; listed: %q", subject, s.failing[subject], s.served[subject], listed)
			}
		}
	}
}

// damage makes a random write, which may be harmless.
func (s *visitedSite) damage() {
	changes := []string{
		fmt.Sprintf(`"respond":{"status":%d}`, 406+s.random.IntN(20)), fmt.Sprintf(`"respond":{"status":%d}`, 500+s.random.IntN(5)),
		`"respond":{"status":404}`, `"path":"/moved/ID"`, `"hosts":["ID.test"]`, `"methods":["POST"]`, `"ipAllowList":["10.0.0.0/8"]`,
		`"credentials":{"apiKey":{"header":"X-Key"}}`, `"respond":{"body":"new"}`,
	}
	choice := s.random.IntN(len(changes) + 6)
	prefix := []string{"", "a", "b", "a-x", "b-y"}[s.random.IntN(5)]
	s.t.Logf("damage %d to %q", choice, prefix)
	for _, id := range visitedRoutes {
		switch {
		case !strings.HasPrefix(id, prefix):
		case choice > len(changes)+3 && s.authority != nil:
			host := id[:1] + ".test"
			s.setCertificate(host, drawn(s.random, s.authority.Issue(s.t, "other."+host), certstest.NewAuthority(s.t, "unknown").Issue(s.t, host)))
		case s.announced(id):
			s.damageService(id)
		case choice < len(changes):
			s.setRoute(id, strings.ReplaceAll(changes[choice], "ID", id))
		case choice == len(changes):
			s.node().MustSet("gateway/blocks/192.0.2.1", `{}`)
		case choice == len(changes)+1:
			s.node().MustSet("gateway/maintenance", `{"enabled":true}`)
		default:
			_, _ = s.node().Delete("gateway/routes/"+id, time.Minute) // it may be gone already
		}
	}
}

func (s *visitedSite) repair() {
	for _, key := range []string{"gateway/blocks/192.0.2.1", "gateway/maintenance"} {
		_, _ = s.node().Delete(key, time.Minute) // it may not exist
	}
	for _, id := range visitedRoutes {
		if !s.announced(id) {
			s.setRoute(id, "")
			continue
		}
		s.faults.Delete(id)
		s.announce(id, "/y")
		s.setCertificate(id[:1]+".test", s.authority.Issue(s.t, id[:1]+".test"))
	}
}

func TestOutagesAreListedWhileClientsAreNotServed(t *testing.T) {
	testutil.Extended(t)
	seeds := uint64(12)
	if testutil.Short() {
		seeds = 4
	}
	for seed := range testseed.Each(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			voters, edges := 1, 0
			rounds := 6
			if seed%6 == 1 { // a cluster takes twenty times as long
				voters, edges = 3, int(seed/6%2)
				rounds = 2
			}
			simulate(t, voters, edges, func(t *testing.T, sim *agenttest.Simulation) {
				s := newVisitedSite(t, sim, seed)
				s.scanner = int(seed%3) * 3
				if seed%2 == 0 {
					defer s.addServices()()
				}
				s.repair()
				s.visit(40)
				for round := range rounds {
					s.damage()
					if voters > 1 && round == 0 {
						s.visit(s.random.IntN(60))
						leader := s.AwaitLeader(time.Minute)
						leader.Crash()
						s.visit(s.random.IntN(20))
						leader.Start()
						time.Sleep(15 * time.Second)
					}
					s.visit(20 + s.random.IntN(100))
					s.repair()
					s.visit(40)
				}
			})
		})
	}
}

func TestOnlyServedClientsAreARecovery(t *testing.T) {
	testutil.Slow(t)
	simulateWithEvents(t, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		s.repair()
		s.visit(30)
		s.setRoute("a-x", `"respond":{"status":404}`)
		s.setRoute("a-y", `"respond":{"status":404}`)
		s.visit(60)
		s.setRoute("a-x", "")
		s.visit(30)
		time.Sleep(61 * time.Minute)
		var texts string
		for _, e := range s.Nodes[0].Events() {
			texts += string(e.Kind) + ": " + e.Text + "\n"
		}
		for _, want := range []string{
			"outage.began: clients of host a.test are not served", "status 404", "gateway/routes/a-y",
			"outage.recovered: clients of host a.test", "outage.recovered: clients of route a-x", "outage.expired: the outage of route a-y",
		} {
			testutil.Contains(t, texts, want)
		}
	})
}

func TestTeamSeesOnlyItsOutagesAndChanges(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		handler := s.node().AdminHandler()
		var team struct{ Token string }
		call := func(method, path, body string) []byte {
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			if team.Token != "" {
				r.Header.Set("Authorization", "Bearer "+team.Token)
			}
			handler.ServeHTTP(w, r)
			return w.Body.Bytes()
		}
		s.repair()
		s.visit(30)
		created := call("POST", "/v1/access", `{"name":"a","role":"write","prefixes":["gateway/routes/a-*"],"hosts":["a.test"]}`)
		if err := json.Unmarshal(created, &team); err != nil || team.Token == "" {
			t.Fatalf("no token in %s", created)
		}
		for _, id := range visitedRoutes {
			s.setRoute(id, `"respond":{"status":404}`)
		}
		s.visit(60)
		s.setRoute("a-x", `"respond":{"status":410}`) // too late to be the cause
		for _, path := range []string{"/v1/status", "/v1/stats?attention=1"} {
			got := string(call("GET", path, ""))
			if n := strings.Count(got, "are not served"); n != 1 {
				t.Errorf("%s has %d entries for one cause: %s", path, n, got)
			}
			for text, want := range map[string]bool{
				"host a.test": true, "route a-x": true, "(gateway/routes/a-y)": true, "b.test": false, "b-y": false, "of the gateway": false,
			} {
				if strings.Contains(got, text) != want {
					t.Errorf("%s contains %q: want %t in %s", path, text, want, got)
				}
			}
		}
	})
}

func TestAnotherRouteEndsTheOutageOfADeletedOne(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		s.repair()
		s.visit(30)
		_, err := s.node().Delete("gateway/routes/a-x", time.Minute)
		s.must(err)
		s.visit(400)
		s.setRoute("a-new", `"path":"/{name}"`)
		s.visit(200)
	})
}

// No request is without a route in between.
func TestReplacingARouteEndsItsOutage(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, sim *agenttest.Simulation) {
		s := newVisitedSite(t, sim, 1)
		s.repair()
		s.visit(30)
		s.setRoute("a-x", `"respond":{"status":404}`)
		s.visit(60)
		s.setRoute("a-new", `"path":"/{name}"`)
		_, err := s.node().Delete("gateway/routes/a-x", time.Minute)
		s.must(err)
		s.visit(200)
	})
}
