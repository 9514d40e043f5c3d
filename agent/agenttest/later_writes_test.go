package agenttest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/rollout"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

const (
	elsewhere     = `"ipAllowList":["127.9.9.9/32"]`
	accessKey     = "gateway/config/access"
	teamKey       = "gateway/routes/team"
	payKey        = "gateway/routes/pay"
	openShop      = `{"path":"/shop","respond":{"body":"open"}}`
	closedShop    = `{"path":"/shop",` + elsewhere + `,"respond":{"body":"open"}}`
	editedShop    = `{"path":"/shop","respond":{"body":"edited"}}`
	refund        = `{"path":"/pay/refund","respond":{"body":"team"}}`
	restrictedPay = `{"path":"/pay/{**r}",` + elsewhere + `,"respond":{}}`
)

// withTwoNodes is withRollouts for a voter and an edge without keys.
func withTwoNodes(t *testing.T, f func(t *testing.T, c *rollouts)) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		s.AwaitAll("readiness", time.Minute, func(n *agenttest.Simulated) bool { ready, _ := n.Gateway.Ready(); return ready })
		f(t, &rollouts{Simulation: s, t: t})
	})
}

// start begins a rollout of an author with prefixes. A canary is manual, and runs on the second node.
func (c *rollouts) start(kind rollout.Kind, scope []string, ops ...kv.Op) {
	c.t.Helper()
	r := rollout.Record{Timeout: time.Minute, Scope: keyscope.Scope{Prefixes: scope}}
	if kind == rollout.Canary {
		r.Manual, r.Nodes = true, []rollout.Node{{ID: c.Nodes[1].ID, Name: c.Nodes[1].Name}}
	}
	c.write(append(ops, c.record(kind, r))...)
}

func destination(port string) string {
	return `{"destinations":{"a":{"address":"http://127.0.0.1:` + port + `"}}}`
}

func TestUndoIsNotMoreOpenThanBeforeAndAfter(t *testing.T) {
	testutil.Extended(t)
	const otherKey, policyKey = "gateway/routes/other", "gateway/policies/p"
	toCluster := func(fields string) kv.Op { return put(shopKey, `{"path":"/shop",`+fields+`"cluster":"shop"}`) }
	limited := func(name string) kv.Op {
		return put(shopKey, `{"path":"/shop","limits":{"rate":"`+name+`"},"respond":{}}`)
	}
	for name, test := range map[string]struct {
		before, change, later []kv.Op
		kept, reverted        []string
	}{
		"a list moves to a section": {
			before: []kv.Op{put(shopKey, closedShop), put(otherKey, respond("/other", "old"))},
			change: []kv.Op{put(shopKey, openShop), put(accessKey, `{`+elsewhere+`}`), put(otherKey, respond("/other", "new"))},
			later:  []kv.Op{put(shopKey, editedShop)}, kept: []string{accessKey}, reverted: []string{otherKey},
		},
		"a list moves to a route": {
			before: []kv.Op{put(shopKey, openShop), put(accessKey, `{`+elsewhere+`}`)},
			change: []kv.Op{put(shopKey, closedShop), put(accessKey, `{}`)},
			later:  []kv.Op{kv.Delete(accessKey)}, kept: []string{shopKey},
		},
		"a restricted route is renamed": {
			before: []kv.Op{put(shopKey, closedShop), put("gateway/routes/all", respond("/{**r}", "all"))},
			change: []kv.Op{kv.Delete(shopKey), put(otherKey, closedShop)},
			later:  []kv.Op{put(shopKey, respond("/elsewhere", ""))}, kept: []string{otherKey},
		},
		"a cluster gets private destinations": {
			before: []kv.Op{put(shopCluster, destination("1")), toCluster("")},
			change: []kv.Op{put(shopCluster, destination("2")), toCluster(elsewhere + ",")},
			later:  []kv.Op{put(shopCluster, destination("3"))}, kept: []string{shopKey},
		},
		"a route gets another rate limit": {
			before: []kv.Op{put(policyKey, `{"limit":1,"window":"1h"}`), put("gateway/policies/q", `{"limit":1,"window":"1h"}`), limited("p")},
			change: []kv.Op{put(policyKey, `{"limit":100,"window":"1h"}`), limited("q")},
			later:  []kv.Op{put(policyKey, `{"limit":200,"window":"1h"}`)}, kept: []string{shopKey},
		},
		"another write relies on the change": {
			before: []kv.Op{put(shopKey, closedShop)},
			change: []kv.Op{put(accessKey, `{`+elsewhere+`}`)},
			later:  []kv.Op{put(shopKey, openShop)}, kept: []string{accessKey},
		},
		"a later route needs the cluster": {
			before: []kv.Op{put(shopKey, respond("/shop", ""))},
			change: []kv.Op{put(shopCluster, destination("2")), put(accessKey, `{`+elsewhere+`}`)},
			later:  []kv.Op{toCluster("")}, kept: []string{shopCluster, accessKey},
		},
		"a harmless edit leaves the way out of a lockout": {
			before: []kv.Op{put(shopKey, respond("/shop", "old"))},
			change: []kv.Op{put(shopKey, openShop), put(accessKey, `{`+elsewhere+`}`)},
			later:  []kv.Op{put(shopKey, editedShop), put(otherKey, respond("/other", ""))}, reverted: []string{accessKey},
		},
		"routes with other paths are independent": {
			before: []kv.Op{put(shopKey, closedShop), put(payKey, respond("/pay", ""))},
			change: []kv.Op{put(shopKey, openShop), put(payKey, restrictedPay)},
			later:  []kv.Op{put(shopKey, editedShop)}, reverted: []string{payKey},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, c *rollouts) {
				n, want := c.Nodes[0], map[string]string{}
				c.write(test.before...)
				for _, key := range test.reverted {
					want[key] = n.Get(key)
				}
				c.unconfirmed(test.change...)
				c.write(test.later...)
				for _, key := range test.kept {
					want[key] = n.Get(key)
				}
				time.Sleep(2 * time.Minute)
				for key, value := range want {
					if got := n.Get(key); got != value {
						t.Errorf("%s = %q, want %q; outcomes: %+v", key, got, value, rollout.Outcomes(n.Store.View()))
					}
				}
			})
		})
	}
}

