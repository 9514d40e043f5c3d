package agenttest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// jobSite is a cluster with a catch-all, on which services start and end.
type jobSite struct {
	*agenttest.Simulation
	t *testing.T
}

func withJobSite(t *testing.T, voters, edges int, test func(jobSite)) {
	simulate(t, voters, edges, func(t *testing.T, s *agenttest.Simulation) {
		s.Nodes[0].MustSet("gateway/routes/site", respond("/{**rest}", "site"))
		s.AwaitEqual(time.Minute)
		test(jobSite{s, t})
	})
}

func (s jobSite) do(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
}

func keyOfJob(id string) kv.Key { return kv.Key("gateway/instances/" + id + "/a") }

func (s jobSite) start(n *agenttest.Simulated) {
	s.do(ownKeys(s.t, n).Put(keyOfJob("job"), []byte(`{"path":"/job","tunnel":true}`)))
}

func (s jobSite) crash(n *agenttest.Simulated) { s.do(ownKeys(s.t, n).Withdraw(keyOfJob("job"))) }

func (s jobSite) stop(n *agenttest.Simulated) {
	s.do(kvtest.Drain(n.Store, ownKeys(s.t, n), keyOfJob("job")))
	s.crash(n)
}

func (s jobSite) dismiss(n *agenttest.Simulated) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/problems/dismiss", strings.NewReader(`{"ids":["route:job"]}`))
	r.Header.Set("Content-Type", "application/json")
	if n.AdminHandler().ServeHTTP(w, r); w.Code != http.StatusOK {
		s.t.Fatalf("the dismissal got %d %s", w.Code, w.Body)
	}
	s.do(nil)
}

// want checks the status of a POST for the service on some nodes, after its route has expired.
func (s jobSite) want(status int, nodes ...*agenttest.Simulated) {
	s.t.Helper()
	time.Sleep(2 * time.Minute)
	for _, n := range nodes {
		w := httptest.NewRecorder()
		n.Gateway.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/job", nil))
		if w.Code != status {
			s.t.Fatalf("%s answers %d, want %d; the record is %s", n.Name, w.Code, status, n.Get(plan.ServicePrefix+"job"))
		}
	}
}

func TestNodeThatWasAwayFollowsTheRecord(t *testing.T) {
	testutil.Slow(t)
	type steps = []func(jobSite, *agenttest.Simulated)
	start, stop, crash, dismiss := jobSite.start, jobSite.stop, jobSite.crash, jobSite.dismiss
	for name, test := range map[string]struct {
		before, during steps
		want           int
	}{
		"stop":                  {steps{start}, steps{stop}, http.StatusOK},
		"second stop":           {steps{start, stop, start}, steps{stop}, http.StatusOK},
		"dismissed crash":       {steps{start}, steps{crash, dismiss}, http.StatusOK},
		"dismissal":             {steps{start, crash}, steps{dismiss}, http.StatusOK},
		"stop after a crash":    {steps{start, crash}, steps{start, stop}, http.StatusOK},
		"crash after a stop":    {steps{start, stop}, steps{start, crash}, http.StatusServiceUnavailable},
		"crash after dismissal": {steps{start, crash, dismiss}, steps{start, crash}, http.StatusServiceUnavailable},
	} {
		for _, isOff := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", off ", isOff), func(t *testing.T) {
				withJobSite(t, 3, 0, func(s jobSite) {
					host, away := s.Nodes[1], s.Nodes[0] // the first node leads
					for _, step := range test.before {
						step(s, host)
					}
					if isOff {
						away.Stop()
					} else {
						s.Partition(away)
					}
					time.Sleep(2 * time.Minute)
					for _, step := range test.during {
						step(s, host)
					}
					s.want(test.want, s.Nodes[1:]...)
					s.Network.Heal()
					if isOff {
						away.Start()
					}
					s.want(test.want, s.Nodes...)
				})
			})
		}
	}
}

func TestSeenEndCountsWithoutAQuorum(t *testing.T) {
	for want, ends := range map[int][2]func(jobSite, *agenttest.Simulated){
		http.StatusOK:                 {jobSite.crash, jobSite.stop},
		http.StatusServiceUnavailable: {jobSite.stop, jobSite.crash},
	} {
		withJobSite(t, 3, 0, func(s jobSite) {
			host := s.Nodes[0]
			s.start(host)
			ends[0](s, host)
			s.Partition(host)
			time.Sleep(time.Minute)
			s.start(host)
			ends[1](s, host)
			s.want(want, host)
			s.Network.Heal() // the leader has missed it all
			s.want(want, s.Nodes...)
		})
	}
}

func TestRequestsAtAnyNodeKeepAServiceDown(t *testing.T) {
	testutil.Slow(t)
	withJobSite(t, 1, 1, func(s jobSite) {
		s.start(s.Nodes[0])
		s.crash(s.Nodes[0])
		for range 3 {
			time.Sleep(40 * time.Minute)
			s.want(http.StatusServiceUnavailable, s.Nodes[1])
		}
		s.want(http.StatusServiceUnavailable, s.Nodes...)
		time.Sleep(time.Hour)
		s.want(http.StatusOK, s.Nodes...)
	})
}
