package health_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/sleep"
)

// cluster is a group of nodes that use the same destinations, and receive each other's results immediately.
type cluster struct {
	t     *testing.T
	sites []*site
	nodes map[string]*node

	// mu guards the fields below.
	mu             sync.Mutex
	dead           map[string]bool
	results        map[health.Subject]map[string]health.Finding
	isolated       map[string]bool            // nodes that receive no results
	refusesResults bool                       // no node can share results
	everShared     map[string]map[string]bool // all addresses for which each node has ever shared a result
	withdrawn      int                        // number of withdrawn results
	changed        chan struct{}
}

// node is a node of the cluster.
type node struct {
	*health.Group
	cluster  *cluster
	id       string
	monitor  *health.Monitor
	members  []*health.Member
	log      lines
	stop     func()
	received map[health.Subject][]health.PeerResult // at the previous Look
	sharedAt []time.Time                            // of each result; the cluster's mu guards it

	mu          sync.Mutex
	checks      map[int][]time.Time // times of the checks, by site
	unreachable map[int]bool        // sites that it can't reach
}

// sharedChecks returns a policy with a check every second, made by n nodes. Three failures make a destination
// unhealthy, and two successes make it healthy. Failed requests do not eject it.
func sharedChecks(n int) health.Policy {
	p := asking()
	p.Probers = n
	return p
}

func newCluster(t *testing.T, nodes, sites int, policy health.Policy) *cluster {
	c := &cluster{
		t: t, nodes: map[string]*node{}, dead: map[string]bool{}, isolated: map[string]bool{},
		everShared: map[string]map[string]bool{}, results: map[health.Subject]map[string]health.Finding{}, changed: make(chan struct{}),
	}
	for range sites {
		c.sites = append(c.sites, newSite("200"))
	}
	for n := range nodes {
		c.open(fmt.Sprintf("node%d", n), policy)
	}
	return c
}

func (c *cluster) open(id string, policy health.Policy) {
	n := &node{cluster: c, id: id, checks: map[int][]time.Time{}, unreachable: map[int]bool{}}
	n.monitor = health.NewMonitor(slog.New(&n.log), n)
	n.monitor.Starvation = new(sleep.Starvation)
	n.Group = n.monitor.NewGroup("c", func() {})
	for i, s := range c.sites {
		n.members = append(n.members, n.Member(fmt.Sprintf("http://site%d", i), n.dial(i, s)))
	}
	n.Enter(policy, n.members)
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() { n.monitor.Run(ctx) })
	n.stop = sync.OnceFunc(func() {
		cancel()
		following.Wait()
		n.Close()
		n.monitor.Close()
	})
	c.t.Cleanup(n.stop)
	c.change(func() { c.nodes[id] = n })
}

func (n *node) dial(i int, s *site) health.Dial {
	reach := s.dial
	return func(ctx context.Context) (net.Conn, error) {
		n.mu.Lock()
		n.checks[i] = append(n.checks[i], time.Now())
		cut := n.unreachable[i]
		n.mu.Unlock()
		if cut {
			return nil, errors.New("no route")
		}
		return reach(ctx)
	}
}

// change changes what the nodes can see.
func (c *cluster) change(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
	close(c.changed)
	c.changed = make(chan struct{})
}

func (n *node) Look() health.Outlook {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	look := health.Outlook{Self: n.id, Received: map[health.Subject][]health.PeerResult{}, NodesChanged: c.changed}
	for id := range c.nodes {
		if id == n.id || !c.dead[id] && !c.isolated[n.id] {
			look.Nodes = append(look.Nodes, id)
		}
	}
	for subject, by := range c.results {
		for id, f := range by {
			if id != n.id && !c.dead[id] && !c.isolated[n.id] {
				look.Received[subject] = append(look.Received[subject], health.PeerResult{Node: id, Up: f.Up, Count: f.Count})
			}
		}
	}
	before := n.received
	n.received = maps.Clone(look.Received)
	look.Partial = before != nil
	for subject, peerResults := range before {
		if now := look.Received[subject]; now == nil {
			look.Received[subject] = nil
		} else if slices.Equal(now, peerResults) {
			delete(look.Received, subject)
		}
	}
	return look
}

