package agenttest_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// fakeSource is what one node sees of a source. All services have the same instances.
type fakeSource struct {
	mu      sync.Mutex // guards the fields below
	list    []discovery.Instance
	unseen  []discovery.Instance // the list that a new connection gets, if it is not nil
	err     error
	watches map[*discovery.Report]bool
}

func (f *fakeSource) Watch(_ *spec.Discover, report discovery.Report) (stop func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watches[&report] = true
	report(f.list, f.err)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.watches, &report)
	}
}

func (f *fakeSource) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.watches)
	if f.unseen != nil {
		f.list = f.unseen
	}
}

func (f *fakeSource) set(list []discovery.Instance, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list, f.err = list, err
	for report := range maps.Keys(f.watches) {
		(*report)(list, err)
	}
}

func (f *fakeSource) watched() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.watches) > 0
}

// pods returns n instances whose ids begin with name.
func pods(name string, n int) (list []discovery.Instance) {
	for i := range n {
		list = append(list, discovery.Instance{ID: fmt.Sprintf("%s-%04d", name, i), Host: "192.0.2.1", Port: uint16(1000 + i), Weight: 1})
	}
	return list
}

// discovering is a cluster whose route and cluster shop discover their instances.
type discovering struct {
	*agenttest.Simulation
	t       *testing.T
	sources []*fakeSource // by node; nil: it is not configured
}

const shopCluster = "gateway/clusters/shop"

// discover runs f with one node for each element of configured. At first, the source lists pods("a", 2).
func discover(t *testing.T, target string, configured []bool, f func(*testing.T, discovering)) {
	inFakeTime(t, func(t *testing.T) {
		d := discovering{Simulation: agenttest.Simulate(t, memnet.New(1), len(configured)), t: t, sources: make([]*fakeSource, len(configured))}
		for i, n := range d.Nodes {
			if configured[i] {
				d.sources[i] = &fakeSource{list: pods("a", 2), watches: map[*discovery.Report]bool{}}
				n.UseSource(d.sources[i])
			}
		}
		d.Nodes[0].MustSet(shopCluster, `{"discover":`+target+`}`)
		d.Nodes[0].MustSet("gateway/routes/shop", `{"path":"/shop","cluster":"shop"}`)
		d.AwaitEqual(time.Minute)
		f(t, d)
	})
}

const inKubernetes = `{"kubernetes":{"service":"shop"}}`

func (d discovering) set(list []discovery.Instance, err error) {
	for _, source := range d.sources {
		if source != nil {
			source.set(list, err)
		}
	}
}

// served returns the first id and the number of the destinations of shop.
func served(n *agenttest.Simulated) string {
	c, _ := n.Gateway.Table().Cluster("shop")
	if len(c.Destinations) == 0 {
		return "none"
	}
	name, _, _ := strings.Cut(c.Destinations[0].Instance, "-")
	return fmt.Sprint(name, len(c.Destinations))
}

// await waits until all nodes serve want. Meanwhile, they may serve only the lists in before.
func (d discovering) await(want string, before ...string) {
	d.t.Helper()
	d.AwaitAll("the list "+want, time.Minute, func(n *agenttest.Simulated) bool {
		d.wantOneOf(append(before, want)...)
		return served(n) == want
	})
}

// hold checks for some time that all nodes serve want.
func (d discovering) hold(want string, period time.Duration) {
	d.t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		d.wantOneOf(want)
	}
}

func (d discovering) wantOneOf(want ...string) {
	d.t.Helper()
	for _, n := range d.Nodes {
		if n.Up() && !slices.Contains(want, served(n)) {
			d.t.Fatalf("%s serves %s, want one of %v", n.Name, served(n), want)
		}
	}
}

// awaitWatcher waits until only one node watches and stores the list.
func (d discovering) awaitWatcher(i int) {
	d.t.Helper()
	d.AwaitAll(fmt.Sprint("only watcher ", i), 2*time.Minute, func(n *agenttest.Simulated) bool {
		for entry := range n.Store.View().Under("gateway/nodes/discovered") {
			if !entry.Own.Orphaned && entry.By != d.Nodes[i].ID {
				return false
			}
		}
		return len(n.Alarms()) == 0 && d.sources[i].watched() && !slices.ContainsFunc(d.sources[i+1:], func(f *fakeSource) bool { return f != nil && f.watched() })
	})
}

func (d discovering) awaitAlarm(parts ...string) {
	d.t.Helper()
	d.AwaitAll(fmt.Sprint("an alarm with ", parts), time.Minute, func(n *agenttest.Simulated) bool {
		alarms := strings.Join(n.Alarms(), "\n")
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(alarms, part) })
	})
}

