package agenttest_test

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/announcing"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/testutil"
)

// Every node knows all instances of all agents, and every gateway sends them requests. Instances of dead agents are
// used for one more minute. When the clients disconnect, their instances disappear from all nodes.
//
// The agents are voters and edges with a gateway, and edges without one. Most have no gateway, because a hundred
// gateways in one process would compile the same table a hundred times.
func TestInstancesOfManyAgents(t *testing.T) {
	testutil.Slow(t)
	m := &manyAgents{gateways: 4, bare: 2, each: 20, die: 1}
	if os.Getenv("GRAPEVINE_LONG") != "" {
		m = &manyAgents{gateways: 6, bare: 94, each: 100, die: 5}
	}
	m.report(t, "%d instances of %d agents, %d of them with a gateway", m.all()*m.each, m.all(), m.gateways)
	simulate(t, 3, m.gateways-3, func(t *testing.T, s *agenttest.Simulation) {
		m.s = s
		m.growBare(t)
		m.report(t, "the cluster has started")
		m.announce(t)
		m.awaitKnown(t, m.all())
		m.awaitServed(t, m.all(), 0)
		m.awaitReceipts(t)
		m.kill(t)
		m.withdraw(t)
	})
}

// manyAgents is a cluster of agents with the same number of instances each. The i-th instance of every agent serves
// the same route.
type manyAgents struct {
	gateways, bare int // number of agents with and without a gateway
	each           int // instances per agent
	die            int // number of agents to kill
	s              *agenttest.Simulation
	leases         [][]*announcing.Lease // by agent
	crash          []func()              // by agent; ends its leases as a crash does
}

func (m *manyAgents) all() int { return m.gateways + m.bare }

// report logs a result and the processor time that this process has used.
func (m *manyAgents) report(t *testing.T, format string, args ...any) {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	cpu := time.Duration(used.Utime.Nano() + used.Stime.Nano())
	t.Logf("%s (%.1f s of processor time so far)", fmt.Sprintf(format, args...), cpu.Seconds())
}

func (m *manyAgents) growBare(t *testing.T) {
	token := m.s.Nodes[0].Token("edge")
	for range m.bare {
		n := m.s.Add().Joins(token)
		n.NoGateway = true
		n.Start()
	}
	m.s.AwaitMembers(m.all())
}

// announce announces all instances at the same time, as after a power cut.
func (m *manyAgents) announce(t *testing.T) {
	m.leases, m.crash = make([][]*announcing.Lease, m.all()), make([]func(), m.all())
	var clients sync.WaitGroup
	for i, n := range m.s.Nodes {
		leases, end := startLeases(t, n)
		m.crash[i] = sync.OnceFunc(end)
		t.Cleanup(m.crash[i])
		m.leases[i] = make([]*announcing.Lease, m.each)
		for j := range m.each {
			clients.Go(func() {
				m.leases[i][j] = leaseOf(t, leases, fmt.Sprint("shop-", j), fmt.Sprintf("i-%d-%d", i, j), fmt.Sprintf("10.9.%d.1:%d", i, 1000+j))
			})
		}
	}
	clients.Wait()
}

// shown returns the numbers of active and of orphaned instances in a node's store.
func shown(n *agenttest.Simulated) (active, orphaned int) {
	for entry := range n.Store.View().Under("gateway/instances/") {
		if entry.Own.Orphaned {
			orphaned++
		} else {
			active++
		}
	}
	return active, orphaned
}

// awaitKnown waits until all nodes know the instances of this number of agents, and no others.
func (m *manyAgents) awaitKnown(t *testing.T, agents int) {
	t.Helper()
	// Each live agent has one more key, which describes its node. The total is compared, because that is fast.
	took := m.s.AwaitAll("all instances", 30*time.Second, func(n *agenttest.Simulated) bool {
		return n.Store.View().LenOwned() == agents*(m.each+1)
	})
	for _, n := range m.s.Nodes {
		if active, orphaned := shown(n); n.Up() && (active != agents*m.each || orphaned > 0) {
			t.Fatalf("%s shows %d instances, %d of them orphaned; want %d", n.Name, active+orphaned, orphaned, agents*m.each)
		}
	}
	m.report(t, "all nodes know the instances of %d agents after %v", agents, took)
}