func (n *node) Tell(f health.Finding) error {
	if n.cluster.refusesResults {
		return errors.New("the number of keys of this node is 10001, more than 10000")
	}
	if f.Good+f.Bad == 0 {
		n.cluster.t.Errorf("%s shares a result for %s before its first check", n.id, f.Address)
	}
	n.cluster.change(func() {
		if n.cluster.everShared[n.id] == nil {
			n.cluster.everShared[n.id] = map[string]bool{}
		}
		n.cluster.everShared[n.id][f.Address] = true
		if n.cluster.results[f.Subject] == nil {
			n.cluster.results[f.Subject] = map[string]health.Finding{}
		}
		n.cluster.results[f.Subject][n.id] = f
		n.sharedAt = append(n.sharedAt, time.Now())
	})
	return nil
}

func (n *node) Withdraw(s health.Subject) {
	n.cluster.change(func() {
		delete(n.cluster.results[s], n.id)
		n.cluster.withdrawn++
	})
}

// kill ends a node without withdrawing its results.
func (c *cluster) kill(id string) {
	c.change(func() { c.dead[id] = true })
	results := c.snapshot()
	c.nodes[id].stop()
	c.change(func() { c.results = results }) // a dead node does not withdraw its results
}

func (c *cluster) snapshot() map[health.Subject]map[string]health.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	results := map[health.Subject]map[string]health.Finding{}
	for subject, by := range c.results {
		results[subject] = maps.Clone(by)
	}
	return results
}

// sharingNodes returns the nodes that share a result for a site.
func (c *cluster) sharingNodes(site int) (ids []string) {
	for _, by := range c.snapshot() {
		for id, f := range by {
			if f.Address == fmt.Sprintf("http://site%d", site) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// since returns the number of checks of a site since a time, by node.
func (c *cluster) since(site int, from time.Time) map[string]int {
	checks := map[string]int{}
	for id, n := range c.nodes {
		n.mu.Lock()
		for _, at := range n.checks[site] {
			if at.After(from) {
				checks[id]++
			}
		}
		n.mu.Unlock()
	}
	return checks
}

// want checks the state of a site on all live nodes except some.
func (c *cluster) want(site int, state health.State, but ...string) {
	c.t.Helper()
	synctest.Wait()
	for id, n := range c.nodes {
		if got := n.members[site].State(); got != state && !c.dead[id] && !slices.Contains(but, id) {
			c.t.Errorf("after %v: site %[3]d is %[4]v on %[2]s; want %[5]v", time.Since(begin), id, site, got, state)
		}
	}
}

func (c *cluster) total(from time.Time) (n int) {
	for i := range c.sites {
		for _, checks := range c.since(i, from) {
			n += checks
		}
	}
	return n
}

// Two nodes check each destination, regardless of the number of nodes. They are not the same two for all
// destinations, and all nodes know the results.
func TestElectedNodesCheckForAll(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 10, 20, sharedChecks(2))
		<-time.After(30 * time.Second)
		from, busiest := time.Now(), map[string]int{}
		<-time.After(100 * time.Second)
		for i := range c.sites {
			c.want(i, health.Healthy)
			checks := c.since(i, from)
			if len(checks) != 2 {
				t.Errorf("site %d is checked by %v; want two nodes", i, checks)
			}
			for id, n := range checks {
				busiest[id] += n
				if n < 95 || n > 105 {
					t.Errorf("site %d: %s made %d checks in 100 s; want about 100", i, id, n)
				}
			}
			if ids := c.sharingNodes(i); len(ids) != 2 {
				t.Errorf("site %d: %v share results; want two nodes", i, ids)
			}
		}
		if len(busiest) < 8 {
			t.Errorf("only %d of 10 nodes check the 20 destinations", len(busiest))
		}
		for id, n := range c.nodes {
			if r := n.members[0].Report(); r.Active != true || r.Others == (c.since(0, from)[id] > 0) {
				t.Errorf("%s: %+v", id, r)
			}
		}
	})
}

