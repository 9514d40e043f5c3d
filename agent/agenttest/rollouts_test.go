package agenttest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/defaultstest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const shopKey = "gateway/routes/shop"

// rollouts is a cluster of three voters and two edges, whose route shop responds with "old".
type rollouts struct {
	*agenttest.Simulation
	t  *testing.T
	id string // of the last rollout
}

func withRollouts(t *testing.T, f func(t *testing.T, c *rollouts)) {
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		s.Nodes[0].MustSet(shopKey, respond("/shop", "old"))
		if defaults, has := defaultstest.AddTo(t, new(spec.File)).Config["defaults"]; has {
			s.Nodes[0].MustSet(spec.DefaultsKey, string(defaults.JSON))
		}
		s.AwaitEqual(time.Second)
		s.AwaitAll("readiness", time.Minute, func(n *agenttest.Simulated) bool { ready, _ := n.Gateway.Ready(); return ready })
		f(t, &rollouts{Simulation: s, t: t})
	})
}

func put(key, value string) kv.Op { return kv.Put(kv.Key(key), []byte(value)) }

func (c *rollouts) propose(t kv.Txn) (kv.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	t.By = "test"
	return c.AwaitLeader(time.Minute).Cluster.Propose(ctx, t)
}

func (c *rollouts) write(ops ...kv.Op) kv.Result {
	c.t.Helper()
	result, err := c.propose(kv.Txn{Then: ops})
	if err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(200 * time.Millisecond)
	return result
}

func (c *rollouts) record(kind rollout.Kind, r rollout.Record) kv.Op {
	r.ID = fmt.Sprint("id", time.Now().UnixNano())
	c.id = r.ID
	value, _ := json.Marshal(r)
	return kv.Put(kind.Key(), value)
}

// canary starts a canary with a deadline of a minute on an edge, which it returns.
func (c *rollouts) canary(manual bool, ops ...kv.Op) *agenttest.Simulated {
	c.t.Helper()
	nodes, baseline, _, err := c.Nodes[0].Rollouts().Choose(context.Background(), rolloutservice.Selection{Percent: 10}, []kv.Key{shopKey})
	if err != nil {
		c.t.Fatal(err)
	}
	c.write(append(ops, c.record(rollout.Canary, rollout.Record{
		Timeout: time.Minute, Nodes: nodes, Baseline: baseline, Manual: manual,
		Limits: rollout.Limits{Period: 20 * time.Second, ErrorIncrease: 0.02, Errors: 0.1, Slowdown: 1.5},
	}))...)
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *agenttest.Simulated) bool { return n.ID == nodes[0].ID })]
}

func (c *rollouts) unconfirmed(ops ...kv.Op) {
	c.t.Helper()
	c.write(append(ops, c.record(rollout.Unconfirmed, rollout.Record{Timeout: time.Minute}))...)
}

func bodyOf(n *agenttest.Simulated, path string) string {
	w := httptest.NewRecorder()
	n.Gateway.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	if w.Code != 200 {
		return fmt.Sprint(w.Code)
	}
	return w.Body.String()
}

// want checks the response of all running nodes. special has another one, unless it is nil.
func (c *rollouts) want(body string, special *agenttest.Simulated, other string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		want := body
		if n == special {
			want = other
		}
		if n.Up() && bodyOf(n, "/shop") != want {
			c.t.Fatalf("%s responds with %q, want %q", n.Name, bodyOf(n, "/shop"), want)
		}
	}
}

// traffic sends 100 requests a second to these nodes together, and returns the function that stops it. That returns the
// responses of each node.
func (c *rollouts) traffic(nodes ...*agenttest.Simulated) (stop func() map[string][]string) {
	ctx, cancel := context.WithCancel(context.Background())
	seen := map[string][]string{}
	var sending sync.WaitGroup
	sending.Go(func() {
		for i := 0; sleep.For(ctx, 10*time.Millisecond); i++ {
			n := nodes[i%len(nodes)]
			if body := bodyOf(n, "/shop"); !slices.Contains(seen[n.Name], body) {
				seen[n.Name] = append(seen[n.Name], body)
			}
		}
	})
	stop = func() map[string][]string {
		cancel()
		sending.Wait()
		return seen
	}
	c.t.Cleanup(func() { stop() })
	return stop
}

// awaitEnd waits for the outcome of the last rollout on the first voter that runs, and checks that nothing else is left of it.
func (c *rollouts) awaitEnd(within time.Duration, result, reason string) (took time.Duration) {
	c.t.Helper()
	n := c.Nodes[slices.IndexFunc(c.Nodes, (*agenttest.Simulated).Up)]
	var o rollout.Outcome
	took = n.Await("the outcome", within, func() bool {
		if outcomes := rollout.Outcomes(n.Store.View()); len(outcomes) > 0 {
			o = outcomes[0]
		}
		return o.ID == c.id
	})
	if o.Result != result || !strings.Contains(o.Reason, reason) {
		c.t.Fatalf("%s: %q; want %s: %q", o.Result, o.Reason, result, reason)
	}
	if history, err := n.Store.History("", kv.Rev{}, 0); err != nil || !slices.ContainsFunc(history, func(commit kv.Commit) bool {
		return commit.Rev.String() == o.Rev && strings.Contains(commit.Message, o.Reason)
	}) {
		c.t.Errorf("revision %s lacks the reason: %v", o.Rev, err)
	}
	kind := map[bool]rollout.Kind{true: rollout.Canary, false: rollout.Unconfirmed}[o.OfCanary()]
	for entry := range n.Store.View().Under(string(kind)) {
		c.t.Errorf("%s is left", entry.Key)
	}
	time.Sleep(200 * time.Millisecond)
	return took
}

