package agenttest_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/service/consumerservice"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// market is a simulated cluster that sells an API. It keeps its own count of the admitted requests.
type market struct {
	*agenttest.Simulation
	t        *testing.T
	admitted map[sale]int64
}

type sale struct{ consumer, period string }

func openMarket(t *testing.T, s *agenttest.Simulation, quota int, consumers ...string) *market {
	first := s.Nodes[0]
	first.MustSet("gateway/policies/plan", fmt.Sprintf(`{"by":"caller","quota":{"limit":%d}}`, quota))
	first.MustSet("gateway/routes/api", `{"path":"/api","respond":{},"credentials":{"apiKey":{}}}`)
	for _, name := range consumers {
		first.MustSet("gateway/consumers/"+name, fmt.Sprintf(`{"routes":["*"],"keys":["%x"],"limits":{"rate":"plan"}}`, sha256.Sum256([]byte(name))))
	}
	s.AwaitEqual(time.Minute)
	time.Sleep(2 * time.Second)
	return &market{s, t, map[sale]int64{}}
}

// send sends requests of a consumer to a node, and returns how many were admitted.
func (s *market) send(n *agenttest.Simulated, consumer string, requests int) (admitted int) {
	for range requests {
		r, w := httptest.NewRequest("GET", "/api", nil), httptest.NewRecorder()
		r.Header.Set("X-API-Key", consumer)
		n.Gateway.ServeHTTP(w, r)
		if w.Code == 200 {
			admitted++
			s.admitted[sale{consumer, n.ClusterTime().UTC().Format("2006-01")}]++
		}
	}
	return admitted
}

func (s *market) call(n *agenttest.Simulated, method, path string, out any) {
	s.t.Helper()
	w := httptest.NewRecorder()
	n.AdminHandler().ServeHTTP(w, httptest.NewRequest(method, path, nil))
	if err := json.Unmarshal(w.Body.Bytes(), out); err != nil || w.Code != 200 {
		s.t.Fatalf("%s %s on %s: %d %s", method, path, n.Name, w.Code, w.Body)
	}
}

// counted returns the usage that a node reports.
func (s *market) counted(n *agenttest.Simulated) map[sale]int64 {
	var list consumerservice.UsageList
	s.call(n, "GET", "/v1/usage", &list)
	counts := map[sale]int64{}
	for _, row := range list.Usage {
		counts[sale{row.Name, row.Period}], counts[sale{row.Name, row.PreviousPeriod}] = row.Current+row.Forgiven, row.Previous
	}
	maps.DeleteFunc(counts, func(_ sale, n int64) bool { return n == 0 })
	return counts
}

// awaitExact waits until all running nodes have counted exactly the admitted requests.
func (s *market) awaitExact() {
	s.t.Helper()
	for _, n := range s.running() {
		n.Await("the admitted requests", 5*time.Minute, func() bool { return maps.Equal(s.counted(n), s.admitted) },
			func() any { return s.counted(n) }, func() any { return s.admitted })
	}
}

func (s *market) running() []*agenttest.Simulated {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *agenttest.Simulated) bool { return !n.Up() })
}

// crashAndForget crashes a node, and takes back what it has saved during the crash, which a simulated one does.
func (s *market) crashAndForget(n *agenttest.Simulated) {
	saved, err := os.ReadFile(n.File("quotas"))
	n.Crash()
	err = errors.Join(err, os.WriteFile(n.File("quotas"), saved, 0o600), os.Remove(n.File("quotas.complete")))
	if err != nil {
		s.t.Fatal(err)
	}
}

