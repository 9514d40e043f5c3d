//go:build linux

package hosts

import (
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
)

func TestWaitIdleWithABrokenLinkAndASharedName(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2) // the first is the only voter
		token := nodes[0].token("--role", "edge")
		twin := newNode(t, network.Add()).run("--join", token, "--node", nodes[0].name())
		nodes[1].awaitOutput(twin.IP, "members")
		twin.Configure("route add blackhole " + nodes[1].IP)
		nodes[1].wantOutput("no requests in flight on 3 nodes", "maintenance", "on", "--yes", "--wait-idle", "--timeout", "1m")
	})
}

func TestWaitIdleIgnoresANodeThatHasStopped(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		nodes[1].agent.stop()
		nodes[0].awaitOutput(`"stopped": true`, "members", "-o", "json")
		nodes[0].wantOutput("no requests in flight on 1 node", "maintenance", "on", "--yes", "--wait-idle", "--timeout", "1m")
	})
}

func TestOffNamesTheLocalWindowOfAnotherNode(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		nodes[1].cli("maintenance", "on", "--yes", "--local")
		advice := "agent maintenance off --local --node " + nodes[1].name()
		nodes[1].awaitOutput(advice, "maintenance", "off") // although the command fails
		nodes[0].cli("maintenance", "on", "--yes")
		nodes[0].awaitOutput(advice, "maintenance", "off", "--dry-run")
		nodes[0].wantOutput(advice, "maintenance", "off", "--dry-run", "--node", nodes[1].name())
		nodes[0].awaitOutput(`"node `+nodes[1].name()+" still rejects", "maintenance", "off", "--dry-run", "-o", "json")
		if output := nodes[1].cli("maintenance", "off", "--dry-run"); strings.Count(output, "still rejects") != 1 {
			t.Errorf("want one notice of the node's own maintenance, got %q", output)
		}
		nodes[0].cli("maintenance", "off", "--local", "--node", nodes[1].name())
		nodes[0].cli("maintenance", "off")
		nodes[1].await("/", "no_route")
	})
}

func TestOffNamesANodeThatItCannotAsk(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		nodes[1].Configure("rule add ipproto tcp sport 7946 blackhole") // it stays alive over UDP
		nodes[0].awaitOutput("could not ask "+nodes[1].name(), "maintenance", "off")
	})
}
