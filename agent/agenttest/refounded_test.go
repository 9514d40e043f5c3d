package agenttest_test

import (
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestFounderThatHasLostItsDisk(t *testing.T) {
	for name, soon := range map[string]bool{"sought at once": true, "sought later": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
				founder, other := s.Nodes[0], s.Nodes[1]
				founder.Crash()
				if !soon {
					other.Stop()
				}
				founder.Change = func(o *cluster.Options) { o.Join = nil }
				founder.Wipe(nodeauth.Token{}).Start()
				if !soon {
					time.Sleep(6 * time.Minute)
					other.Start()
				}
				founder.Await("the other cluster's calls", 10*time.Minute, founder.Cluster.Refounded)
				founder.Token("voter") // this and a maintenance configure nothing
				founder.MustSet("gateway/maintenance/shop", `{"enabled":true}`)
				if got := founder.Cluster.LostItsKeys(); got != soon {
					t.Fatalf("LostItsKeys() = %v", got)
				}
				if !soon {
					return
				}
				other.Stop()
				founder.Stop()
				time.Sleep(time.Hour)
				founder.Start()
				founder.Await("to remember the calls", time.Minute, founder.Cluster.LostItsKeys)
				testutil.Contains(t, strings.Join(founder.Cluster.NodeState().Alarms, "\n"), other.IP, "--join TOKEN --adopt", "agent config set app/new-cluster yes")
				founder.MustSet("app/new-cluster", `"yes"`)
				if founder.Cluster.LostItsKeys() {
					t.Error("the alarm's remedy doesn't work")
				}
			})
		})
	}
}
