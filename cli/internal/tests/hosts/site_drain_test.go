//go:build linux

package hosts

import (
	"net/http"
	"strings"

	"grapevine/internal/base/xslices"
	"grapevine/internal/testing/testutil"
)

// drainEachHost takes the holder of the address first, so that at least one drain moves it. No request may be lost even then.
func (s *site) drainEachHost() {
	holder := s.holder()
	for _, n := range append([]*node{holder}, xslices.Except(s.nodes, holder)...) {
		s.drainAndReboot(n)
		if lost := s.traffic.settle(); len(lost) > 0 {
			s.t.Errorf("the drain of %s has lost %d requests, first:\n%s", n.name(), len(lost), strings.Join(xslices.First(lost, 10), "\n"))
		}
	}
}

func (s *site) drainAndReboot(n *node) {
	testutil.Contains(s.t, s.shellOn(n, s.readme("agent drain ", " && reboot", "")), "can be switched off")
	n.PowerOff()
	other := xslices.Except(s.nodes, n)[0]
	other.awaitOutput("dead", "members")
	if problems := s.shellOn(other, "agent problems || true"); !strings.Contains(problems, "Node drained") || strings.Contains(problems, "Node down") {
		s.t.Errorf("the problems while %s is off: got %s, want it to be drained and not down", n.name(), problems)
	}

	n.Connect()
	s.boot(n)
	testutil.Eventually(s.t, n.name()+" is up, and still drained", func() bool { return probe(n) == http.StatusServiceUnavailable })
	if s.stock[n] != nil {
		s.stock[n] = s.announceStock(n, "stock 2", "9004")
	}
	s.shellOn(n, s.readme("agent undrain"))
	n.agent.Await(s.t, n.name()+" is ready", func() bool { return probe(n) == http.StatusOK })
	s.holder()
	testutil.Eventually(s.t, "no node is drained", func() bool { return !strings.Contains(other.cli("members"), "drained") })
	other.awaitOutput("3 voters:", "status")
}