// A seed chooses partitions, restarts, crashes, wrong clocks, and edges that come and go, during the last minutes of a month and
// the first of the next. Afterwards, every node has counted each admitted request once, in the month of its node's time.
func TestQuotasAcrossTheEndOfAMonth(t *testing.T) {
	testutil.Slow(t)
	for seed := range testseed.Each(t, 6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) { sellAcrossAMonth(t, s, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func sellAcrossAMonth(t *testing.T, simulation *agenttest.Simulation, random *rand.Rand) {
	const quota = 150
	simulation.Grow(1, readOnlyEdge)
	s := openMarket(t, simulation, quota, "slow", "greedy")
	end := time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC)
	offset := time.Until(end) - 100*time.Second
	skew := func() time.Duration { return offset + time.Duration(random.IntN(40)-20)*time.Second }
	for _, n := range s.Nodes {
		n.SetClock(skew())
	}
	s.AwaitAll("the end of the month", time.Minute, func(n *agenttest.Simulated) bool { return end.Sub(n.ClusterTime()) < time.Hour })
	sell := func(d time.Duration) {
		for over := time.Now().Add(d); time.Now().Before(over); time.Sleep(200 * time.Millisecond) {
			// Others date their requests later: see TestOldDateAtTheStartIsBilledRightly.
			nodes := slices.DeleteFunc(s.running(), func(n *agenttest.Simulated) bool { return !n.Cluster.KnowsTime() })
			s.send(nodes[random.IntN(len(nodes))], "greedy", 1)
			if random.IntN(10) == 0 {
				s.send(nodes[random.IntN(len(nodes))], "slow", 1)
			}
		}
	}
	sell(10 * time.Second)
	for time.Now().Add(offset).Before(end.Add(time.Minute)) {
		n := s.running()[random.IntN(len(s.running()))]
		switch random.IntN(4) {
		case 0:
			s.Partition(n)
			sell(25 * time.Second)
			s.Network.Heal()
		case 1:
			n.Stop()
			sell(5 * time.Second)
			n.SetClock(skew())
			n.Start()
		case 2:
			time.Sleep(time.Second) // the others have its counts, but its file may lack them
			s.crashAndForget(n)
			sell(5 * time.Second)
			n.Start()
		case 3:
			s.AwaitLeader(time.Minute)
			visitor := s.Add().Joins(s.Nodes[0].Token("edge"))
			visitor.SetClock(skew())
			visitor.Start()
			s.AwaitEqual(time.Minute)
			sell(8 * time.Second)
			s.send(visitor, "slow", 1)
			visitor.Stop() // it never returns
		}
		sell(15 * time.Second)
	}
	sell(45 * time.Second)
	s.awaitExact()
	for _, month := range []string{"2000-01", "2000-02"} {
		// A node that is cut off admits at most what was left.
		if got := s.admitted[sale{"greedy", month}]; got < quota || got > 2*quota || s.admitted[sale{"slow", month}] == 0 {
			t.Errorf("admitted %v, with a quota of %d", s.admitted, quota)
		}
	}
	for _, n := range s.running() {
		if s.send(n, "greedy", 1) != 0 {
			t.Errorf("%s admits a consumer beyond its quota", n.Name)
		}
	}

	nodes := s.running()
	for _, n := range nodes {
		n.Stop()
	}
	for _, n := range nodes {
		s.Partition(n)
		n.Start()
		if got := s.counted(n); !maps.Equal(got, s.admitted) {
			t.Errorf("%s starts with %v, want %v", n.Name, got, s.admitted)
		}
		n.Stop()
	}
}

func TestQuotaEventsAndResets(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, simulation *agenttest.Simulation) {
		for _, n := range simulation.Nodes { // only nodes with a listener record events
			n.Stop()
			n.Change = func(o *cluster.Options) { o.Addresses = map[string]string{"http": n.IP + ":8080"} }
			n.Start()
			simulation.AwaitLeader(time.Minute)
		}
		s := openMarket(t, simulation, 10, "ann", "bob", "cat")
		wantEvents := func(want ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			var got []string
			for _, e := range s.Nodes[1].Events() {
				if e.Kind.Matches([]string{"quota"}) {
					got = append(got, fmt.Sprint(e.Kind, e.Callers))
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("got the events %q, want %q", got, want)
			}
		}
		for _, n := range s.Nodes[:2] { // neither node sees a request that reaches the threshold
			s.send(n, "ann", 4)
			s.send(n, "bob", 4)
			s.send(n, "cat", 3)
		}
		wantEvents("quota.warning[ann bob]")

		leader := s.AwaitLeader(time.Minute)
		leader.Stop()
		s.AwaitLeader(time.Minute)
		leader.Start()
		if got := s.send(leader, "ann", 5); got != 2 {
			t.Errorf("%d of the last 2 requests are admitted", got)
		}
		wantEvents("quota.warning[ann bob]", "quota.exhausted[ann]")

		s.Partition(s.Nodes[2])
		s.Nodes[0].Await("the partition", time.Minute, func() bool { return s.Nodes[0].Alive() == 2 })
		var reset consumerservice.QuotaReset
		s.call(s.Nodes[0], "POST", "/v1/consumers/ann/reset", &reset)
		if reset.Forgiven != 10 || reset.Applied.Nodes != 2 || !slices.Equal(reset.Applied.Unreachable, []string{s.Nodes[2].Name}) {
			t.Errorf("got %+v", reset)
		}
		if got := s.send(s.Nodes[1], "ann", 8); got != 8 {
			t.Errorf("%d of 8 requests are admitted after the reset", got)
		}
		s.Network.Heal()
		s.awaitExact()
		wantEvents("quota.warning[ann bob]", "quota.exhausted[ann]", "quota.warning[ann]")
		if got := s.send(s.Nodes[2], "ann", 5); got != 2 {
			t.Errorf("the node that has missed the reset admits %d requests, want 2", got)
		}

		s.send(s.Nodes[1], "cat", 1)
		time.Sleep(10 * time.Millisecond) // the next report has to wait
		s.send(s.Nodes[1], "bob", 1)
		s.call(s.Nodes[0], "POST", "/v1/consumers/bob/reset", &reset)
		if reset.Forgiven != 9 {
			t.Errorf("%d of 9 requests are forgiven", reset.Forgiven)
		}
	})
}
