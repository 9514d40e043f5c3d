//go:build linux

package restart

import (
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

// restricted are exchanges of an old process, one for each command.
type restricted struct{ graced, idle, drained, blocked *long }

func openRestricted(b *backend, operator, n *node) restricted {
	operator.set("config/timeouts", "timeout=10m")
	for _, route := range []string{"graced", "idle", "blocked"} {
		// With one address for all, each route would bypass the maintenances of the others.
		operator.set("routes/"+route, "path=/"+route+"/{**rest},backends="+serve(b.t, b.ip, b))
	}
	operator.announce("drained", b.url)
	n.awaitRoute("drained")
	c := n.plain()
	return restricted{b.open(c, "graced", "slow"), b.open(c, "idle", "events"), b.open(c, "drained", "websocket"), b.open(c, "blocked", "events")}
}

// wantBusy checks that the commands that wait for exchanges give up. The grace period doesn't end those of an allowed client.
func wantBusy(operator *node, client string) {
	operator.t.Helper()
	for _, done := range []<-chan result{
		operator.background("maintenance", "on", "idle", "--allow", client, "--grace", "0s", "--wait-idle", "--timeout", "2s"),
		operator.background("instances", "drain", "drained/one", "--timeout", "2s"),
	} {
		if r := <-done; r.code == 0 || r.code == 2 {
			operator.t.Errorf("a command has not waited for the old process: %s", r.said)
		}
	}
}

// end ends each exchange in its way.
func (r restricted) end(operator *node, client string) {
	operator.cli("maintenance", "on", "graced", "--grace", "1s", "--body", "back soon", "--wait-idle")
	testutil.Contains(operator.t, r.graced.awaitEnd(), "back soon")
	r.idle.finish()
	operator.cli("maintenance", "on", "idle", "--allow", client, "--wait-idle")
	r.drained.finish()
	operator.cli("instances", "drain", "drained/one")
	if len(r.blocked.body) > 0 {
		operator.t.Error("an unrelated stream has ended")
	}
	operator.cli("block", "add", client, "--yes")
	r.blocked.awaitEnd()
}

func TestRestrictionsCoverTheOldProcess(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t)
	exchanges := openRestricted(b, n, n)
	old := n.restart()
	n.awaitOutput("1 request and 3 streams on 4 connections (blocked, drained, graced, idle), until", "status")
	for _, said := range []string{n.cli("clusters", "show", "idle", "-o", "json"), n.cli("clusters", "list", "-o", "json")} {
		if strings.Contains(said, `"inFlight": 0`) || !strings.Contains(said, `"inFlight": 1`) {
			t.Errorf("an exchange of the old process is missing: %s", said)
		}
	}
	wantBusy(n, "127.0.0.1")
	n.awaitOutput("1 requests or streams to the instance are open", "instances", "drain", "drained/one", "--timeout", "2s")
	exchanges.end(n, "127.0.0.1")
	awaitCleanExit(t, old)
	n.await("no old process", func(said string) bool { return !strings.Contains(said, "waits for") }, "status")
}

// The pause lasts until the other nodes take the node for dead.
func TestRestrictionsFromAnotherNode(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		b := newBackend(t, hosttest.OwnIP)
		nodes := startCluster(t, network)
		n, operator := nodes[0], nodes[1]
		exchanges := openRestricted(b, operator, n)
		old := n.pid()
		resume := n.pause()
		must(t, syscall.Kill(old, syscall.SIGSTOP)) // it would start the old program again
		wantBusy(operator, hosttest.OwnIP)
		for _, other := range nodes[1:] {
			other.awaitOutput(" dead ", "members")
		}
		wantBusy(operator, hosttest.OwnIP)
		must(t, syscall.Kill(old, syscall.SIGCONT))
		resume()
		wantBusy(operator, hosttest.OwnIP)
		exchanges.end(operator, hosttest.OwnIP)
		awaitCleanExit(t, old)

		// After the restart, nobody waits for the node if it dies.
		must(t, syscall.Kill(n.pid(), syscall.SIGKILL))
		operator.awaitOutput(" dead ", "members")
		operator.cli("maintenance", "off", "idle")
	})
}

func TestSilentOldProcessIsBusyUntilItIsKilled(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t, "--stop-timeout", "1s")
	exchanges := openRestricted(b, n, n)
	exchanges.idle.finish()
	exchanges.drained.finish()
	old := n.restart()
	must(t, syscall.Kill(old, syscall.SIGSTOP))
	n.awaitOutput("it doesn't answer", "status")
	wantBusy(n, "127.0.0.1")
	n.restart()
	awaitExit(t, old)
	n.cli("maintenance", "on", "idle", "--wait-idle")
}