func TestBadCanariesAreAborted(t *testing.T) {
	withRollouts(t, func(t *testing.T, c *rollouts) {
		for _, bad := range []struct {
			op               kv.Op
			response, reason string
		}{
			{put(shopKey, `{"path":"/shop","respond":{"status":502}}`), "502", shopKey + ": 100.0% 5xx"},
			{kv.Delete(shopKey), "404", shopKey + ": 100.0% 4xx"},
			{put(shopKey, respond("/shops", "new")), "404", shopKey + ": 100.0% 4xx"},
			{put("gateway/routes/thief", `{"path":"/shop","order":-1,"respond":{"status":403}}`), "403", "100.0% 4xx"},
		} {
			stop := c.traffic(c.Nodes...)
			canary := c.canary(false, bad.op)
			c.awaitEnd(9*time.Second, rollout.Aborted, bad.reason)
			for name, got := range stop() {
				want := []string{"old"}
				if name == canary.Name {
					want = append(want, bad.response)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s has responded with %q, want %q", name, got, want)
				}
			}
			c.want("old", nil, "")
		}
	})
}

// No command takes part in these tests: the leader runs the canary.
func TestGoodCanaryIsPromoted(t *testing.T) {
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.traffic(c.Nodes...)
		canary := c.canary(false, put(shopKey, respond("/shop", "new")))
		time.Sleep(15 * time.Second)
		c.want("old", canary, "new")
		for _, m := range c.AwaitLeader(time.Minute).Cluster.Members() {
			if m.Drifted || m.Canary != (m.Node == canary.Name) || m.Canary && m.Role != "edge" {
				t.Errorf("%+v", m)
			}
		}
		c.awaitEnd(30*time.Second, rollout.Promoted, "canary/baseline: requests")
		c.want("new", nil, "")
		c.AwaitEqual(time.Second)
	})
}

func TestCanaryWithoutRequestsIsAborted(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.canary(false, put(shopKey, respond("/shop", "new")))
		if took := c.awaitEnd(62*time.Second, rollout.Aborted, "too few requests"); took < 59*time.Second {
			t.Errorf("aborted after %s", took)
		}
		c.want("old", nil, "")
	})
}

func TestCanaryAcrossLeaders(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		first := c.AwaitLeader(time.Minute)
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *agenttest.Simulated) bool { return n == first })
		stop := c.traffic(others...)
		c.canary(false, put(shopKey, respond("/shop", "new")))
		time.Sleep(15 * time.Second)
		first.Crash()
		if took := c.awaitEnd(44*time.Second, rollout.Promoted, ""); took < 20*time.Second {
			t.Errorf("promoted %s after the crash; the measurement must start again", took)
		}
		stop()

		first.Start()
		c.AwaitMembers(5)
		c.AwaitEqual(time.Minute)
		time.Sleep(20 * time.Second)
		c.canary(true, put(shopKey, respond("/shop", "newer")))
		time.Sleep(40 * time.Second)
		c.AwaitLeader(time.Minute).Crash()
		c.awaitEnd(22*time.Second, rollout.Aborted, "nobody has promoted it within 1m0s") // the deadline stays
		c.want("new", nil, "")
	})
}

func TestCanaryWithoutQuorum(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		canary := c.canary(true, put(shopKey, respond("/shop", "new")))
		c.Nodes[0].Crash()
		c.Nodes[1].Crash()
		time.Sleep(rollout.Lease - 2*time.Second)
		c.want("old", canary, "new")
		time.Sleep(7 * time.Second) // a leader takes a moment to notice that it is alone
		c.want("old", nil, "")
		c.Nodes[0].Start()
		c.awaitEnd(30*time.Second, rollout.Aborted, "lease")
		c.want("old", nil, "")
	})
}

func TestCanaryNodeIsCutOff(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		canary := c.canary(true, put(shopKey, respond("/shop", "new")))
		c.Partition(canary)
		c.awaitEnd(15*time.Second, rollout.Aborted, "node "+canary.Name)
		c.want("old", canary, "new")
		time.Sleep(time.Minute)
		c.want("old", nil, "")
		c.Network.Heal()
		c.AwaitEqual(time.Minute)
		c.AwaitMembers(5)

		// A node that has missed the promotion is behind until it reconnects.
		canary = c.canary(true, put(shopKey, respond("/shop", "new")))
		c.Partition(canary)
		if _, err := c.propose(rolloutservice.Promotion(rollout.Canary.Read(canary.Store.View()), "by hand")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.want("new", canary, "old")
		c.Network.Heal()
		c.AwaitEqual(time.Minute)
		c.want("new", nil, "")
	})
}

