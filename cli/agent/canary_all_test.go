package main

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/cli/released"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/testutil"
)

// want runs a command, and checks its exit code and parts of its output.
func (n *clusterNode) want(line string, exit int, parts ...string) {
	n.t.Helper()
	got, out, said := n.cli(strings.Fields(line)...)
	if got != exit {
		n.t.Fatalf("%s: exit %d, want %d:\n%s%s", line, got, exit, out, said)
	}
	testutil.Contains(n.t, strings.Join(strings.Fields(out+said), " "), parts...)
}

func (n *clusterNode) awaitOutput(line, part string) {
	n.t.Helper()
	testutil.Eventually(n.t, line+" shows "+part, func() bool {
		_, out, said := n.cli(strings.Fields(line)...)
		return strings.Contains(strings.Join(strings.Fields(out+said), " "), part)
	})
}

// keepBusy requests /shop until the test ends.
func (n *clusterNode) keepBusy() {
	var sending sync.WaitGroup
	n.t.Cleanup(sending.Wait)
	sending.Go(func() {
		for sleep.For(n.t.Context(), 10*time.Millisecond) {
			if response, err := http.Get("http://" + n.proxy + "/shop"); err == nil {
				response.Body.Close()
			}
		}
	})
}

func TestCanaryOnAllNodesShowsItsPhase(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startNode(t, "only", t.TempDir())
	n.want("config set "+shopKey+" path=/shop,respond.body=old", 0)
	for _, phase := range []struct{ period, state, note string }{
		{"1h", "measuring the baseline with the old values", "counts its requests as the baseline; the new ones apply at"},
		{"1s", "measured for", "serves the new values of " + shopKey + "; the baseline is the 1s before"},
	} {
		n.want("config set "+shopKey+" --merge respond.body=new --canary 100% --manual --wait all --canary-period "+phase.period, 0, "before the change applies at")
		n.awaitOutput("canary status", phase.state)
		n.want("routes explain /shop", 0, phase.note)
		n.want("canary abort --wait all", 0)
	}
}

func TestCanariesBesideLevel9(t *testing.T) {
	t.Parallel()
	release := released.Release{Commit: "b2459f8d", Level: 9}
	gossip := []string{"--gossip", "127.0.0.1:0"}
	program := release.Agent(t)
	leader := startNode(t, "new", t.TempDir(), gossip...)
	old := startNodeOf(t, program, "old", t.TempDir(), append(gossip, "--join", leader.token("edge"))...)
	const change = "config set " + shopKey + " --merge respond.body=new --canary "
	leader.want("config set "+shopKey+" path=/shop,respond.body=old --wait all", 0)
	leader.awaitOutput(change+"50% --dry-run", "canary on old")
	leader.awaitOutput(change+"100% --dry-run", "needs feature level 10")
	leader.want(change+"100%", 1, "needs feature level 10", "node old (")

	old.keepBusy()
	const oneSided = "no requests reach new, although other nodes have clients, so the canary can't be compared with the baseline; use --canary 100% or --confirm-within"
	leader.awaitOutput(change+"50%", "error: "+oneSided) // on a busy machine, a try may be aborted and not refused
	for _, allowed := range []string{
		change + "old",
		change + "50% --manual",
		"config set gateway/routes/blog path=/blog,respond.body=new --canary 50%",
		"config delete " + shopKey + " --canary 50%",
	} {
		leader.want(allowed+" --dry-run", 0)
	}

	leader.keepBusy()
	leader.want(change+"50% --canary-period 1s --max-slowdown 100", 0, "canary promoted")
}
