//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

func TestJoiningNodeDoesNotDenyThatRoutesExist(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		first := startCluster(t, network, 1)[0]
		first.cli("config", "set", "gateway/routes/ping", "path=/ping,respond.body=pong")
		first.Disconnect()
		next := newNode(t, network.Add())
		next.launch([]string{programs.Path(t, "agent")}, "--join", first.token())
		next.await("/ping", "not_ready")
		next.awaitOutput(first.IP+":7946", "status")
		next.awaitOutput(first.IP+":7946", "problems")
		first.Connect()
		next.await("/ping", "pong")
		next.await("/other", "no_route")
	})
}

func TestReinstalledFounderRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		nodes[0].PowerOff()
		empty := newNode(t, network.Replace(nodes[0].Host))
		empty.launch([]string{programs.Path(t, "agent")}) // it is never ready if its old cluster calls at once
		empty.awaitOutput("this node has founded its own cluster", "status")
		if status, body := fetch(empty.url("/ready")); status != 503 {
			t.Errorf("without a route, /ready gives %d %s", status, body)
		}
		empty.cli("config", "set", "gateway/routes/ping", "path=/ping,respond.body=pong")
		if status, body := fetch(empty.url("/ready")); status != 200 {
			t.Errorf("with a route, /ready gives %d %s", status, body)
		}
		empty.agent.stop()
		empty.run("--join", nodes[1].token(), "--adopt")
		empty.awaitOutput(nodes[2].name(), "members")
	})
}

func TestRebootWithdrawsTheInstancesOfItsHost(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n := startCluster(t, network, 1)[0]
		other := network.Add()
		start(t, other, service("remote", ":9000")...)
		n.announce("shop", service("shop", ":9000"), "--port", "9000")
		n.announce("remote", []string{"sleep", "1h"}, "--address", "http://"+other.IP+":9000")
		n.await("/shop", "shop")
		n.await("/remote", "remote")
		n.agent.stop() // it saves the instances
		n.PowerOff()

		n.Host = network.Replace(n.Host)
		start(t, n.Host, service("private", ":9000")...)
		bootID := filepath.Join(t.TempDir(), "boot_id")
		if err := os.WriteFile(bootID, []byte("next"), 0o600); err != nil {
			t.Fatal(err)
		}
		const withBootID = `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`
		n.launch([]string{"unshare", "--mount", "sh", "-c", withBootID, bootID, programs.Path(t, "agent")})
		testutil.Eventually(t, "the instance is gone", func() bool { return strings.HasPrefix(n.get("/shop"), "no_") })
		n.agent.Log.Await(t, "agent is up") // the log can arrive later than a response
		if got := n.agent.Log.Count("its host has rebooted"); got != 1 {
			t.Errorf("%d instances were withdrawn at the start, want only the local one", got)
		}
	})
}