func TestCanaryNodeCrashes(t *testing.T) {
	withRollouts(t, func(t *testing.T, c *rollouts) {
		canary := c.canary(true, put(shopKey, respond("/shop", "new")))
		canary.Crash()
		if canary.Start(); canary.Get(string(rollout.Canary.Key())) == "" {
			t.Fatal("the canary is not on the node's disk")
		}
		c.want("old", nil, "")
		c.awaitEnd(10*time.Second, rollout.Aborted, "node "+canary.Name+" does not serve it: it was restarted")
	})
}

func TestWritesDuringACanary(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		const cluster = `{"destinations":{"a":"http://127.0.0.1:1"}}`
		c.write(put("gateway/clusters/c", cluster))
		change := []kv.Op{put(shopKey, respond("/shop", "new")), put("gateway/routes/user", `{"path":"/user","cluster":"c"}`)}
		many := make([]kv.Op, kv.MaxTxnOps)
		for i := range many {
			many[i] = put(fmt.Sprint("app/", i), "")
		}
		many[0] = put(shopKey, respond("/shop", "urgent"))
		for _, w := range []struct {
			ops                  []kv.Op
			result, reason, body string
		}{
			{many, rollout.Aborted, "another write has changed " + shopKey, "urgent"},
			{[]kv.Op{kv.DeleteRange("gateway/routes")}, rollout.Aborted, "another write has changed " + shopKey, "404"},
			{[]kv.Op{kv.Delete("gateway/clusters/c")}, rollout.Aborted, "made it invalid: gateway/routes/user", "404"},
			{append([]kv.Op{put("gateway/clusters/c", cluster)}, change...), rollout.Promoted, "another write has the same values", "new"},
		} {
			if w.result == rollout.Promoted {
				c.write(w.ops[0])
			}
			canary := c.canary(true, change...)
			c.write(put("gateway/routes/other", respond("/other", w.reason)))
			if bodyOf(canary, "/shop") != "new" || bodyOf(canary, "/other") != w.reason {
				t.Fatalf("after an unrelated write: %q and %q", bodyOf(canary, "/shop"), bodyOf(canary, "/other"))
			}
			id := c.id
			if _, err := c.propose(kv.Txn{Then: append(change[:1:1], c.record(rollout.Canary, rollout.Record{}))}); err == nil || !strings.Contains(err.Error(), "there can only be one") {
				t.Errorf("a second canary: %v", err)
			}
			c.id = id
			if result := c.write(w.ops...); !slices.Contains(result.Changed, rollout.Canary.Key()) {
				t.Errorf("%s: the canary has not ended in the same revision", w.reason)
			}
			c.awaitEnd(0, w.result, w.reason)
			c.want(w.body, nil, "")
		}
	})
}

func TestUnconfirmedChangeIsReverted(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.write(put("app/deleted", "old"), put("app/changed", "old"), put("app/gone", "old"))
		c.unconfirmed(put(shopKey, respond("/shop", "new")), put("app/created", "new"), kv.Delete("app/deleted"), put("app/changed", "new"), kv.Delete("app/gone"),
			put("gateway/clusters/needed", `{"destinations":{"a":"http://127.0.0.1:1"}}`))
		c.want("new", nil, "")
		c.write(put("app/changed", "later"), put("app/gone", "later"), put("gateway/routes/later", `{"path":"/later","cluster":"needed"}`))
		c.write(kv.Delete("app/gone"))
		time.Sleep(10 * time.Second)
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		time.Sleep(20 * time.Second)
		leader := c.AwaitLeader(time.Minute)
		leader.Crash()
		time.Sleep(28 * time.Second)
		c.want("new", nil, "")
		c.awaitEnd(3*time.Second, rollout.Reverted, "kept the later changes of app/changed, app/gone; kept gateway/clusters/needed, because")
		c.want("old", nil, "")
		for key, want := range map[string]string{"app/created": "", "app/deleted": "old", "app/changed": "later", "app/gone": ""} {
			if got := c.Nodes[4].Get(key); got != want {
				t.Errorf("%s = %q, want %q", key, got, want)
			}
		}
	})
}

func TestConfirmedChangeStays(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.unconfirmed(put(shopKey, respond("/shop", "new")))
		if _, err := c.propose(rolloutservice.Confirmation(rollout.Unconfirmed.Read(c.Nodes[0].Store.View()), "works")); err != nil {
			t.Fatal(err)
		}
		c.awaitEnd(time.Second, rollout.Confirmed, "works")
		time.Sleep(2 * time.Minute)
		c.want("new", nil, "")

		for i := range 12 {
			c.unconfirmed(put(shopKey, respond("/shop", "newer")))
			c.write(put(shopKey, respond("/shop", fmt.Sprint(i))))
			c.awaitEnd(0, rollout.Superseded, "")
		}
		time.Sleep(2 * time.Minute)
		c.want("11", nil, "")
		if n := len(rollout.Outcomes(c.Nodes[0].Store.View())); n != 10 {
			t.Errorf("%d outcomes are stored, want 10", n)
		}
	})
}