func (d discovering) wantRefusal(part string) {
	d.t.Helper()
	e, err := d.Nodes[0].Gateway.Table().Explain(gateway.Question{URL: "/shop"})
	if err != nil || e.Status != 503 || !strings.Contains(e.Detail, part) {
		d.t.Errorf("explain: got %d %q and %v, want 503 with %q", e.Status, e.Detail, err, part)
	}
}

func TestOneNodeWatchesASource(t *testing.T) {
	discover(t, inKubernetes, []bool{false, true, true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.awaitWatcher(1)
		d.set(pods("b", 500), nil) // in several parts
		d.await("b500", "a2")
		d.set(pods("c", 400), nil)
		d.await("c400", "b500")
		d.AwaitEqual(time.Second)

		d.sources[1].set(nil, errors.New("forbidden"))
		d.sources[2].set(pods("d", 3), nil)
		d.await("d3", "c400")
		d.awaitWatcher(2)
		d.set(pods("d", 3), nil)
		d.awaitWatcher(1)

		d.Nodes[1].Stop()
		d.set(nil, nil)
		if took := d.AwaitAll("the empty list", time.Minute, func(n *agenttest.Simulated) bool { return served(n) == "none" }); took > 2*time.Second {
			t.Errorf("the takeover after a stop took %v", took)
		}
		d.wantRefusal("kubernetes default/shop lists no instance")
		d.Nodes[1].Start()
		d.awaitWatcher(1)

		d.Nodes[0].MustSet(shopCluster, `{}`)
		d.AwaitAll("no keys and no watches", time.Minute, func(n *agenttest.Simulated) bool {
			return n.Store.View().LenOwned() == len(d.Nodes) && !d.sources[1].watched() && !d.sources[2].watched()
		})
	})
}

func TestDiscoveryNeedsNoQuorum(t *testing.T) {
	discover(t, inKubernetes, []bool{true, true, true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.Nodes[0].Crash()
		d.Nodes[1].Crash()
		d.set(pods("b", 3), nil)
		d.await("b3", "a2")
	})
}

func TestOldListOfReturningWatcherLoses(t *testing.T) {
	discover(t, inKubernetes, []bool{true, true, false}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.Partition(d.Nodes[0]) // its connection to the source is silent, too
		d.sources[1].set(pods("b", 3), nil)
		d.Nodes[2].Await("the takeover", time.Minute, func() bool { return served(d.Nodes[2]) == "b3" })
		d.Network.Heal()
		d.AwaitMembers(3)
		d.await("b3", "a2")
		d.hold("b3", 10*time.Second)
		d.sources[1].set(pods("c", 3), nil)
		d.await("c3", "b3")
		d.sources[0].mu.Lock()
		d.sources[0].unseen = pods("d", 3)
		d.sources[0].mu.Unlock()
		d.Nodes[1].Crash()
		d.await("d3", "c3")
		d.awaitWatcher(0)
	})
}

func TestFailingSourceKeepsTheList(t *testing.T) {
	testutil.Slow(t)
	discover(t, inKubernetes, []bool{true, true, false}, func(t *testing.T, d discovering) {
		d.set(pods("a", 200), nil)
		d.await("a200", "none", "a2")
		d.set(nil, errors.New("401\x1b[2J Unauthorized"))
		d.hold("a200", 70*time.Second)
		d.awaitAlarm("cluster shop", "kubernetes default/shop", "the last list is served, which is 1m1", `401\x1b[2J Unauthorized`)
		for _, n := range d.Nodes {
			n.Crash()
		}
		d.Nodes[2].Start() // alone, and not configured
		d.hold("a200", 80*time.Second)
		d.Nodes[0].Start()
		d.Nodes[1].Start()
		d.hold("a200", 20*time.Second)
		d.awaitAlarm("which is 2m", "Unauthorized")
		d.set(pods("b", 1), nil)
		d.await("b1", "a200")
		d.awaitWatcher(0)
	})
}

// After an hour, the keys of a dead node are gone from all disks.
func TestListOutlivesItsOnlyWatcher(t *testing.T) {
	discover(t, inKubernetes, []bool{true, false, false}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.Nodes[0].Crash()
		d.hold("a2", 90*time.Second)
		d.awaitAlarm("no live gateway is configured for kubernetes", "KUBECONFIG", "the last list is served")
		for _, n := range d.Nodes[1:] {
			n.Store.PurgeOwner(kv.OwnerID(d.Nodes[0].ID))
			n.Stop()
			n.Start()
			d.hold("a2", 20*time.Second)
		}
		d.AwaitLeader(time.Minute)
		d.Add().Joins(d.Nodes[1].Token("edge")).Start()
		d.await("a2", "none")
	})
}

