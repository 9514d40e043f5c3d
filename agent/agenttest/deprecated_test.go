//lint:file-ignore SA1019 deprecated names must keep working

package agenttest_test

import (
	"slices"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/stats"
	"grapevine/internal/feature/purge"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/tail"
	counts "grapevine/internal/feature/usage"
)

// The agent doesn't use these exported adapters of package cluster, but other programs may.
func TestExportedAdaptersReachOtherNodes(t *testing.T) {
	simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
		n, other, ctx := s.Nodes[0].Cluster, s.Nodes[1].ID, t.Context()
		check := func(what string, holds bool, err error) {
			t.Helper()
			if !holds || err != nil {
				t.Errorf("%s: the result is as expected: %v, error: %v", what, holds, err)
			}
		}
		gateways, _ := cluster.PurgeLink(n).Gateways()
		_, err := cluster.PurgeLink(n).Call(ctx, other, purge.Message{})
		check("purges", gateways[other] == s.Nodes[1].Name, err)

		self, living, _ := cluster.UsageLink(n).Nodes()
		check("usage", self == s.Nodes[0].ID && slices.Contains(living, other), cluster.UsageLink(n).Report(ctx, other, counts.Report{}))

		canary := cluster.CanaryLink{Node: n}
		_, err = canary.Ask(ctx, other, rollout.Question{})
		check("canary", len(canary.Members()) == 2, err)
		progress, err := canary.AskProgress(ctx, other)
		check("progress", progress.ID == "", err)

		_, err = n.AskTail(ctx, other, tail.Request{Limit: 1})
		check("tail", true, err)
		report, err := n.AskStats(ctx, other, stats.Request{})
		check("statistics", len(report.Nodes) == 1, err)
		check("events", len(n.Events().Members()) == 2 && n.Events().Leader() != "", nil)
	})
}
