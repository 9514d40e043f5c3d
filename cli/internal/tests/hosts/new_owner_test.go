//go:build linux

package hosts

import (
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

func TestNextOwnerOfADeadHostsAddressGetsNoRequests(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		living, dead := nodes[:2], nodes[2]
		dead.announce("billing", service("billing", ":9000"), "--port", "9000")
		for _, n := range nodes {
			n.await("/billing", "billing")
		}

		dead.PowerOff()
		for _, n := range living { // they notice it without any request
			n.agent.Log.Await(t, "instance gets no more requests")
		}
		next := network.Replace(dead.Host)
		private := start(t, next, service("private", ":9000")...)
		living[0].cli("config", "set", "gateway/routes/own", "path=/own,backends=http://"+next.IP+":9000")
		joined := newNode(t, network.Add()).run("--join", living[0].token())
		living[1].agent.stop()
		living[1].run()
		for _, n := range []*node{living[0], living[1], joined} {
			n.await("/own", "private")
			if got := n.get("/billing"); got == "private" {
				t.Errorf("%s has sent a request to the next owner", n.IP)
			}
		}

		private.stop()
		dead.Host = next
		dead.run().announce("billing", service("billing", ":9000"), "--port", "9000")
		for _, n := range nodes {
			n.await("/billing", "billing")
		}
	})
}

func TestNodeWithoutAMajorityUsesAnInstanceThatRespondsAgain(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		a, b := nodes[0], nodes[1]
		b.announce("billing", service("billing", ":9000"), "--port", "9000")
		a.await("/billing", "billing")

		b.PowerOff()
		b.Connect()
		testutil.Eventually(t, "the instance is orphaned and refuses requests", func() bool {
			return strings.Contains(a.cli("instances", "list"), "orphaned") && a.get("/billing") == "no_healthy_destination"
		})
		start(t, b.Host, service("billing", ":9000")...)
		a.await("/billing", "billing")
	})
}
