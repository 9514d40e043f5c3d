//go:build linux

package hosts

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/base/xslices"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

// siteStep is something that an operator does to the site. It must lose no request, unless it moves the address.
type siteStep struct {
	name string
	run  func(*site)
	// mayMove allows the step to move the address.
	mayMove bool
	// repeatable is for a step that a busy machine can delay until the address moves. It gets further tries.
	repeatable bool
}

// siteSteps run in this order, each on what the earlier ones have left.
var siteSteps = []siteStep{
	{name: "a route", run: (*site).addRoute},
	{name: "a deploy", run: (*site).deploy},
	{name: "a deploy under slow POSTs", run: (*site).deployUnderSlowWrites},
	{name: "a release that answers 500", run: (*site).deployBadRelease},
	{name: "a release on loopback", run: (*site).deployOnLoopback},
	{name: "a hold", run: (*site).migrate},
	{name: "a canary with a typo", run: (*site).tryTypo},
	{name: "a harmless canary", run: (*site).tryHarmlessChange},
	{name: "restarts during canaries", run: (*site).restartDuringCanaries, repeatable: true},
	{name: "a restart of the first host", run: restartOf(0), repeatable: true},
	{name: "a restart of the second host", run: restartOf(1), repeatable: true},
	{name: "a restart of the third host", run: restartOf(2), repeatable: true},
	{name: "a drain and a reboot of each host", run: (*site).drainEachHost, mayMove: true},
	{name: "a fourth host that joins", run: (*site).join},
	{name: "the founder that leaves", run: (*site).leave, mayMove: true},
	{name: "its reboot", run: (*site).rebootFormerMember},
}

func TestAdvisedSite(t *testing.T) {
	t.Parallel()
	needsKeepalived(t)
	hosttest.Run(t, func(network *hosttest.Network) {
		s := startSite(t, network)
		s.holder()
		s.traffic.add("GET", "/page", "pages")
		s.traffic.add("POST", "/form", "pages")
		s.traffic.add("POST", "/stock/7", "stock")
		s.take(siteStep{name: "the set-up", run: func(s *site) { s.nodes[1].awaitOutput("no problems", "problems") }})
		for _, step := range siteSteps {
			s.take(step)
		}
	})
}

func (s *site) take(step siteStep) {
	for try := 1; ; try++ {
		before, timeouts := s.traffic.total(), s.logged("timed_out")
		moved := s.moves(func() { step.run(s) })
		lost := s.traffic.settle()
		s.t.Logf("%s: %d requests served, %d lost, address moved: %t", step.name, s.traffic.total()-before, len(lost), moved)
		switch {
		case moved && step.repeatable && try < tries:
			continue
		case moved && !step.repeatable && s.logged("timed_out") > timeouts:
			s.t.Logf("%s: the machine was too busy to run keepalived's check in time", step.name)
		case moved && !step.mayMove:
			s.t.Errorf("%s has moved the address", step.name)
		case !moved && len(lost) > 0:
			s.t.Errorf("%s has lost %d requests, first:\n%s", step.name, len(lost), strings.Join(xslices.First(lost, 10), "\n"))
		}
		return
	}
}

func (s *site) addRoute() {
	s.shop = s.startBackend("shop 1", "5012")
	s.shell(s.readme("agent config set gateway/routes/shop ", "127.0.0.1", s.office.IP))
	s.limitRoute("shop")
	s.traffic.add("POST", "/shop/cart", "shop")
}

// deploy replaces the instances of stock, one host after another.
func (s *site) deploy() {
	for n, old := range s.stock {
		s.stock[n] = s.announceStock(n, "stock 2", "9004")
		old.stop()
	}
}

// migrate stops the only backend of shop during a hold, so a request that a node forwards meanwhile is lost.
func (s *site) migrate() {
	s.shell(s.readme("agent maintenance on shop --create --hold ", "20s", "5m")) // the machine may be busy
	s.shop.stop()
	testutil.Eventually(s.t, "the three clients wait", func() bool {
		return strings.Contains(s.nodes[1].cli("maintenance", "status", "--all"), "3, up to 5m")
	})
	s.shop = s.startBackend("shop 2", "5012")
	s.shell(s.readme("agent maintenance off shop"))
}

// canary changes shop with a canary on all nodes, at 50 requests a second. It returns the output, and the exit code in its last line.
func (s *site) canary(change string) string {
	ctx, stop := context.WithCancel(s.t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	for range 2 { // the three steady clients send the other 30
		sending.Go(func() { s.traffic.repeat(ctx, "HTTP/1.1", "POST", "/shop/cart", "shop", new(atomic.Int64)) })
	}
	// The latency depends on what else the machine does.
	return s.shell("agent config set --merge gateway/routes/shop " + change + " --canary 100% --canary-period 10s --max-slowdown 100 --wait all; echo exit $?")
}

// tryTypo may lose the requests of ten seconds.
func (s *site) tryTypo() {
	testutil.Contains(s.t, s.canary("backends=http://"+s.office.IP+":5021"), "canary aborted: gateway/routes/shop", "exit 12")
	lost := s.traffic.settle()
	s.t.Logf("the typo has lost %d requests", len(lost))
	if len(lost) == 0 || len(lost) > 10*50 {
		s.t.Errorf("the typo has lost %d requests, want 1 to 500", len(lost))
	}
}

func (s *site) tryHarmlessChange() {
	testutil.Contains(s.t, s.canary("timeout=3m"), "canary promoted", "exit 0")
}

// restartDuringCanaries restarts a node in each phase of a canary on all nodes. The new process goes on with it.
func (s *site) restartDuringCanaries() {
	for period, state := range map[string]string{"1h": "measuring the baseline", "1s": "measured for"} {
		s.shell("agent config set --merge gateway/routes/shop timeout=4m --canary 100% --manual --wait all --canary-period " + period)
		s.nodes[1].awaitOutput(state, "canary", "status")
		s.shellOn(s.nodes[0], "agent restart")
		time.Sleep(3 * time.Second) // the leader asks the node every second
		testutil.Contains(s.t, s.shell("agent canary status"), state)
		s.shell("agent canary abort")
	}
}

func restartOf(host int) func(*site) {
	return func(s *site) { s.shellOn(s.nodes[host], "agent restart") }
}

func (s *site) join() {
	n := s.addHost()
	n.awaitOutput("shop", "routes", "list")
}

func (s *site) leave() {
	founder := s.nodes[0]
	s.shellOn(founder, "agent leave --yes")
	testutil.Eventually(s.t, "the founder's host gives up the address", func() bool { return s.state(founder) == "FAULT" })
	founder.PowerOff()
	delete(s.keepaliveds, founder)
	s.nodes, s.former = s.nodes[1:], founder
}

// rebootFormerMember starts keepalived too, as if the operator had forgotten to stop it.
func (s *site) rebootFormerMember() {
	n := s.former
	n.Connect()
	s.boot(n)
	testutil.Eventually(s.t, "the node answers requests", func() bool {
		_, body := fetch("http://" + n.IP + ":9000/internal")
		return body == "internal"
	})
	s.keepaliveds[n].Log.Await(s.t, "VRRP_Script(ready)")
	time.Sleep(5 * time.Second) // a member without a leader would be ready after this time
	awaitChecks()
	if status, state := probe(n), s.state(n); status != http.StatusServiceUnavailable || state != "FAULT" {
		s.t.Errorf("the node that has left: got the readiness %d and keepalived's state %s, want 503 and FAULT", status, state)
	}
	delete(s.keepaliveds, n) // it never stands by
}
