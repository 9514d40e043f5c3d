//go:build linux

package hosts

import (
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testutil"
)

func withDocker(h *hosttest.Host) *hosttest.Host {
	h.Configure("link add docker0 type bridge", "address add 172.17.0.1/16 dev docker0", "link set docker0 up")
	h.Configure("link add br-0123456789ab type bridge", "address add 172.18.0.1/16 dev br-0123456789ab")
	return h
}

func TestHostsWithDockerAndAPublicAddressJoin(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		a := newNode(t, withDocker(network.Add())).run()
		testutil.Contains(t, a.cli("members"), a.IP+":7946")
		a.agent.stop()
		a.run()
		b := newNode(t, withDocker(network.Add())).run("--join", a.token())
		testutil.Contains(t, b.cli("members"), a.IP+":7946", b.IP+":7946")
	})
}

func TestMemberKeepsTheAddressOfABridge(t *testing.T) {
	t.Parallel()
	old := released.At(5).Agent(t) // the last release that chose such an address
	hosttest.Run(t, func(network *hosttest.Network) {
		n := newNode(t, withDocker(network.Add())).runProgram(old)
		for range 2 {
			testutil.Eventually(t, "the node has published its address", func() bool { return strings.Contains(n.agent.Log.String(), "announcing ephemeral keys") })
			n.agent.stop()
			n.run()
			testutil.Contains(t, n.cli("members"), "172.17.0.1:7946")
		}
	})
}
