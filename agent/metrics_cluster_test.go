package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/kv/gossip"
)

// threeNodes is a cluster with a dead node, a drained one, and one that is reachable only over TCP.
type threeNodes struct{}

func (threeNodes) Members() []membership.Member {
	return []membership.Member{
		{Node: "edge-1", Status: membership.StatusAlive, Self: true},
		{Node: "edge-2", Status: membership.StatusAlive, UDPBlocked: true},
		{Node: "edge-3", Status: membership.StatusDead},
		{Node: "voter-1", Status: membership.StatusDead, Role: "voter", DrainedSince: time.Now()},
	}
}

func (threeNodes) NodeState() membership.NodeState {
	return membership.NodeState{Alarms: []string{"UDP is blocked to edge-2"}}
}

func (threeNodes) Dials() uint64          { return 0 }
func (threeNodes) LowestLevel() int       { return 0 }
func (threeNodes) Counts() gossip.Counts  { return gossip.Counts{} }
func (threeNodes) Owners() cluster.Owners { return cluster.Owners{} }
func (threeNodes) Room() cluster.Room     { return cluster.Room{} }

func TestMetricsReportBlockedUDP(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(clusterMetrics{threeNodes{}})
	err := testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP grapevine_cluster_alarms Problems that an operator should look at; agent status lists them.
# TYPE grapevine_cluster_alarms gauge
grapevine_cluster_alarms 1
# HELP grapevine_cluster_drained_absent_voters Voters that are drained, and stopped or switched off.
# TYPE grapevine_cluster_drained_absent_voters gauge
grapevine_cluster_drained_absent_voters 1
# HELP grapevine_cluster_members Nodes of the cluster that this node knows, by status (alive, suspect, dead, left, unknown, drained). A drained node counts only as drained.
# TYPE grapevine_cluster_members gauge
grapevine_cluster_members{status="alive"} 2
grapevine_cluster_members{status="dead"} 1
grapevine_cluster_members{status="drained"} 1
grapevine_cluster_members{status="left"} 0
grapevine_cluster_members{status="suspect"} 0
grapevine_cluster_members{status="unknown"} 0
# HELP grapevine_cluster_udp_blocked_members Live members that this node reaches only over TCP because UDP is blocked; agent reachability shows where.
# TYPE grapevine_cluster_udp_blocked_members gauge
grapevine_cluster_udp_blocked_members 1
`), "grapevine_cluster_udp_blocked_members", "grapevine_cluster_members", "grapevine_cluster_alarms", "grapevine_cluster_drained_absent_voters")
	if err != nil {
		t.Error(err)
	}
}
