package gossip

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"grapevine/internal/testing/memnet"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// onPartialRoster is like onRoster, but each node knows only the leader and the neighbours that it has in the whole
// cluster, so that memory grows linearly. Only the leader knows all nodes. No node sends heads, because it could choose
// only among those few. So only the links deliver changes.
func (c *cluster) onPartialRoster() {
	members, byID := make([]Member, len(c.nodes)), map[NodeID]*node{}
	for i, n := range c.nodes {
		members[i], byID[n.id()] = Member{ID: n.id(), Role: n.role}, n
	}
	neighbours := map[NodeID][]NodeID{}
	for salt := range byte(trees) {
		linkTree(treePositions(members, c.leader().id(), salt), 0, neighbours)
	}
	change := c.change
	c.change = func(n *node, o *Options) {
		change(n, o)
		o.Timings.Heads = time.Hour
		o.Neighbours = func(Neighbourhood) []NodeID { return neighbours[n.id()] }
		o.list = func(p *Peer) (membership, error) {
			known := c.nodes
			if n != c.leader() {
				known = []*node{n, c.leader()}
				for _, id := range neighbours[n.id()] {
					known = append(known, byID[id])
				}
			}
			for _, other := range known {
				p.members.NotifyJoin(listed(other, 1))
			}
			p.members.alive = len(c.nodes) // it sets the pauses
			r := &roster{peer: p, packets: p.o.Packets, done: make(chan struct{})}
			go r.read()
			return r, nil
		}
	}
}

// linkTree adds the links of a whole tree, which inTree finds for one node, and returns its root.
func linkTree(group []treePosition, level int, neighbours map[NodeID][]NodeID) NodeID {
	top := slices.MinFunc(group, treePosition.compare).id
	var branches [fanOut][]treePosition
	for _, p := range group {
		if p.id != top {
			branches[branch(p.path, level)] = append(branches[branch(p.path, level)], p)
		}
	}
	for _, below := range branches {
		if len(below) > 0 {
			child := linkTree(below, level+1, neighbours)
			neighbours[top], neighbours[child] = append(neighbours[top], child), append(neighbours[child], top)
		}
	}
	return top
}

// TestLargeCluster measures how changes spread among GRAPEVINE_NODES nodes, of which 1 % are dead and 1 % lose a fifth
// of all packets, and how their reports reach the leader. 10,000 nodes need 5 GiB. The test of the same name in
// agent/agenttest measures the work and the memory of a node.
func TestLargeCluster(t *testing.T) {
	size, err := strconv.Atoi(os.Getenv("GRAPEVINE_NODES"))
	if err != nil {
		size = 30
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(5 << 30))
	synctest.Test(t, func(t *testing.T) {
		c := newCluster("one", memnet.New(1))
		c.key, c.log = nil, slog.New(slog.DiscardHandler)
		c.net.SetRetransmit(minResend)
		o := withOwners(c)
		defer c.close()
		for range size {
			c.add(t)
		}
		c.onPartialRoster()
		// An empty node would need a snapshot, and the only voter serves four at a time.
		c.leader().write(t, kv.Put("gateway/routes/first", nil))
		_, write := Operators(c.leader().store, verify).Snapshot()
		var snapshot bytes.Buffer
		if err := write(&snapshot); err != nil {
			t.Fatal(err)
		}
		var options []Options // all listen before any starts, so that no link waits for a second attempt
		for _, n := range c.nodes {
			if n != c.leader() {
				if err := Operators(n.store, verify).Restore(bytes.NewReader(snapshot.Bytes()), func(kv.Head) error { return nil }); err != nil {
					t.Fatal(err)
				}
			}
			options = append(options, n.options(t))
		}
		for i, n := range c.nodes {
			if n.peer, err = Open(options[i]); err != nil {
				t.Fatal(err)
			}
		}
		c.wantSame(t, time.Minute)
		<-time.After(spreadTime / 2)
		living := scene{size: size, seed: 1, dead: 0.01, lossy: 0.01}.strike(c)
		o.found(t, living, living[:1])
		<-time.After(spreadTime / 2)
		for i, tt := range scaleGoals {
			c.net.SetDelay(tt.link*6/10, tt.link*14/10)
			t.Logf("%d nodes, %s", size, tt.name)
			o.measureSpread(t, living, i)
		}
		c.measureReports(t, living)
	})
}

// spreadTime is how long each change is observed. With 10,000 nodes, a second takes ten of processor time.
const spreadTime = 500 * time.Millisecond

