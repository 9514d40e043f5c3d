//go:build linux

package hosts

import (
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/cli/programs"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

const floatingIP = "192.0.2.100"

// floating is a cluster whose hosts run keepalived with the example's file.
type floating struct {
	t           *testing.T
	nodes       []*node
	keepaliveds []*process
	notify      string // the socket of the supervisor that agent restart needs
}

func startFloating(t *testing.T, network *hosttest.Network) *floating {
	f := &floating{t: t}
	example, err := os.ReadFile("../../../../examples/keepalived/keepalived.conf")
	if err != nil {
		t.Fatal(err)
	}
	f.notify = newNode(t, nil).dir + "/notify"
	supervisor, err := net.ListenPacket("unixgram", f.notify)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { supervisor.Close() })
	go io.Copy(io.Discard, supervisor.(net.Conn))
	for _, priority := range []string{"priority 150", "priority 100", "priority 50"} {
		n := newNode(t, network.Add())
		n.port = "80"
		if len(f.nodes) == 0 {
			f.run(n)
		} else {
			f.run(n, "--join", f.nodes[0].token())
		}
		f.nodes = append(f.nodes, n)
		file := n.dir + "/keepalived.conf"
		if err := os.WriteFile(file, []byte(strings.Replace(string(example), "priority 150", priority, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		f.keepaliveds = append(f.keepaliveds, start(t, n.Host, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
			"--use-file", file, "--pid", n.dir+"/keepalived.pid", "--vrrp_pid", n.dir+"/vrrp.pid"))
	}
	f.nodes[0].awaitOutput("3 voters:", "status")
	f.nodes[0].cli("config", "set", "gateway/routes/ping", "path=/ping,respond.body=pong", "--wait", "all")
	return f
}

// run starts a node without a grace period, which would hide the gap after a stop.
func (f *floating) run(n *node, flags ...string) {
	n.launch([]string{"env", "NOTIFY_SOCKET=" + f.notify, programs.Path(f.t, "agent")}, append(flags, "--grace", "0s")...)
	n.awaitReady()
}

// holder waits until one host has the address and the others stand by, and returns its node.
func (f *floating) holder() *node {
	f.t.Helper()
	states := make([]string, len(f.nodes))
	testutil.Eventually(f.t, "one host has the address, and two stand by", func() bool {
		for i, k := range f.keepaliveds {
			entered := strings.Split(k.log.String(), "Entering ")
			states[i], _, _ = strings.Cut(entered[len(entered)-1], " ")
		}
		return slices.Equal(slices.Sorted(slices.Values(states)), []string{"BACKUP", "BACKUP", "MASTER"})
	})
	return f.nodes[slices.Index(states, "MASTER")]
}

// moves counts how often a host has taken the address.
func (f *floating) moves() (count int) {
	for _, k := range f.keepaliveds {
		count += strings.Count(k.log.String(), "Entering MASTER")
	}
	return count
}

// awaitService returns how long clients of the address are not served.
func (f *floating) awaitService() time.Duration {
	f.t.Helper()
	impatient := &http.Client{Timeout: 200 * time.Millisecond, Transport: client.Transport}
	began := time.Now()
	testutil.Eventually(f.t, "the address is served", func() bool {
		response, err := impatient.Post("http://"+floatingIP+"/ping", "text/plain", nil)
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return time.Since(began)
}

// wantNoMove fails if the address moves during an action, or in the time that keepalived needs to react to it.
func (f *floating) wantNoMove(what string, action func()) {
	f.t.Helper()
	before := f.moves()
	action()
	f.holder()
	time.Sleep(3 * time.Second)
	if f.moves() != before {
		f.t.Errorf("%s has moved the address", what)
	}
	f.awaitService()
}

func TestFloatingAddress(t *testing.T) {
	t.Parallel()
	testutil.Tool(t, "keepalived")
	if os.Getuid() != 0 {
		testutil.Missing(t, "it needs root to run the check as another user")
	}
	hosttest.Run(t, func(network *hosttest.Network) {
		f := startFloating(t, network)
		holder := f.holder()
		f.awaitService()
		f.wantNoMove("a maintenance", func() {
			holder.cli("maintenance", "on", "--yes")
			time.Sleep(3 * time.Second)
			holder.cli("maintenance", "off")
		})
		restart := func(n *node) { f.run(n) }
		for _, fault := range []struct {
			name       string
			begin, end func(*node)
		}{
			{"a stop", func(n *node) { n.agent.stop() }, restart},
			{"a kill", func(n *node) { n.agent.kill() }, restart},
			{"a pulled cable", func(n *node) { n.Unplug() }, func(n *node) { n.Connect() }},
		} {
			// A busy machine can delay a try, but can't make a wrong configuration faster.
			const goal, tries = 2 * time.Second, 5
			gap := time.Hour
			for try := 0; gap > goal && try < tries; try++ {
				holder = f.holder()
				fault.begin(holder)
				gap = f.awaitService()
				t.Logf("after %s, clients were served again in %s", fault.name, gap.Round(time.Millisecond))
				f.wantNoMove("the return after "+fault.name, func() { fault.end(holder) })
			}
			if gap > goal {
				t.Errorf("after %s, clients were never served again within %s", fault.name, goal)
			}
		}
		f.wantNoMove("agent restart", func() { f.holder().cli("restart") })
	})
}
