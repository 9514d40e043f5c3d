package agenttest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/rollout"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const lead = 20 * time.Second

// canaryOnAll starts a canary on all nodes, whose deadline is a minute after the lead.
func (c *rollouts) canaryOnAll(op kv.Op) {
	c.t.Helper()
	nodes, _, _, err := c.Nodes[0].Rollouts().Choose(c.t.Context(), rolloutservice.Selection{Percent: 100}, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	c.write(op, c.record(rollout.Canary, rollout.Record{
		Lead: lead, Timeout: lead + time.Minute, Nodes: nodes, Limits: rollout.Limits{Period: lead, ErrorIncrease: 0.02, Errors: 0.1, Slowdown: 1.5},
	}))
}

// transferLeadership makes another voter the leader.
func (c *rollouts) transferLeadership() {
	c.t.Helper()
	first := c.AwaitLeader(time.Minute)
	next := c.Nodes[(slices.Index(c.Nodes, first)+1)%3]
	if _, err := first.Cluster.TransferLeadership(c.t.Context(), next.Name); err != nil {
		c.t.Fatal(err)
	}
}

func TestCanaryOnAllNodesAcrossLeaders(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.traffic(c.Nodes[1])
		c.canaryOnAll(put(shopKey, respond("/shop", "new")))
		time.Sleep(lead - 2*time.Second)
		c.transferLeadership()
		c.want("old", nil, "")
		time.Sleep(10 * time.Second)
		c.want("new", nil, "")
		testutil.Contains(t, c.Nodes[1].Gateway.Table().CanaryNote(), "the new values", "the baseline is the 20s before")
		c.transferLeadership()
		c.awaitEnd(30*time.Second, rollout.Promoted, "")

		c.canaryOnAll(put(shopKey, respond("/shpo", "new")))
		time.Sleep(lead + 2*time.Second)
		c.transferLeadership()
		c.awaitEnd(8*time.Second, rollout.Aborted, shopKey+": 100.0% 4xx")
		c.want("new", nil, "")
	})
}

func TestCanaryOnAllNodesNeedsRequestsAndALeader(t *testing.T) {
	testutil.Slow(t)
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.canaryOnAll(put(shopKey, respond("/shop", "new")))
		c.awaitEnd(lead, rollout.Aborted, "too few requests before the change")

		stop := c.traffic(c.Nodes[2])
		c.canaryOnAll(put(shopKey, respond("/shop", "new")))
		time.Sleep(lead / 2)
		c.Nodes[0].Crash()
		c.Nodes[1].Crash()
		time.Sleep(lead)
		if got := stop()[c.Nodes[2].Name]; fmt.Sprint(got) != "[old]" {
			t.Errorf("without a leader, clients got %q", got)
		}
	})
}

func TestCanaryOnAllNodesEndsWithoutQuorum(t *testing.T) {
	withRollouts(t, func(t *testing.T, c *rollouts) {
		c.traffic(c.Nodes[2])
		c.canaryOnAll(put(shopKey, respond("/shop", "new")))
		time.Sleep(lead + 2*time.Second)
		c.want("new", nil, "")
		c.Nodes[0].Crash()
		c.Nodes[1].Crash()
		time.Sleep(rollout.Lease + 5*time.Second)
		c.want("old", nil, "")
	})
}