func TestCanaryThatReliesOnARemovedRestrictionIsAborted(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, c *rollouts) {
		c.write(put(shopKey, closedShop), put(accessKey, `{`+elsewhere+`}`))
		c.start(rollout.Canary, nil, put(shopKey, openShop))
		c.write(kv.Delete(accessKey))
		c.awaitEnd(0, rollout.Aborted, "would admit too much: "+shopKey)
		c.want("403", nil, "")
	})
}

func TestPendingValuesOfATokenDontOpenALaterRoute(t *testing.T) {
	testutil.Extended(t)
	for _, kind := range []rollout.Kind{rollout.Canary, rollout.Unconfirmed} {
		for _, earlier := range [][]kv.Op{nil, {put("gateway/routes/a", `{"path":"/pay/{**r}","methods":["PUT"],`+elsewhere+`,"respond":{}}`)}} {
			withTwoNodes(t, func(t *testing.T, c *rollouts) {
				pending, stored := put(teamKey, refund), put(teamKey, respond("/team", ""))
				if kind == rollout.Unconfirmed {
					pending, stored = stored, pending
				}
				c.write(append(earlier, stored)...)
				c.start(kind, []string{teamKey}, pending)
				if c.write(put(shopKey, closedShop)); kind.Read(c.Nodes[0].Store.View()) == nil {
					t.Fatalf("%s: an unrelated route has ended it", kind)
				}
				c.write(put(payKey, restrictedPay))
				for range 2 {
					if got := bodyOf(c.Nodes[1], "/pay/refund"); got != "403" {
						t.Errorf("%s: got %q, want 403", kind, got)
					}
					time.Sleep(2 * time.Minute)
				}
			})
		}
	}
}

// A leader below feature level 3 writes no scope.
func TestRecordWithoutAScopeHasThatOfItsKeys(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, c *rollouts) {
		record := c.record(rollout.Canary, rollout.Record{Timeout: time.Minute, Manual: true, Nodes: []rollout.Node{{ID: c.Nodes[1].ID}}})
		if _, err := c.Nodes[0].Cluster.Propose(context.Background(), kv.Txn{By: "token:revoked", Then: []kv.Op{put(teamKey, refund), record}}); err != nil {
			t.Fatal(err)
		}
		c.write(put(payKey, restrictedPay))
		c.awaitEnd(0, rollout.Aborted, teamKey)
	})
}

func TestBaselineKeepsItsWatcher(t *testing.T) {
	testutil.Extended(t)
	for _, op := range []kv.Op{put(shopCluster, `{"discover":{"kubernetes":{"service":"next"}}}`), put(shopCluster, destination("1"))} {
		for _, promote := range []bool{false, true} {
			discover(t, inKubernetes, []bool{false, true}, func(t *testing.T, d discovering) {
				c := &rollouts{Simulation: d.Simulation, t: t}
				d.await("a2", "none")
				d.AwaitAll("readiness", time.Minute, func(n *agenttest.Simulated) bool { ready, _ := n.Gateway.Ready(); return ready })
				c.start(rollout.Canary, nil, op)
				d.set(pods("b", 3), nil)
				d.Nodes[0].Await("the new list on the baseline", 5*time.Second, func() bool { return served(d.Nodes[0]) == "b3" })

				r := rollout.Canary.Read(d.Nodes[0].Store.View())
				end := r.End(nil, "")
				if promote {
					end = r.End(r.Changes, "")
				}
				c.write(end.Then...)
				d.set(pods("c", 1), nil)
				time.Sleep(10 * time.Second)
				if discovers := !promote || !slices.Equal(op.Value, []byte(destination("1"))); discovers {
					d.wantOneOf("c1")
				} else if d.sources[1].watched() {
					t.Error("the service of the old value is still watched")
				}
			})
		}
	}
}

func TestUndoPublishesNoServiceThatWasNeverPublic(t *testing.T) {
	testutil.Extended(t)
	for _, wasPublic := range []bool{false, true} {
		withTwoNodes(t, func(t *testing.T, c *rollouts) {
			leases, end := startLeases(t, c.Nodes[0])
			defer end()
			hide := func() { c.unconfirmed(put(shopKey, `{"path":"/shop/{**r}","listeners":["internal"],"respond":{}}`)) }
			if !wasPublic {
				hide()
			}
			lease(t, leases, "one")
			if wasPublic {
				hide()
			}
			time.Sleep(2 * time.Minute)
			if reverted := c.Nodes[0].Get(shopKey) == ""; reverted != wasPublic {
				t.Errorf("public before the change: %t; reverted: %t", wasPublic, reverted)
			}
		})
	}
}