func TestClusterWithoutAFirstList(t *testing.T) {
	discover(t, inKubernetes, []bool{false}, func(t *testing.T, d discovering) {
		d.wantRefusal("no list has arrived from kubernetes default/shop yet")
		d.awaitAlarm("there is no list yet", "no live gateway is configured")
		d.Nodes[0].Stop()
		d.Nodes[0].UseSource(&fakeSource{err: errors.New("connection refused"), watches: map[*discovery.Report]bool{}})
		d.Nodes[0].Start()
		d.hold("none", time.Second)
		d.awaitAlarm("there is no list yet", "connection refused")
		d.wantRefusal("connection refused")
	})
}

func TestUnusableEntriesAreSkipped(t *testing.T) {
	for _, target := range []string{inKubernetes, `{"consul":{"service":"shop"}}`, `{"dns":{"srv":"_http._tcp.shop.test"}}`} {
		discover(t, target, []bool{true, false}, func(t *testing.T, d discovering) {
			d.await("a2", "none")
			d.set(append(pods("b", 3), discovery.Instance{ID: "x", Host: "example.com", Port: 80}), discovery.EntryErrors{"y has no port"})
			d.await("b3", "a2")
			d.awaitAlarm("cluster shop has unusable entries", `instance "x" has an invalid address`, "y has no port")
			d.set(nil, discovery.EntryErrors{"z has no port"})
			d.await("none", "b3")
			d.awaitAlarm("z has no port")
			d.wantRefusal("z has no port")
			d.set(pods("c", 1), nil)
			d.await("c1", "none")
			d.awaitWatcher(0)
		})
	}
}

func TestFailingLookupKeepsTheLastAddress(t *testing.T) {
	discover(t, `{"consul":{"service":"shop"}}`, []bool{true, true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		list := pods("b", 3)
		list[0].Hostname = "b.test"
		d.set(list, nil)
		d.await("b3", "a2")

		list = pods("b", 5)
		list[0].Host, list[0].Hostname = "", "b.test"
		list[1].Host, list[1].Hostname = "", "new.test" // it has never had an address
		d.set(list, discovery.EntryErrors{"two lookups fail"})
		d.await("b4", "b3")
		d.Nodes[0].Stop() // the node that takes over has never looked it up
		d.hold("b4", 20*time.Second)
		testutil.Contains(t, strings.Join(d.Nodes[1].Alarms(), "\n"), "two lookups fail")
	})
}

func TestListThatDoesNotFitIsAnError(t *testing.T) {
	discover(t, inKubernetes, []bool{true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		own := ownKeys(t, d.Nodes[0])
		fillerKey := func(i int) kv.Key { return kv.Key(fmt.Sprint("gateway/shares/filler/", i)) }
		var filled []kv.Key
		for i := 0; own.Put(fillerKey(i), nil) == nil; i++ {
			filled = append(filled, fillerKey(i))
		}
		d.set(pods("b", 500), nil)
		d.awaitAlarm("the list can't be stored")
		d.hold("a2", 12*time.Second)
		if err := own.Withdraw(filled...); err != nil {
			t.Fatal(err)
		}
		d.await("b500", "a2")
		d.awaitWatcher(0)
	})
}

func TestResolverWithoutTheNameKeepsTheList(t *testing.T) {
	discover(t, `{"dns":{"srv":"_http._tcp.shop.test"}}`, []bool{true, true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.sources[1].set(nil, nil)
		d.sources[0].set(nil, errors.New("timeout"))
		d.hold("a2", 10*time.Second)
		testutil.Contains(t, d.Nodes[1].Alarms()[0], "set --discovery-dns")
		d.sources[0].set(nil, nil)
		d.await("none", "a2")
	})
}

func TestTakeoverAfterARestartOfConsulKeepsTheList(t *testing.T) {
	testutil.Extended(t)
	discover(t, `{"consul":{"service":"shop"}}`, []bool{true, true}, func(t *testing.T, d discovering) {
		d.await("a2", "none")
		d.hold("a2", time.Minute) // the age in the alarm doesn't include this
		d.sources[1].set(nil, nil)
		d.sources[0].set(nil, errors.New("connection refused"))
		d.hold("a2", 30*time.Second)
		testutil.Contains(t, d.Nodes[1].Alarms()[0], "in case Consul has restarted", "which is 30s old")
		d.hold("a2", discovery.SettleTime)
		d.sources[1].set(nil, nil)
		d.await("none", "a2")
	})
}
