package agenttest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
)

// Nodes with the same options form one cluster, and a node that has lost its disk returns to it.
func TestBootstrapExpect(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		s := agenttest.NewSimulation(t, network, "10.0.0")
		for range 3 {
			s.Add().Change = func(o *cluster.Options) {
				o.Join = &cluster.Join{Expect: 3, Secret: strings.Repeat("secret", 6), Seeds: []string{"10.0.0.1:7946", "pair.test:7946"}}
				o.Port.Lookup = func(context.Context, string) ([]string, error) { return []string{"10.0.0.3", "10.0.0.2"}, nil }
			}
		}
		a, b, c := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		c.Start()
		a.Start()
		<-time.After(20 * time.Second)
		if !a.Cluster.Joining() || !hasAlarm(a, "pair.test:7946 = 10.0.0.2:7946 (") {
			t.Fatalf("with two of three nodes, the alarms are %q", a.Cluster.NodeState().Alarms)
		}
		b.Start()
		s.AwaitVoters(3)
		a.MustSet("app/a", "1")

		s.Partition(a)
		a.Crash()
		a.Wipe(nodeauth.Token{}).Start()
		<-time.After(time.Minute)
		if id := a.Cluster.NodeState().Cluster; id != "" {
			t.Fatalf("without a disk and cut off, it is in cluster %s", id)
		}
		network.Heal()
		a.Await("the data", time.Minute, func() bool { return !a.Cluster.Joining() })
		if a.Get("app/a") != "1" || a.Cluster.NodeState().Cluster != b.Cluster.NodeState().Cluster {
			t.Fatal("it has not joined the existing cluster")
		}
		a.Await("its vote", 2*time.Minute, func() bool { return a.Role() == "voter" })

		for _, n := range s.Nodes {
			n.Crash()
		}
		for _, n := range s.Nodes {
			n.Start()
		}
		s.AwaitLeader(time.Minute).MustSet("app/a", "2")
	})
}
