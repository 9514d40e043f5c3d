package agenttest_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/agent/cluster"
	"grapevine/kv"
)

// seedFault is a fault that lasts until it is healed.
type seedFault struct {
	name string
	node *seedNode // the node that is affected most
	// apply adds the fault to a model. If it is nil, the node is down.
	apply func(networkModel)
}

func (f *seedFault) String() string { return f.name }

func (r *seedRun) inject(n *seedNode, apply func(networkModel), format string, args ...any) {
	f := &seedFault{name: fmt.Sprintf(format, args...), node: n, apply: apply}
	r.note("fault: %s", f)
	r.faults = append(r.faults, f)
	r.applyFaults()
}

func (r *seedRun) heal(f *seedFault) {
	r.note("healed: %s", f)
	r.faults = slices.DeleteFunc(r.faults, func(other *seedFault) bool { return other == f })
	r.applyFaults()
	if f.apply == nil {
		r.start(f.node)
	}
}

func (r *seedRun) healAll() {
	for len(r.faults) > 0 {
		r.heal(r.faults[0])
	}
}

func (r *seedRun) add() *seedNode {
	n := &seedNode{Simulated: r.cluster.Add(), index: len(r.nodes), role: "voter"}
	n.Change = n.setOptions
	r.t.Cleanup(n.disk.close)
	r.nodes = append(r.nodes, n)
	return n
}

func (n *seedNode) setOptions(o *cluster.Options) {
	n.disk.attach(o.Store)
	o.IsReachable = func(kv.Entry) bool { return true } // faults affect only the links between nodes
	o.Disk = func(string) (size, free uint64, err error) {
		if n.diskFull.Load() {
			return 1 << 30, 1 << 20, nil
		}
		return 1 << 30, 1 << 29, nil
	}
}

// start starts a node, which announces its service and sends requests to the shared queue.
func (r *seedRun) start(n *seedNode) {
	n.Start()
	n.admin = newAdminClient(n.AdminHandler())
	r.announce(n)
	r.sendToQueue(n)
	r.noteChange()
}

// halt ends a node with its Stop or Crash.
func (r *seedRun) halt(n *seedNode, end func()) {
	n.admin.close()
	end()
	r.noteChange()
}

// victim returns a running node, and prefers the leader and the voters. It starts a node if all are down.
func (r *seedRun) victim() *seedNode {
	if len(r.running()) == 0 {
		r.healAll()
	}
	leaders := r.nodesWhere(func(n *seedNode) bool { return n.Up() && n.Cluster.Leads() })
	candidates := anyOf(r, [][]*seedNode{leaders, r.runningVoters(), r.running(), r.running()})
	if len(candidates) == 0 {
		candidates = r.running()
	}
	return anyOf(r, candidates)
}

func (r *seedRun) runningVoters() []*seedNode {
	return r.nodesWhere(func(n *seedNode) bool { return n.Up() && slices.Contains(r.voters.current, n) })
}

func (r *seedRun) allExcept(n *seedNode) []*seedNode {
	return r.nodesWhere(func(other *seedNode) bool { return other != n })
}

// directions returns the links between two groups in one or both directions, and an arrow that shows which.
func (r *seedRun) directions(these, others []*seedNode) (ways [][2]*seedNode, arrow string) {
	arrow = anyOf(r, []string{"->", "<-", "<->", "<->"})
	for _, a := range these {
		for _, b := range others {
			if arrow != "<-" {
				ways = append(ways, [2]*seedNode{a, b})
			}
			if arrow != "->" {
				ways = append(ways, [2]*seedNode{b, a})
			}
		}
	}
	return ways, arrow
}

func (r *seedRun) cut(these, others []*seedNode, othersName any) {
	ways, arrow := r.directions(these, others)
	r.inject(these[0], func(m networkModel) {
		for _, way := range ways {
			m.blocked[way] = true
		}
	}, "cut %v %s %v", these, arrow, othersName)
}

func (r *seedRun) cutLink() {
	a := r.victim()
	b := r.victim()
	if b == a {
		b = anyOf(r, r.allExcept(a))
	}
	r.cut([]*seedNode{a}, []*seedNode{b}, b)
}

func (r *seedRun) isolate() {
	n := r.victim()
	r.cut([]*seedNode{n}, r.allExcept(n), "all")
}