func TestANodeRenewsItsResultsTogether(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 12, sharedChecks(2))
		for _, s := range c.sites { // gives the results different ages
			s.is("500")
			<-time.After(7 * time.Second)
			s.is("200")
		}
		<-time.After(2 * time.Minute)
		c.change(func() {
			for _, n := range c.nodes {
				n.sharedAt = nil
			}
		})
		const minutes = 5
		<-time.After(minutes * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		seconds := map[int]bool{}
		for id, n := range c.nodes {
			moments := slices.CompactFunc(n.sharedAt, func(a, b time.Time) bool { return a.Sub(b).Abs() <= time.Second })
			if len(moments) != minutes {
				t.Fatalf("%s has shared results at %d moments, want one in each of %d minutes", id, len(moments), minutes)
			}
			seconds[moments[0].Second()] = true
		}
		if len(seconds) != len(c.nodes) {
			t.Errorf("the nodes renew their results in the seconds %v, want a different one for each", seconds)
		}
	})
}

// A failing destination soon becomes unhealthy on all nodes, because each makes its own checks, and later
// healthy again. A minute later only two nodes check it.
func TestAllNodesDetectFailure(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 6, 2, sharedChecks(2))
		<-time.After(30 * time.Second)
		c.sites[0].is("500")
		<-time.After(5500 * time.Millisecond) // three checks by the elected nodes, and then one by each node
		c.want(0, health.Unhealthy)
		c.want(1, health.Healthy)
		if checks := c.since(0, time.Now().Add(-2*time.Second)); len(checks) != 6 {
			t.Errorf("checked by %v while it is down; want all six nodes", checks)
		}
		c.sites[0].is("200")
		<-time.After(4 * time.Second)
		c.want(0, health.Healthy)
		<-time.After(90 * time.Second)
		if checks := c.since(0, time.Now().Add(-10*time.Second)); len(checks) != 2 {
			t.Errorf("checked by %v after 90 s; want two nodes", checks)
		}
		c.want(0, health.Healthy)
	})
}

// A node that can't reach a destination shares that result, but only this node stops using the destination.
func TestPeerFailureAloneHasNoEffect(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 6, 1, sharedChecks(2))
		<-time.After(30 * time.Second)
		cut := c.nodes[c.sharingNodes(0)[0]]
		cut.mu.Lock()
		cut.unreachable[0] = true
		cut.mu.Unlock()
		for range 120 {
			<-time.After(time.Second)
			c.want(0, health.Healthy, cut.id)
		}
		if got := cut.members[0].State(); got != health.Unhealthy {
			t.Errorf("state on the node that can't reach the destination is %v; want unhealthy", got)
		}
		if checks := c.since(0, time.Now().Add(-10*time.Second)); len(checks) != 6 {
			t.Errorf("checked by %v while a node reports it as down; want all nodes", checks)
		}
	})
}

// The checking nodes may die, one or all at once. Others take over, and no node considers a destination
// unhealthy because of that. This is also true if the death is not noticed.
func TestCheckingNodesDie(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 6, 1, sharedChecks(2))
		<-time.After(30 * time.Second)
		c.kill(c.sharingNodes(0)[0])
		<-time.After(3 * time.Second)
		c.want(0, health.Healthy)
		if checks := c.since(0, time.Now().Add(-1500*time.Millisecond)); len(checks) != 2 {
			t.Errorf("checked by %v after one node died; want two nodes", checks)
		}
		for _, id := range c.alive(c.sharingNodes(0)) {
			c.kill(id)
		}
		<-time.After(8 * time.Second)
		c.want(0, health.Healthy)
		c.sites[0].is("500")
		<-time.After(6 * time.Second)
		c.want(0, health.Unhealthy)
	})
}

func (c *cluster) alive(ids []string) []string {
	return slices.DeleteFunc(ids, func(id string) bool { return c.dead[id] })
}

// Results that are not shared again are trusted for a while. Then each node makes its own checks.
func TestOldPeerResultsExpire(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 4, 1, sharedChecks(2))
		<-time.After(30 * time.Second)
		sharing := c.sharingNodes(0)
		c.mu.Lock()
		c.refusesResults = true
		c.mu.Unlock()
		from := time.Now()
		<-time.After(2 * time.Minute)
		if checks := c.since(0, from); len(checks) != 2 {
			t.Errorf("checked by %v in the first 2 minutes without new results; want two nodes", checks)
		}
		<-time.After(2 * time.Minute)
		if checks := c.since(0, time.Now().Add(-5*time.Second)); len(checks) != 4 {
			t.Errorf("checked by %v after 4 minutes without new results; want all nodes", checks)
		}
		c.want(0, health.Healthy)
		for _, id := range sharing {
			if n := c.nodes[id].log.count("health check results can't be shared: the other nodes make their own checks"); n != 1 {
				t.Errorf("%s logged %d times that it can't share results; want once", id, n)
			}
		}
	})
}

