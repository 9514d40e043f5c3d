//go:build linux

package restart

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// underTraffic starts a node whose requests must all succeed.
func underTraffic(t *testing.T, flags ...string) (*node, *backend) {
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t, flags...)
	b.route(n, "shop")
	for _, c := range n.clients() {
		b.post(c, "shop")
	}
	b.route(n, "local", "listeners=local")
	b.post(n.local(), "local")
	return n, b
}

func TestFailedCheckChangesNothing(t *testing.T) {
	n, _ := underTraffic(t)
	pid := n.pid()
	n.write("gateway.yaml", "rotes: {}")
	n.try("restart").want(t, 3, "rotes", "Nothing was changed")
	n.write("gateway.yaml", goodFile)

	whole, err := os.ReadFile(programs.Path(t, "agent"))
	must(t, err)
	n.install(string(whole[:1<<20]))
	n.try("restart").want(t, 3, "the check of "+n.file("program"))

	n.install("#!/bin/sh\n") // like an earlier release, it passes the check, and ignores the socket pair
	n.try("restart").want(t, 13, "can't take over", "systemctl restart")
	n.try("restart", "--drain", "25h").want(t, 2, "from 0s to 24h")
	if n.pid() != pid || strings.Contains(n.log(), "agent is restarting") {
		t.Error("a restart has begun")
	}
	n.installAgent()
	awaitCleanExit(t, n.restart())
}

func TestBadUpgradeUndoesItself(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	for name, c := range map[string]struct{ script, reason string }{
		"exits":            {"exit 1", "has exited"},
		"reports an error": {`set -- "$@" --socket /no/such/file`, "--socket"},
		"hangs":            {"exec sleep 1000", "was killed"},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "hangs" {
				testutil.Slow(t)
			}
			n, b := underTraffic(t)
			stream, old := b.open(n.plain(), "shop", "events"), n.pid()
			n.installScript(c.script)
			n.try("restart").want(t, 1, c.reason, "serves again")
			stream.finish()
			awaitCleanExit(t, old)
			b.route(n, "later")
			testutil.Contains(t, n.cli("status"), "isn't running", c.reason)

			n.installScript("touch " + n.file("repaired"))
			n.restart()
			_, err := os.Stat(n.file("repaired"))
			must(t, err)
			if said := n.cli("status"); strings.Contains(said, "isn't running") {
				t.Errorf("the alarm has stayed:\n%s", said)
			}
		})
	}
}

// The check can't know that another program has a port, so neither program starts.
func TestNodeReturnsWhenItsFileIsCorrected(t *testing.T) {
	testutil.Extended(t)
	n, b := underTraffic(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	old := n.pid()
	n.write("gateway.yaml", goodFile+"\nlisteners: {metrics: '"+taken.Addr().String()+"'}")
	n.try("restart").want(t, 1, "address already in use", "serves its last table")
	stream := b.open(n.plain(), "shop", "events")
	n.write("gateway.yaml", goodFile)
	n.awaitOutput("1 stream", "status")
	b.route(n, "later")
	stream.finish()
	awaitCleanExit(t, old)
}

func TestRestartsOverlap(t *testing.T) {
	testutil.Extended(t)
	n, b := underTraffic(t, "--stop-timeout", "10m")
	stream, request := b.open(n.plain(), "shop", "events"), b.open(n.plain(), "shop", "download")
	first := n.restart()
	newer, second := b.open(n.plain(), "shop", "events"), n.pid()
	again := n.background("restart")
	stream.awaitEnd()
	n.try("restart").want(t, 1, "another restart is in progress")
	request.finish()
	awaitCleanExit(t, first)
	testutil.Receive(t, "the second restart", again).want(t, 0, "after a pause of", "of the previous restart has not finished", "--stop-timeout")
	newer.finish()
	awaitCleanExit(t, second)
}

func TestOldProcessEnds(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	for name, c := range map[string]struct {
		drain  string
		signal syscall.Signal // for the new process
	}{
		"at its deadline":         {"1s", 0},
		"with the service":        {"1h", syscall.SIGTERM},
		"without its new process": {"1h", syscall.SIGKILL},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBackend(t, "127.0.0.1")
			n := startAlone(t, "--stop-timeout", "1s")
			b.route(n, "shop")
			for _, kind := range kinds {
				defer b.open(n.plain(), "shop", kind).awaitEnd()
			}
			old := n.restart("--drain", c.drain)
			must(t, syscall.Kill(n.pid(), c.signal))
			awaitCleanExit(t, old)
		})
	}
}

// pause begins a restart whose successor starts only when resume is called.
func (n *node) pause() (resume func() result) {
	n.installScript("touch " + n.file("paused") + "; until [ -e " + n.file("resume") + " ]; do sleep 0.1; done")
	done := n.background("restart")
	testutil.Eventually(n.t, "the pause", func() bool { return os.Remove(n.file("paused")) == nil })
	return func() result {
		n.write("resume", "")
		return testutil.Receive(n.t, "the end of the restart", done)
	}
}

func TestStopDuringThePause(t *testing.T) {
	t.Parallel()
	n := startAlone(t)
	old := n.pid()
	resume := n.pause()
	must(t, syscall.Kill(old, syscall.SIGTERM))
	resume()
	awaitCleanExit(t, old)
	if n.pid() != old {
		awaitCleanExit(t, n.pid())
	}
}