// measureSpread makes the i-th change of an operators' key and of an instance.
func (o *owners) measureSpread(t *testing.T, living []*node, i int) {
	ctx, stop := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	operators, owned, owner := newArrivals(), newArrivals(), living[0]
	for _, n := range living {
		watchers.Go(func() { watchStore(ctx, n, operators) })
		watchers.Go(func() { watchOwned(ctx, n, slices.Repeat([]*node{owner}, i+1), owned) })
	}
	synctest.Wait()
	value := fmt.Sprintf("%-300d", i)
	measure := func(what string, a *arrivals, change func()) {
		before := sentBy(living)
		change()
		<-time.After(spreadTime)
		a.mu.Lock()
		defer a.mu.Unlock()
		if slices.Sort(a.times); len(a.times) != len(living) {
			t.Errorf("%s reached %d of %d nodes", what, len(a.times), len(living))
		}
		t.Logf("  %-18s p50 %v, p99 %v, all %v; a node sends %d bytes", what, quantile(a.times, 0.5).Round(100*time.Microsecond),
			quantile(a.times, 0.99).Round(100*time.Microsecond), quantile(a.times, 1).Round(100*time.Microsecond), (sentBy(living).Bytes-before.Bytes)/uint64(len(living)))
	}
	measure("an operators' key", operators, func() {
		operators.make(o.leader().store.View().Rev().Next().String())
		o.leader().write(t, kv.Put("gateway/routes/shop", []byte(value)))
	})
	measure("an instance", owned, func() {
		owned.make(string(instanceKey(owner, i)))
		o.put(t, owner, i, value)
	})
	stop()
	watchers.Wait()
}

// measureReports makes all nodes report at once. It doesn't wait for the repetitions of the lossy ones.
func (c *cluster) measureReports(t *testing.T, living []*node) {
	leader := c.leader()
	for _, n := range living {
		n.peer.Report(leader.store.View().Rev(), "table", nil)
	}
	took := eventually(t, 700*time.Millisecond, "the reports of 99 % of the nodes", func() bool { return len(leader.peer.Applied()) >= len(living)*99/100 })
	t.Logf("the leader has the reports of 99 %% of the nodes after %v", took.Round(time.Millisecond))
}

// packetCounter is a membership that counts the packets to one node.
type packetCounter struct {
	membership
	to    string
	count func()
}

func (c packetCounter) SendToAddress(to memberlist.Address, message []byte) error {
	if to.Addr == c.to && message[0] == messageDigest {
		c.count()
	}
	return c.membership.SendToAddress(to, message)
}

// Each of 10,000 nodes may send the leader two reports a second, however often it serves a new revision.
func TestReportsOfALargeClusterAreLimited(t *testing.T) {
	for members, want := range map[int][2]int{2: {450, 510}, 10_000: {19, 22}} {
		inBubble(t, func(t *testing.T, c *cluster) {
			var sent atomic.Int64
			leader := c.add(t)
			c.change = func(_ *node, o *Options) {
				o.list = func(p *Peer) (membership, error) {
					list, err := newRoster(c, p)
					p.members.alive = members
					return packetCounter{list, leader.address(), func() { sent.Add(1) }}, err
				}
			}
			edge := c.add(t)
			edge.start(t)
			for rev := range uint64(1000) {
				edge.peer.Report(kv.Rev{Epoch: 1, Rev: rev}, "table", nil)
				<-time.After(10 * time.Millisecond)
			}
			if got := int(sent.Load()); got < want[0] || got > want[1] {
				t.Errorf("%d members: %d reports in 10 s, want %d to %d", members, got, want[0], want[1])
			}
		})
	}
}

// While digests always differ, a node sends the vector of 10,000 owners at about vectorRate.
func TestLargeVectorsAreSentRarely(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		o := withOwners(c)
		o.start(t, 2)
		var changes [][]byte
		for i := range 10_000 {
			changes = append(changes, ephemeral.AppendChange(nil, ephemeral.Change{Owner: kv.OwnerID(fmt.Sprintf("01j%023d", i)), Incarnation: 1}))
		}
		for _, n := range c.nodes {
			if _, _, err := n.store.ApplyOwned(changes); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(10 * time.Second)
		edge := c.nodes[1].peer
		before := edge.Counts().Pulls
		for range 200 {
			edge.considerPlane(edge.members.find(c.leader().id()), edge.planes[0], 1)
			<-time.After(100 * time.Millisecond)
		}
		if pulls := edge.Counts().Pulls - before; pulls < 2 || pulls > 4 {
			t.Errorf("%d pulls in 20 s, want 2 to 4", pulls)
		}
	})
}