func (r *seedRun) partition() {
	nodes := slices.Clone(r.nodes)
	r.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	size := 1 + r.random.IntN(len(nodes)/2)
	r.cut(nodes[:size], nodes[size:], "the others")
}

// loseLargePackets puts a path MTU black hole on one link of a node, or on all.
func (r *seedRun) loseLargePackets() {
	n := anyOf(r, []*seedNode{r.victim(), r.nodes[len(r.nodes)-1]}) // the last node is the least likely to vote
	others := r.allExcept(n)
	if r.chance(0.2) {
		others = []*seedNode{anyOf(r, others)}
	}
	ways, arrow := r.directions([]*seedNode{n}, others)
	r.inject(n, func(m networkModel) {
		for _, way := range ways {
			m.blackHoles[way] = true
		}
	}, "black hole %s %s %v", n, arrow, others)
	if r.chance(0.8) { // it shows only while a write is on its way
		r.checkProgress()
	}
}

func (r *seedRun) injectAtHost(n *seedNode, change func(*hostModel), format string, args ...any) {
	r.inject(n, func(m networkModel) { m.changeHost(n, change) }, format, args...)
}

func (r *seedRun) blockTCP() {
	n := r.victim()
	r.injectAtHost(n, func(h *hostModel) { h.firewalled = true }, "%s accepts no TCP", n)
}

func (r *seedRun) slowDown() {
	n, megabits := r.victim(), anyOf(r, []int{1, 1, 2, 10})
	roundTrip := anyOf(r, []time.Duration{0, 50 * time.Millisecond, 300 * time.Millisecond})
	r.injectAtHost(n, func(h *hostModel) { h.bitsPerSecond, h.delay = megabits*1e6, roundTrip/2 },
		"%s has %d Mbit/s and a round trip of %v", n, megabits, roundTrip)
}

// healClocks sets all clocks. Only one is wrong at a time, because a cluster can't know the time if most are.
func (r *seedRun) healClocks() {
	for _, f := range slices.Clone(r.faults) {
		if f.apply != nil && r.model.hosts[f.node].clock != 0 {
			r.heal(f)
		}
	}
}

func (r *seedRun) skewClock() {
	r.healClocks()
	n, offset := r.victim(), r.between(time.Minute, maxSkew)*anyOf(r, []time.Duration{-1, 1})
	r.injectAtHost(n, func(h *hostModel) { h.clock = offset }, "the clock of %s is off by %v", n, offset)
}

func (r *seedRun) startWithWrongDate() {
	const year = 365 * 24 * time.Hour
	r.healClocks()
	n, years := r.victim(), anyOf(r, []time.Duration{-20, -5, -5, 5})
	r.halt(n, n.Crash)
	r.injectAtHost(n, func(h *hostModel) { h.clock = years * year }, "%s starts with a date that is off by %d years", n, years)
	r.start(n)
}

// leadWithWrongDate lets a voter lead for a while with a date at which the nodes' certificates are valid, and those of tenants
// have expired.
func (r *seedRun) leadWithWrongDate() {
	r.calm()
	n := anyOf(r, r.runningVoters())
	r.halt(n, n.Stop)
	r.injectAtHost(n, func(h *hostModel) { h.clock = 100 * 24 * time.Hour }, "%s starts with a date that is 100 days ahead", n)
	r.start(n)
	r.retry("the transfer to "+n.Name, func(ctx context.Context) error {
		_, err := n.Cluster.TransferLeadership(ctx, n.Name)
		return err
	})
	r.addHostThrough(n)
	r.pause(r.between(5*time.Second, 15*time.Second))
	r.healClocks()
}

func (r *seedRun) fillDisk() {
	n := r.victim()
	r.injectAtHost(n, func(h *hostModel) { h.diskFull = true }, "the disk of %s is full", n)
}

// cutEdgeFromVoters leaves an edge only its links to other edges.
func (r *seedRun) cutEdgeFromVoters() {
	edges := r.nodesWhere(func(n *seedNode) bool { return n.role == "edge" })
	if r.skipUnless(len(edges) > 1) {
		return
	}
	r.cut([]*seedNode{anyOf(r, edges)}, r.nodesWhere(func(n *seedNode) bool { return n.role == "voter" }), "those that may vote")
}

