//go:build linux

package hosts

import (
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

const floatingIP = "192.0.2.100"

// tries is how often a test repeats what depends on keepalived's timers. A busy machine can delay a try, but can't make a
// wrong configuration right.
const tries = 5

// floating is an address that hosts share, which run keepalived with the example's file.
type floating struct {
	t           *testing.T
	keepaliveds map[*node]*process
	started     []*process // includes those that have ended
	notify      string     // the socket of the supervisor that agent restart needs
}

func needsKeepalived(t *testing.T) {
	t.Helper()
	testutil.Tool(t, "keepalived")
	testutil.Tool(t, "curl")
	if os.Getuid() != 0 {
		testutil.Missing(t, "it needs root, because keepalived runs its check as another user")
	}
}

func newFloating(t *testing.T) *floating {
	f := &floating{t: t, keepaliveds: map[*node]*process{}, notify: newNode(t, nil).dir + "/notify"}
	supervisor, err := net.ListenPacket("unixgram", f.notify)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { supervisor.Close() })
	go io.Copy(io.Discard, supervisor.(net.Conn))
	return f
}

// supervised returns the command that runs a program as a service manager does.
func (f *floating) supervised(program string) []string {
	return []string{"env", "NOTIFY_SOCKET=" + f.notify, program}
}

// add starts keepalived on a host, for the first time or after a reboot.
func (f *floating) add(n *node) {
	file := n.dir + "/keepalived.conf"
	writeFile(f.t, file, readFile(f.t, "examples/keepalived/keepalived.conf"), 0o600)
	pids := f.t.TempDir()
	f.keepaliveds[n] = start(f.t, n.Host, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
		"--use-file", file, "--pid", pids+"/keepalived.pid", "--vrrp_pid", pids+"/vrrp.pid")
	f.started = append(f.started, f.keepaliveds[n])
}

// state returns MASTER for the host that has the address, BACKUP for one that stands by, and FAULT if the check fails.
func (f *floating) state(n *node) string {
	entered := strings.Split(f.keepaliveds[n].Log.String(), "Entering ")
	if len(entered) == 1 {
		return "FAULT" // keepalived doesn't log its first state
	}
	state, _, _ := strings.Cut(entered[len(entered)-1], " ")
	return state
}

// holder waits until one host has the address and the others stand by, and returns its node.
func (f *floating) holder() (holder *node) {
	f.t.Helper()
	testutil.Eventually(f.t, "one host has the address, and the others stand by", func() bool {
		active := slices.DeleteFunc(slices.Collect(maps.Keys(f.keepaliveds)), func(n *node) bool { return f.state(n) == "BACKUP" })
		if len(active) != 1 {
			return false
		}
		holder = active[0]
		return f.state(holder) == "MASTER"
	})
	return holder
}

// takeovers counts how often a host has taken the address.
func (f *floating) takeovers() int { return f.logged("Entering MASTER") }

// logged counts a text in the logs of all hosts' keepalived.
func (f *floating) logged(text string) (count int) {
	for _, k := range f.started {
		count += k.Log.Count(text)
	}
	return count
}

// awaitChecks waits for the time that keepalived needs to react to a change.
func awaitChecks() { time.Sleep(3 * time.Second) }

// moves reports whether a host gives up the address because of an action.
func (f *floating) moves(action func()) bool {
	f.t.Helper()
	f.holder()
	before := f.takeovers()
	action()
	awaitChecks()
	f.holder()
	return f.takeovers() != before
}

// wantNoMove fails if an action moves the address in each try.
func (f *floating) wantNoMove(what string, action func()) {
	f.t.Helper()
	for range tries {
		if !f.moves(action) {
			return
		}
		f.t.Logf("%s has moved the address", what)
	}
	f.t.Errorf("%s has moved the address in all of %d tries", what, tries)
}

// readFile takes a path from the root of the module.
func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}
