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
		n.cli("config", "set", "gateway/routes/local", "path=/local,backends=http://"+n.IP+":3000")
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