// crashEdgesInTurn lets more edges join and crash, one after another, than the cluster has nodes. Nobody removes them.
func (r *seedRun) crashEdgesInTurn() {
	if r.skipUnless(len(r.nodes) < largeCluster) {
		return
	}
	r.calm()
	token := r.nodes[0].Token("edge")
	for range len(r.nodes) + 1 {
		edge := r.cluster.Add().Joins(token).Start()
		r.checkEventually(clusterRecovers, "doesn't know "+edge.Name, func(n *seedNode) bool { return n.Alive() == len(r.nodes)+1 })
		r.note("%s has joined, and crashes", edge.Name)
		edge.Crash()
		r.noteChange()
		r.checkEventually(clusterRecovers, "takes "+edge.Name+" for alive", func(n *seedNode) bool { return n.Alive() == len(r.nodes) })
	}
	r.checkWaitForAll()
}

func (r *seedRun) crash() { r.crashNode(r.victim()) }

// crashNode cuts a node's power, or kills only its process. Its host then refuses connections, so others notice it sooner.
func (r *seedRun) crashNode(n *seedNode) {
	r.halt(n, n.Crash)
	if r.chance(0.4) {
		r.inject(n, nil, "%s has lost power", n)
		return
	}
	listener, err := r.cluster.Network.Host(n.IP).Listen(0) // turns the host on
	if err != nil {
		r.t.Fatal(err)
	}
	listener.Close()
	r.inject(n, nil, "%s was killed", n)
}

func (r *seedRun) stop() {
	n := r.victim()
	r.halt(n, n.Stop)
	r.inject(n, nil, "%s is stopped", n)
}

// withoutFault returns the running nodes that have no fault.
func (r *seedRun) withoutFault() []*seedNode {
	return r.nodesWhere(func(n *seedNode) bool {
		return n.Up() && !slices.ContainsFunc(r.faults, func(f *seedFault) bool { return f.node == n })
	})
}

func (r *seedRun) restartInTurn() {
	nodes := r.withoutFault()
	r.note("rolling restart of %v", nodes)
	for _, n := range nodes {
		r.halt(n, n.Stop)
		r.start(n)
		r.pause(r.between(0, 2*time.Second))
	}
}

func (r *seedRun) cutPower() {
	nodes := r.withoutFault()
	r.note("power failure of %v", nodes)
	for _, n := range nodes {
		r.halt(n, n.Crash)
	}
	r.pause(r.between(0, 10*time.Second))
	for _, n := range nodes {
		r.start(n)
	}
}

// move restarts a node at a new address. It is always the same node, because two nodes that both have moved can't find
// each other.
func (r *seedRun) move() {
	n := r.nodes[r.seed%len(r.nodes)]
	if r.skipUnless(n.Up()) {
		return
	}
	r.halt(n, anyOf(r, []func(){n.Stop, n.Crash}))
	r.moves++
	n.Move(fmt.Sprintf("10.0.1.%d", r.moves))
	r.note("%s moves to %s", n, n.IP)
	r.configureNetwork(networkModel{})
	r.start(n)
}

// crashDuringReplacement crashes a voter, and a second one soon after the voters have begun to change.
func (r *seedRun) crashDuringReplacement() {
	if r.skipUnless(len(r.runningVoters()) > 0) {
		return
	}
	r.crashNode(anyOf(r, r.runningVoters()))
	before, anyChange := r.voters.current, r.chance(0.25)
	added := func() []*seedNode {
		return slices.DeleteFunc(r.runningVoters(), func(n *seedNode) bool { return slices.Contains(before, n) })
	}
	changed := func() bool {
		r.observeVoters()
		return len(added()) > 0 || anyChange && !slices.Equal(before, r.voters.current)
	}
	r.pause(55 * time.Second) // a voter is replaced after a minute
	for end := time.Now().Add(30 * time.Second); !changed(); r.pause(50 * time.Millisecond) {
		if time.Now().After(end) {
			return
		}
	}
	candidates := added()
	if len(candidates) == 0 || r.chance(0.2) {
		candidates = r.runningVoters()
	}
	r.pause(anyOf(r, []time.Duration{0, r.between(0, 1200*time.Millisecond)}))
	r.observeVoters()
	if len(candidates) > 0 {
		r.crashNode(anyOf(r, candidates))
		r.checkMajorityWrites()
	}
}