// A node that receives no results makes all checks itself. The same applies to a new destination without any
// results.
func TestNodeWithoutPeerResultsChecks(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 5, 3, sharedChecks(2))
		<-time.After(30 * time.Second)
		c.change(func() { c.isolated["node1"] = true })
		<-time.After(8 * time.Second)
		from := time.Now()
		<-time.After(5 * time.Second)
		for i := range c.sites {
			if c.since(i, from)["node1"] < 4 {
				t.Errorf("site %d: the isolated node made %d checks in 5 s; want at least 4", i, c.since(i, from)["node1"])
			}
			c.want(i, health.Healthy)
		}
		c.sites[2].is("refuse")
		<-time.After(6 * time.Second)
		c.want(2, health.Unhealthy)
	})
}

// A node whose requests fail makes its own checks, regardless of the other nodes' results, and uses its own
// results.
func TestOwnFailuresOutrankPeerResults(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 5, 1, sharedChecks(2))
		<-time.After(30 * time.Second)
		cut := c.nodes[c.nonChecking(0)]
		cut.mu.Lock()
		cut.unreachable[0] = true
		cut.mu.Unlock()
		<-time.After(10 * time.Second)
		c.want(0, health.Healthy)
		for range spec.DefaultConsecutiveFailures {
			cut.members[0].Failed(0, nil)
		}
		<-time.After(1500 * time.Millisecond)
		c.want(0, health.Healthy, cut.id)
		if got := cut.members[0].State(); got != health.Unhealthy {
			t.Errorf("after failed requests and a failed check: %v; want unhealthy", got)
		}
		<-time.After(2 * distrustFor)
		if got := cut.members[0].State(); got != health.Unhealthy {
			t.Errorf("the node's own result did not last until its next change: %v; want unhealthy", got)
		}
		cut.mu.Lock()
		cut.unreachable[0] = false
		cut.mu.Unlock()
		<-time.After(4 * time.Second)
		c.want(0, health.Healthy)
	})
}

// nonChecking returns a node that does not check a site.
func (c *cluster) nonChecking(site int) string {
	checks := c.since(site, time.Now().Add(-3*time.Second))
	for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
		if checks[id] == 0 {
			return id
		}
	}
	c.t.Fatalf("all nodes check site %d: %v", site, checks)
	return ""
}

// A node that repeatedly leaves and returns causes no changes.
func TestFlappingNodesCauseNoChanges(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 8, 10, sharedChecks(2))
		<-time.After(30 * time.Second)
		from := time.Now()
		c.mu.Lock()
		c.withdrawn = 0
		c.mu.Unlock()
		for i := range 40 {
			c.change(func() { c.dead["node3"] = i%2 == 0 })
			<-time.After(2 * time.Second)
		}
		for i := range c.sites {
			c.want(i, health.Healthy)
		}
		c.mu.Lock()
		if c.withdrawn > 0 {
			t.Errorf("%d results were withdrawn; want none", c.withdrawn)
		}
		c.mu.Unlock()
		// Two nodes check each destination every second. When node3 is away, a third node takes over some of its
		// checks.
		if n := c.total(from); n > 10*80*3 {
			t.Errorf("%d checks in 80 s of 10 destinations; want about 1,600 to 2,000", n)
		}
		for _, n := range c.nodes {
			if lines := n.log.count("destination is unhealthy"); lines > 0 {
				t.Errorf("%s logged %d times that a destination is unhealthy; want never", n.id, lines)
			}
		}
	})
}

// Steady destinations are seldom updated, but the times that follow a change must not depend on when that last happened.
func TestTimesAfterAChangeAreExact(t *testing.T) {
	for _, calm := range []time.Duration{32 * time.Second, 35 * time.Second, 38 * time.Second} {
		inFakeTime(t, func(t *testing.T) {
			c := newCluster(t, 3, 12, sharedChecks(1))
			c.change(func() { c.dead["node2"] = true })
			<-time.After(calm)
			c.change(func() { delete(c.dead, "node2") })
			<-time.After(13 * time.Second)
			if c.withdrawals() > 0 {
				t.Errorf("after %s: a node has stopped checking before the end of the handover", calm)
			}
			<-time.After(4 * time.Second)
			if c.withdrawals() == 0 {
				t.Errorf("after %s: no node has stopped checking at the end of the handover", calm)
			}
		})
	}
}