// awaitServed waits until every gateway sends requests to the instances of the live agents and of the orphaned ones.
func (m *manyAgents) awaitServed(t *testing.T, living, dead int) {
	t.Helper()
	began := time.Now()
	for _, n := range m.s.Nodes[:m.gateways] {
		n.Await("all destinations", 30*time.Second, func() bool {
			serving, orphaned := 0, 0
			for _, i := range n.Gateway.Instances() {
				switch {
				case i.Serves && i.Orphaned:
					orphaned++
				case i.Serves:
					serving++
				}
			}
			return serving == living*m.each && orphaned == dead*m.each
		})
		m.checkRoutes(t, n, living+dead)
	}
	m.report(t, "all gateways use the instances of %d live agents and %d dead ones after %v", living, dead, time.Since(began))
}

// checkRoutes checks that the table has one route for each instance of an agent, with one destination per agent.
func (m *manyAgents) checkRoutes(t *testing.T, n *agenttest.Simulated, agents int) {
	t.Helper()
	table := n.Gateway.Table()
	if table.Len() != m.each {
		t.Fatalf("%s has %d routes; want %d", n.Name, table.Len(), m.each)
	}
	for j := range m.each {
		id := fmt.Sprint("shop-", j)
		explained, err := table.Explain(gateway.Question{URL: "/" + id + "/x"})
		if err != nil || explained.Route != id {
			t.Fatalf("%s: route %s: %+v, %v", n.Name, id, explained, err)
		}
		if c, found := table.Cluster(id); !found || len(c.Destinations) != agents {
			t.Fatalf("%s: cluster %s has %d destinations; want %d", n.Name, id, len(c.Destinations), agents)
		}
	}
}

// awaitReceipts waits until each client was notified that all gateways serve its instance.
func (m *manyAgents) awaitReceipts(t *testing.T) {
	began := time.Now()
	for _, lease := range slices.Concat(m.leases...) {
		for {
			event, err := lease.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if a, is := event.(announcing.Applied); is && a.Nodes == m.gateways && a.Of == m.gateways {
				break
			}
			if time.Since(began) > 30*time.Second {
				t.Fatalf("%s: want a receipt from %d gateways, last event %+v", lease.Key(), m.gateways, event)
			}
		}
	}
	m.report(t, "all clients have a receipt from %d gateways after %v", m.gateways, time.Since(began))
}

// kill crashes some agents. The other nodes use their instances as orphans for a minute, and then drop them.
func (m *manyAgents) kill(t *testing.T) {
	living := m.all() - m.die
	for i := living; i < m.all(); i++ {
		m.crash[i]()
		m.s.Nodes[i].Crash()
	}
	began := time.Now()
	m.s.AwaitAll("the orphans", 30*time.Second, func(n *agenttest.Simulated) bool { return n.Cluster.Owners().Orphaned == m.die })
	m.report(t, "%d agents were killed; all nodes report their instances as orphans after %v", m.die, time.Since(began))
	m.awaitServed(t, living, m.die)
	m.s.AwaitAll("the end of the orphans", 70*time.Second, func(n *agenttest.Simulated) bool { return n.Cluster.Owners().Hidden == m.die })
	if took := time.Since(began); took < time.Minute {
		t.Errorf("the orphans were used for only %v, want at least a minute", took)
	}
	m.report(t, "all nodes have dropped them after %v", time.Since(began))
	m.awaitKnown(t, living)
	m.awaitServed(t, living, 0)
}

// withdraw closes the remaining leases.
func (m *manyAgents) withdraw(t *testing.T) {
	living := m.all() - m.die
	for _, lease := range slices.Concat(m.leases[:living]...) {
		lease.Close()
	}
	gone := func(n *agenttest.Simulated) bool { return n.Store.View().LenOwned() == living }
	took := m.s.AwaitAll("no instance", 30*time.Second, gone)
	m.report(t, "all instances were withdrawn, and have disappeared from all nodes after %v", took)
	for _, n := range m.s.Nodes[:m.gateways] {
		n.Await("no destination", time.Second, func() bool { return len(n.Gateway.Instances()) == 0 })
		if got := n.Gateway.Table().Len(); got != m.each {
			t.Errorf("%s has %d routes without destinations; want %d", n.Name, got, m.each)
		}
	}
	m.s.Nodes[0].Await("no route", plan.DefaultLinger+time.Second, func() bool {
		return !slices.ContainsFunc(m.s.Nodes[:m.gateways], func(n *agenttest.Simulated) bool { return n.Gateway.Table().Len() > 0 })
	})
	for _, n := range m.s.Nodes[:living] {
		if !gone(n) || n.Store.OwnerDigest() != m.s.Nodes[0].Store.OwnerDigest() {
			t.Errorf("%s has %d ephemeral keys; want %d, the same as on the other nodes", n.Name, n.Store.View().LenOwned(), living)
		}
	}
	m.report(t, "the routes are gone, and no instance has come back")
}
