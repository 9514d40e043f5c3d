//go:build linux

package hosts

import (
	"net/http"
	"strings"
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
	{name: "a hold", run: (*site).migrate},
	{name: "a restart of the first host", run: restartOf(0), repeatable: true},
	{name: "a restart of the second host", run: restartOf(1), repeatable: true},
	{name: "a restart of the third host", run: restartOf(2), repeatable: true},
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
		before := s.traffic.total()
		moved := s.moves(func() { step.run(s) })
		lost := s.traffic.settle()
		s.t.Logf("%s: %d requests served, %d lost, address moved: %t", step.name, s.traffic.total()-before, len(lost), moved)
		switch {
		case moved && step.repeatable && try < tries:
			continue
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

func restartOf(host int) func(*site) {
	return func(s *site) { s.shellOn(s.nodes[host], "agent restart") }
}

func (s *site) join() {
	n := s.addHost("25")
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
	s.boot(n, "150")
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