// withdrawals counts the results that nodes have shared and no longer share, except those of node2.
func (c *cluster) withdrawals() (n int) {
	for site := range c.sites {
		for _, id := range []string{"node0", "node1"} {
			sharing := slices.Contains(c.sharingNodes(site), id)
			c.mu.Lock()
			if c.everShared[id][fmt.Sprintf("http://site%d", site)] && !sharing {
				n++
			}
			c.mu.Unlock()
		}
	}
	return n
}

// distrustFor is how long a node makes its own checks after a reason to distrust its peers.
const distrustFor = time.Minute

// After taking over the checks, a node does not consider a destination unhealthy after one failure, because it
// was healthy before.
func TestTakeoverKeepsHealthyState(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, sharedChecks(2))
		<-time.After(30 * time.Second)
		last := c.nonChecking(0)
		for _, id := range c.sharingNodes(0) {
			c.kill(id)
		}
		from := time.Now()
		c.sites[0].is("500")
		for c.since(0, from)[last] == 0 {
			<-time.After(10 * time.Millisecond)
		}
		c.sites[0].is("200")
		for range 100 {
			c.want(0, health.Healthy)
			<-time.After(50 * time.Millisecond)
		}
	})
}

// A node that has just started and sees no other nodes yet shares no results.
func TestStartingNodeSharesNoResults(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 6, 20, sharedChecks(2))
		<-time.After(30 * time.Second)
		c.change(func() { c.isolated["new"] = true })
		c.open("new", sharedChecks(2))
		<-time.After(3 * time.Second)
		c.change(func() { delete(c.isolated, "new") })
		<-time.After(30 * time.Second)
		shares := 0
		for i := range c.sites {
			if slices.Contains(c.sharingNodes(i), "new") {
				shares++
			}
		}
		if n := len(c.everShared["new"]); n != shares || n == 0 {
			t.Errorf("shared results for %d destinations; want only the %d that it checks", n, shares)
		}
	})
}

// A node that is about to stop withdraws its results first.
func TestStoppingNodeWithdrawsResults(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 5, 4, sharedChecks(2))
		<-time.After(30 * time.Second)
		c.nodes["node0"].monitor.Rest()
		c.nodes["node1"].monitor.Rest()
		<-time.After(time.Second)
		for i := range c.sites {
			for _, id := range c.sharingNodes(i) {
				if id == "node0" || id == "node1" {
					t.Errorf("site %d: %s still shares a result", i, id)
				}
			}
		}
	})
}

// The results for an address are withdrawn when it is removed, or when its check changes.
func TestResultsOfRemovedChecksAreWithdrawn(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 2, 2, sharedChecks(1))
		<-time.After(30 * time.Second)
		other := sharedChecks(1)
		other.Check.Path = "/other"
		for _, n := range c.nodes {
			n.Enter(other, n.members)
			n.Leave(n.members[:1])
			n.Leave(n.members[:1])
			n.Leave(n.members[1:])
		}
		<-time.After(10 * time.Second)
		if ids := c.sharingNodes(0); len(ids) > 0 {
			t.Errorf("%v still share results for a removed destination", ids)
		}
		if ids := c.sharingNodes(1); len(ids) != 1 {
			t.Errorf("%v share results for the remaining destination; want one node", ids)
		}
		c.want(1, health.Healthy)
		for _, n := range c.nodes {
			n.Enter(sharedChecks(0), n.members[1:])
			n.Leave(n.members[1:])
		}
		<-time.After(10 * time.Second)
		if ids := c.sharingNodes(1); len(ids) > 0 {
			t.Errorf("%v share results although each node makes its own checks", ids)
		}
	})
}

func TestShortageIsNoResult(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, sharedChecks(1))
		for _, step := range []struct {
			mode string
			want health.State
		}{{"200", health.Healthy}, {"short", health.Healthy}, {"500", health.Unhealthy}, {"short", health.Unhealthy}} {
			c.sites[0].is(step.mode)
			<-time.After(time.Minute)
			c.want(0, step.want)
			if nodes := c.sharingNodes(0); (len(nodes) == 0) != (step.mode == "short") {
				t.Errorf("%s: results are shared by %v", step.mode, nodes)
			}
		}
	})
}
