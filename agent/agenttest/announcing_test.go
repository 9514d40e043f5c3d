package agenttest_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/announcing"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// startLeases starts the leases of a node, as an agent does. The returned function ends them as a crash does.
func startLeases(t *testing.T, n *agenttest.Simulated) (*announcing.Leases, func()) {
	t.Helper()
	o := announcing.Options{Node: kv.OwnerID(n.ID), Own: ownKeys(t, n), Store: n.Store, Gateways: n.Cluster, Logger: slog.New(slog.DiscardHandler)}
	if n.Gateway != nil {
		o.Gateway = n.Gateway
	}
	leases := announcing.New(o)
	done := make(chan struct{})
	go func() { _ = leases.Run(); close(done) }()
	return leases, func() { leases.Close(); <-done }
}

func lease(t *testing.T, l *announcing.Leases, id string) *announcing.Lease {
	t.Helper()
	return leaseOf(t, l, "shop", id, "10.9.0.1:80")
}

func leaseOf(t *testing.T, l *announcing.Leases, route, id, address string) *announcing.Lease {
	t.Helper()
	a, err := announcing.Parse(fmt.Appendf(nil, `{"routeId":%q,"instanceId":%q,"path":"/%s/{**rest}","address":"http://%s"}`, route, id, route, address))
	if err != nil {
		t.Fatal(err)
	}
	taken, _, err := l.Announce(t.Context(), a, "")
	if err != nil {
		t.Fatal(err)
	}
	return taken
}

func TestAwaitOwnedWaitsForAGatewayThatIsBehind(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		asker, owner := s.Nodes[0], s.Nodes[1]
		behind := s.Nodes[2]
		const key = "gateway/nodes/discovered/web/finder"
		has := func(n *agenttest.Simulated) bool {
			_, there := n.Store.View().Get(key)
			return there
		}
		s.Partition(behind)
		if err := ownKeys(t, owner).Put(key, []byte("{}")); err != nil {
			t.Fatal(err)
		}
		asker.Await("the key", time.Second, func() bool { return has(asker) })
		time.AfterFunc(300*time.Millisecond, s.Network.Heal)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		asker.Cluster.AwaitOwned(ctx, kv.OwnerID(owner.ID))
		if !has(behind) || ctx.Err() != nil {
			t.Errorf("after the wait, the third node has the key: %t; the context's error is %v", has(behind), ctx.Err())
		}
	})
}

// A drain waits for a crashed gateway until membership reports it as dead, and names it until then.
func TestDrainWithADeadGateway(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		leases, end := startLeases(t, s.Nodes[0])
		defer end()
		one := lease(t, leases, "one")
		awaitState(t, s, "one", "active", 10*time.Second)
		s.Nodes[2].Crash()
		drain := func(d time.Duration) announcing.Handshake {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			h, err := one.Drain(ctx, announcing.ByClient, "it ends")
			if err != nil {
				t.Fatal(err)
			}
			return h
		}
		if h := drain(500 * time.Millisecond); h.Confirmed != 2 || h.Of != 3 || len(h.Stragglers) != 1 || h.Stragglers[0].Node != "node-3" {
			t.Errorf("before the crash is detected: %+v", h)
		}
		if h := drain(time.Minute); h.Confirmed != 2 || h.Of != 2 {
			t.Errorf("after the crash was detected: %+v", h)
		}
	})
}

// If a client goes away while its agent is down, its instance expires. No node that still has it brings it back.
func TestExpiredInstanceNeverReturns(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[0]
		leases, end := startLeases(t, n)
		lease(t, leases, "one")
		lease(t, leases, "two")
		awaitState(t, s, "two", "active", 10*time.Second)
		<-time.After(3 * time.Second) // the leases are on disk by then
		end()
		n.Crash()
		n.Start()
		leases, end = startLeases(t, n)
		defer end()
		lease(t, leases, "two")
		checkFor(t, s, 10*time.Second, func(other *agenttest.Simulated) error {
			if got := instanceState(other, "two"); got == "" {
				return fmt.Errorf("the instance that was announced again has disappeared")
			}
			return nil
		})
		awaitState(t, s, "one", "", 30*time.Second)
		s.Partition(s.Nodes[2])
		<-time.After(20 * time.Second)
		s.Network.Heal()
		checkFor(t, s, 2*time.Minute, func(other *agenttest.Simulated) error {
			if got := instanceState(other, "one"); got != "" {
				return fmt.Errorf("the expired instance is %s again", got)
			}
			return nil
		})
		awaitState(t, s, "two", "active", 10*time.Second)
	})
}
