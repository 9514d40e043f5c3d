package backends_test

import (
	"net/netip"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv/ephemeral"
)

// drainOnHost drains the instance r/a with further fields, and waits for the gateway's confirmation.
func drainOnHost(a *gatewaytest.Announcer, address string, pairs ...string) {
	a.T.Helper()
	a.Do(a.Own.PutDraining(gatewaytest.InstanceKey("r/a"), []byte(gatewaytest.Values("/r", address, pairs...))))
	gatewaytest.MustSucceed(a.T, drained(a, a.T.Context(), "r/a"))
}

func TestLastResortServesOnlyWithoutOthers(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	address := gatewaytest.Backend(t, "a")
	a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"))
	drainOnHost(a, address, "lastResort", "true")
	wantServed(a, "/r", 4, "b")
	drain(a, "r/b")
	gatewaytest.MustSucceed(t, drained(a, t.Context(), "r/b"))
	wantServed(a, "/r", 4, "a")
	withdraw(a, "r/b")
	wantServed(a, "/r", 4, "a")

	drainOnHost(a, address, "lastResort", "true", "status", `"unhealthy"`)
	a.WantStatus("/r", 503)
	drainOnHost(a, address, "status", `"draining"`)
	a.WantStatus("/r", 503)
	drainOnHost(a, address, "lastResort", "true")
	wantServed(a, "/r", 1, "a")
}

func TestLastResortBeatsALeavingDefinition(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("r/b", "/r/{**rest}", gatewaytest.Backend(t, "b"), "version", `"2.0.0"`)
	drainOnHost(a, gatewaytest.Backend(t, "a"), "lastResort", "true")
	drain(a, "r/b")
	gatewaytest.MustSucceed(t, drained(a, t.Context(), "r/b"))
	wantServed(a, "/r", 2, "a")
}

func TestHostThatIsOffIsNoLastResort(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	value := gatewaytest.Values("/r", gatewaytest.Backend(t, "a"), "lastResort", "true")
	other(a, "node2", 1, ephemeral.Op{Key: gatewaytest.InstanceKey("r/a"), Value: []byte(value), Draining: true})
	wantServed(a, "/r", 1, "a")
	a.Store.SetOwner("node2", ephemeral.Orphaned)
	settle(a)
	a.WantStatus("/r", 503)
}

func TestBackendsAt(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	named := strings.Replace(gatewaytest.Backend(t, "named"), "127.0.0.1", "localhost", 1)
	a.Put("gateway/routes/named", gatewaytest.Route("/named", named))
	a.Put("gateway/routes/dead", gatewaytest.Route("/dead", testutil.RefusingURL()))
	a.Announce("r/a", "/r", gatewaytest.Backend(t, "a"))
	backendsAt := func(ip string) []gateway.HostBackend {
		return a.Gateway.BackendsAt(t.Context(), gatewaytest.OwnNode, []netip.Addr{netip.MustParseAddr(ip)})
	}
	if got := backendsAt("127.0.0.1"); len(got) != 1 || string(got[0].Address) != named {
		t.Errorf("got %q, want only %s", got, named)
	}
	if got := backendsAt("127.0.0.2"); len(got) > 0 {
		t.Errorf("at another address: got %q", got)
	}
	a.Put("gateway/maintenance", `{"enabled":true}`)
	if got := backendsAt("127.0.0.1"); len(got) > 0 {
		t.Errorf("under maintenance: got %q", got)
	}
}

// oneSubscription is a server with one subscription.
type oneSubscription exchange.Subscription

func (s *oneSubscription) Abort(match func(by any, client netip.Addr) bool) int {
	if match((*exchange.Subscription)(s), netip.Addr{}) {
		return 1
	}
	return 0
}

func TestDrainSparesTheSubscriptionsOfALastResortThatServes(t *testing.T) {
	t.Parallel()
	for _, hasOtherPath := range []bool{false, true} {
		a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
		if hasOtherPath { // these stay elected
			a.Announce("r/x", "/other", gatewaytest.Backend(t, "x"))
			a.Announce("r/y", "/other", gatewaytest.Backend(t, "y"))
		}
		address := gatewaytest.Backend(t, "a")
		drainOnHost(a, address, "lastResort", "true")
		server := a.Gateway.ToDraining(&oneSubscription{Cluster: "r", Destination: address}, a.Gateway.Instances()[0].Owner)
		all := func(any, netip.Addr) bool { return true }
		if server.Abort(all) != 0 {
			t.Errorf("with another path: %t: the subscription was ended, although it can only return to the same instance", hasOtherPath)
		}
		a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"))
		if server.Abort(all) != 1 {
			t.Errorf("with another path: %t: the subscription was spared, although another instance can take it", hasOtherPath)
		}
	}
}