func TestHeldRequestPreventsRestart(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t)
	b.route(n, "shop")
	n.cli("maintenance", "on", "shop", "--hold", "2m", "--local")
	held := make(chan string, 1)
	c := n.plain()
	go func() { held <- c.fetch("POST", "/shop/?1") }()
	n.awaitOutput(`"waiting": 1`, "maintenance", "status", "-o", "json")
	n.try("restart").want(t, 1, "held or queued (1 now)", "Nothing was changed")
	n.cli("maintenance", "off", "shop", "--local")
	testutil.Contains(t, <-held, "200 1")
	n.restart()
}

// The request arrives during the notice. If a slow machine delays it beyond that, the new process holds it.
func TestHoldThatBeginsDuringRestartLosesNothing(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t, "--grace", "5s", "--stop-timeout", "1s")
	n.set("routes/shop", "path=/shop/{**rest},backends="+testutil.RefusingURL())
	n.cli("maintenance", "on", "shop", "--hold", "2m")
	restarted := n.background("restart")
	testutil.Eventually(t, "the notice", func() bool { return strings.Contains(n.log(), "agent is restarting") })
	held := make(chan string, 1)
	c := n.plain()
	go func() { held <- c.fetch("POST", "/shop/?1") }()
	t.Log(testutil.Receive(t, "the end of the restart", restarted).said)
	b.route(n, "shop")
	n.cli("maintenance", "off", "shop")
	testutil.Contains(t, testutil.Receive(t, "the response", held), "200 1")
	for _, address := range []string{n.http, n.named} {
		response, err := c.Get("http://" + address + "/file")
		must(t, err)
		response.Body.Close()
		if response.Close {
			t.Errorf("%s still closes its connections", address)
		}
	}
	n.restart()
}

// The new process gets no result of its own, because its checks hang. The other destination has no result either.
func TestUnhealthyDestinationStaysUnused(t *testing.T) {
	t.Parallel()
	var hangs atomic.Bool
	repaired := make(chan struct{})
	destination := func(status int) string {
		return serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/health" || !hangs.Load() {
				w.WriteHeader(status)
				return
			}
			select {
			case <-repaired:
			case <-r.Context().Done():
			}
		}))
	}
	n := startAlone(t)
	n.set("clusters/shop", "destinations.a="+destination(200)+",destinations.b="+destination(404)+
		",health.active.path=/health,health.active.interval=1m,health.active.timeout=1m")
	n.set("routes/shop", "path=/shop,cluster=shop")
	n.awaitOutput("unhealthy", "clusters", "show", "shop")
	hangs.Store(true)
	n.restart()
	c := n.plain()
	for range 30 {
		testutil.Contains(t, c.fetch("POST", "/shop"), "200 ")
	}
	close(repaired)
	testutil.Eventually(t, "the destination is used again", func() bool { return c.fetch("POST", "/shop") == "404 " })
}

func TestEjectedDestinationStaysUnused(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	destination := func(status int) string {
		return serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	}
	n := startAlone(t)
	n.set("clusters/shop", "destinations.a="+destination(200)+",destinations.b="+destination(503)+",health.passive.ejectFor=10m")
	n.set("routes/shop", "path=/shop,cluster=shop")
	before := n.plain()
	testutil.Eventually(t, "the ejection", func() bool {
		before.fetch("POST", "/shop")
		return strings.Contains(n.log(), "destination is ejected")
	})
	n.restart()
	after := n.plain()
	for range 30 {
		testutil.Contains(t, after.fetch("POST", "/shop"), "200 ")
	}
}

func TestAbsentServicesAreRemembered(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t)
	n.set("config/announce", "linger=10m")
	n.set("routes/rest", "path=/{**rest},respond.body=rest")
	c := n.plain()
	for route, signal := range map[string]syscall.Signal{"stopped": syscall.SIGTERM, "crashed": syscall.SIGKILL} {
		pid := n.announce(route, b.url)
		n.awaitRoute(route)
		must(t, syscall.Kill(pid, signal))
		awaitExit(t, pid)
	}
	n.awaitOutput("crashed is down", "problems")
	for range 2 {
		n.restart()
		b.route(n, "later")
		testutil.Contains(t, c.fetch("POST", "/stopped/"), "503 ")
		testutil.Contains(t, c.fetch("POST", "/crashed/"), "503 ")
		testutil.Contains(t, n.cli("problems", "-o", "json"), "crashed is down")
	}
	n.announce("crashed", b.url)
	n.awaitRoute("crashed")
}

func TestAllowReadsSparesTheReadsOfTheOldProcess(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	b := newBackend(t, "127.0.0.1")
	n := startAlone(t)
	b.route(n, "shop")
	events, socket := b.open(n.plain(), "shop", "events"), b.open(n.plain(), "shop", "websocket")
	n.restart()
	n.cli("maintenance", "on", "shop", "--allow-reads", "--grace", "0s", "--wait-idle")
	socket.awaitEnd()
	if len(events.body) > 0 {
		t.Error("the event stream has ended")
	}
	events.finish()
}
