//go:build linux

package hosts

import (
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

// refusedDrain returns the output of a drain that must fail.
func (n *node) refusedDrain() string {
	n.t.Helper()
	command := n.command("drain")
	output, err := n.Command(command[0], command[1:]...).CombinedOutput()
	if err == nil {
		n.t.Errorf("the drain has succeeded: %s", output)
	}
	return string(output)
}

func TestDrainNamesWhatCannotMove(t *testing.T) {
	t.Parallel()
	needsKeepalived(t)
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		n := nodes[0]
		start(t, n.Host, service("local", ":3000")...)
		n.cli("config", "set", "gateway/routes/local", "path=/local,backends=http://"+n.IP+":3000")
		n.await("/local", "local")
		testutil.Contains(t, n.refusedDrain(), n.IP+":3000 of local runs on this host")
		n.cli("config", "delete", "gateway/routes/local", "--yes")

		f := newFloating(t)
		f.add(n) // no other host runs keepalived
		f.holder()
		testutil.Contains(t, n.refusedDrain(), "no other host has taken the floating address "+floatingIP)
		n.awaitReady()
		f.holder()
	})
}

func TestDrainedNodeServesOnlyIfTheOthersAreReallyGone(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		n := nodes[2]
		n.cli("drain", "--timeout", "1m")
		n.Configure("rule add sport 7946 blackhole", "rule add dport 7946 blackhole")
		n.awaitOutput("This node reaches no other node", "problems")
		awaitChecks() // a slow machine only makes the test less strict
		if n.agent.Log.Count("the node takes traffic again") > 0 {
			t.Error("it serves beside healthy nodes")
		}
		nodes[0].PowerOff()
		nodes[1].PowerOff()
		n.awaitReady()
	})
}
