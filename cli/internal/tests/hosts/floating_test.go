//go:build linux

package hosts

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// noProbes has the settings of a listener that leaves the paths of probes to its routes.
const noProbes = "probes.live=[],probes.ready=[],probes.startup=[]"

// awaitService returns how long clients of the address are not served.
func awaitService(t *testing.T) time.Duration {
	t.Helper()
	impatient := &http.Client{Timeout: 200 * time.Millisecond, Transport: client.Transport}
	began := time.Now()
	testutil.Eventually(t, "the address is served", func() bool {
		response, err := impatient.Get("http://" + floatingIP + "/ready")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return time.Since(began)
}

// withEachAPI runs a test with the values of --admin for an API without TLS and with it.
func withEachAPI(t *testing.T, test func(t *testing.T, network *hosttest.Network, admin string)) {
	t.Parallel()
	needsKeepalived(t)
	for name, admin := range map[string]string{"plain": "127.0.0.1:8500", "TLS": ":8500"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosttest.Run(t, func(network *hosttest.Network) { test(t, network, admin) })
		})
	}
}

func TestFloatingAddressLeavesAFailedNode(t *testing.T) {
	withEachAPI(t, func(t *testing.T, network *hosttest.Network, admin string) {
		f := newFloating(t)
		run := func(n *node) { n.run("--admin", admin, "--grace", "0s") } // a grace period would hide the gap after a stop
		for range 3 {
			n := newNode(t, network.Add())
			n.port = "80"
			run(n)
			f.add(n)
		}
		for _, fault := range []struct {
			name       string
			begin, end func(*node)
			goal       time.Duration
		}{
			{"a stop", func(n *node) { n.agent.stop() }, run, 2 * time.Second},
			{"a kill", func(n *node) { n.agent.Kill() }, run, 2 * time.Second},
			{"a pulled cable", func(n *node) { n.Unplug() }, func(n *node) { n.Connect() }, 2 * time.Second},
			{"a freeze", freeze, func(n *node) { n.agent.signal(syscall.SIGCONT) }, 5 * time.Second},
		} {
			gap := time.Hour
			for try := 0; gap > fault.goal && try < tries; try++ {
				holder := f.holder()
				awaitService(t)
				fault.begin(holder)
				gap = awaitService(t)
				t.Logf("after %s, clients were served again in %s", fault.name, gap.Round(time.Millisecond))
				before := f.takeovers()
				fault.end(holder)
				f.holder()
				awaitChecks()
				if f.takeovers() != before {
					t.Errorf("the return after %s has moved the address", fault.name)
				}
			}
			if gap > fault.goal {
				t.Errorf("after %s, clients were never served again within %s", fault.name, fault.goal)
			}
		}
	})
}

func TestFloatingAddressLeavesANodeThatIsOutOfTouch(t *testing.T) {
	t.Parallel()
	needsKeepalived(t)
	hosttest.Run(t, func(network *hosttest.Network) {
		f := newFloating(t)
		nodes := startCluster(t, network, 3)
		for _, n := range nodes {
			n.agent.stop()
			n.run("--admin", ":8500") // there, other paths need a token
			f.add(n)
		}
		first := f.holder()
		first.Configure("rule add sport 7946 blackhole", "rule add dport 7946 blackhole")
		testutil.Eventually(t, "another host has the address", func() bool { return f.holder() != first })
		first.awaitOutput("This node reaches no other node", "problems")

		for _, n := range nodes {
			if n != first {
				n.PowerOff()
			}
		}
		testutil.Eventually(t, "the last host has the address", func() bool { return f.state(first) == "MASTER" })
	})
}

// freeze returns when the agent no longer runs.
func freeze(n *node) {
	n.agent.signal(syscall.SIGSTOP)
	syscall.Wait4(n.agent.Cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
}

// restartSlowly adds two seconds to the pause of agent restart. program is the link by which the agent was started.
// A script takes its place until the new process starts.
func restartSlowly(n *node, program string) {
	const script = `#!/bin/sh
case "$*" in *--check*) exec %[1]s "$@" ;; esac
sleep 2
ln -sf %[1]s "$0"
exec "$0" "$@"
`
	writeFile(n.t, program+".new", fmt.Sprintf(script, programs.Path(n.t, "agent")), 0o700)
	if err := os.Rename(program+".new", program); err != nil {
		n.t.Fatal(err)
	}
	n.cli("restart")
	if _, err := os.Readlink(program); err != nil {
		n.t.Fatalf("the restart has not run the script: %v", err)
	}
}

func TestFloatingAddressStaysWithAReadyNode(t *testing.T) {
	withEachAPI(t, func(t *testing.T, network *hosttest.Network, admin string) {
		f := newFloating(t)
		n := newNode(t, network.Add())
		n.port = "80"
		program := n.dir + "/agent"
		if err := os.Symlink(programs.Path(t, "agent"), program); err != nil {
			t.Fatal(err)
		}
		n.launch(f.supervised(program), "--admin", admin, "--grace", "0s")
		n.awaitReady()
		f.add(n)
		n.cli("config", "set", "gateway/routes/all", "path=/{**rest},respond.body=ready")

		f.wantNoMove("a maintenance", func() {
			n.cli("maintenance", "on", "--yes")
			awaitChecks()
			n.cli("maintenance", "off")
		})
		f.wantNoMove("the limit of connections", func() {
			n.cli("config", "set", "gateway/config/edge", "maxConnections=5")
			for range 10 {
				idle, err := net.Dial("tcp", floatingIP+":80")
				if err != nil {
					t.Fatal(err)
				}
				defer idle.Close()
			}
			awaitChecks()
			n.cli("config", "delete", "gateway/config/edge")
		})
		f.wantNoMove("a slow restart", func() { restartSlowly(n, program) })
		f.wantNoMove("a listener without probes", func() { n.cli("config", "set", "gateway/listeners/http", noProbes) })
		f.wantNoMove("a slow restart without probes", func() { restartSlowly(n, program) })

		n.cli("config", "set", "gateway/config/ready", "require=[missing]")
		n.await("/health/ready", "ready")
		testutil.Eventually(t, "an unready node loses the address, although a route answers the probe", func() bool { return f.state(n) == "FAULT" })
		awaitChecks()
		if lines := n.agent.Log.Lines("HTTP request to an HTTPS server"); len(lines) > 0 {
			t.Errorf("the check fills the node's log: %q", lines)
		}
	})
}

func TestFloatingAddressNeedsNoAPI(t *testing.T) {
	t.Parallel()
	needsKeepalived(t)
	hosttest.Run(t, func(network *hosttest.Network) {
		n := newNode(t, network.Add())
		n.port = "80"
		n.run("--admin", n.IP+":8500")
		newFloating(t).add(n)
		awaitService(t)
	})
}
