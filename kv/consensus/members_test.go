package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/kv/consensus"
)

// Change works only on the leader, for the expected configuration, and if it is valid.
func TestChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 31, 1)
		defer c.stop()
		c.begin()
		leader := c.nodes[0]
		leader.mustPut("a", "1")
		second := c.add()
		second.start()
		if second.raft.InRaft() || second.raft.Role() != consensus.RoleNone {
			t.Errorf("before it is added, the new node's role is %s", second.raft.Role())
		}
		add := consensus.Change{Kind: consensus.AddLearner, Server: second.server, Address: second.asServer(false).Address}
		if err := second.raft.Change(t.Context(), add, 0); !errors.As(err, new(*consensus.NotLeaderError)) {
			t.Errorf("on a node that does not lead: %v", err)
		}
		_, first := leader.raft.Configuration()
		change := func(kind consensus.ChangeKind, server string, previous uint64) error {
			step := add
			step.Kind, step.Server = kind, server
			return leader.raft.Change(t.Context(), step, previous)
		}
		if err := change(consensus.AddLearner, second.server, first); err != nil {
			t.Fatal(err)
		}
		for name, err := range map[string]error{
			"adding a learner twice":      change(consensus.AddLearner, second.server, 0),
			"using an old configuration":  change(consensus.Promote, second.server, first),
			"demoting a learner":          change(consensus.Demote, second.server, 0),
			"promoting a voter":           change(consensus.Promote, leader.server, 0),
			"promoting an unknown server": change(consensus.Promote, "n9", 0),
		} {
			if !errors.As(err, new(*consensus.RefusedError)) && !errors.Is(err, consensus.ErrNotMember) {
				t.Errorf("%s: %v; want an error", name, err)
			}
		}
		c.agree()
		c.eventually("the new node is a learner", func() bool { return second.raft.Role() == consensus.RoleLearner })
		for _, kind := range []consensus.ChangeKind{consensus.Promote, consensus.Demote, consensus.Promote, consensus.Remove} {
			_, index := leader.raft.Configuration()
			if err := change(kind, second.server, index); err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
		}
		leader.mustPut("b", "2")
		if peers := leader.raft.Peers(); len(peers) != 1 || !peers[0].Leader || peers[0].Role != consensus.RoleVoter {
			t.Errorf("peers %+v", peers)
		}
	})
}

// watched simulates gossip: it knows which nodes are alive, and since when.
type watched struct {
	mu    sync.Mutex // guards all
	all   []consensus.Member
	since map[string]time.Time
}

// hear records that a node has started or stopped.
func (w *watched) hear(n *node, up bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since[n.name] = time.Now()
	at := slices.IndexFunc(w.all, func(m consensus.Member) bool { return m.Node == n.name })
	if at < 0 {
		at = len(w.all)
		w.all = append(w.all, consensus.Member{Node: n.name, Server: n.server, Address: n.asServer(true).Address, Votes: true})
	}
	w.all[at].Alive = up
}

func (w *watched) members() []consensus.Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Clone(w.all)
	for n := range all {
		all[n].Since = time.Since(w.since[all[n].Node])
	}
	return all
}

// reconcile runs the reconciler of a node until the function it returns is called.
func (n *node) reconcile(w *watched) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	raft := n.raft
	go func() {
		defer close(ended)
		raft.Reconcile(ctx, w.members)
	}()
	return func() { cancel(); <-ended }
}

// roles returns the number of voters and learners in a node's configuration.
func (n *node) roles() (voters, learners int) {
	for _, peer := range n.raft.Peers() {
		if peer.Role == consensus.RoleVoter {
			voters++
			continue
		}
		learners++
	}
	return voters, learners
}

// A cluster grows from one to seven nodes and then loses two. At each size, Reconcile sets the right number of
// voters and learners.
func TestReconcilerSetsVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 32, 1)
		defer c.stop()
		c.begin()
		w := &watched{since: map[string]time.Time{}}
		var stops []func()
		stopped := map[*node]func(){}
		follow := func(n *node) {
			w.hear(n, true)
			stop := sync.OnceFunc(n.reconcile(w))
			stops, stopped[n] = append(stops, stop), stop
		}
		defer func() {
			for _, stop := range stops {
				stop()
			}
		}()
		follow(c.nodes[0])
		check := func(size, voters, learners int) {
			t.Helper()
			c.eventually(fmt.Sprintf("%d nodes: %d voters, %d learners", size, voters, learners), func() bool {
				v, l := c.leader().roles()
				return v == voters && l == learners
			})
			c.leader().mustPut("size", fmt.Sprint(size))
			c.agreeIn()
		}
		check(1, 1, 0)
		for size, want := range [][2]int{{1, 1}, {3, 0}, {3, 1}, {3, 2}, {3, 2}, {5, 2}} {
			n := c.add()
			n.start()
			follow(n)
			began := time.Now()
			check(size+2, want[0], want[1])
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("%d nodes: it took %v", size+2, took)
			}
		}
		kill := func(n *node) {
			stopped[n]()
			n.kill()
			w.hear(n, false)
		}
		isVoter := func(n *node) bool {
			return slices.ContainsFunc(c.leader().raft.Peers(), func(p consensus.Peer) bool {
				return p.Node == n.name && p.Role == consensus.RoleVoter
			})
		}
		// Two of five voters die at once. Neither is removed for 50 s. Then the two learners take their places.
		var dead []*node
		for _, n := range c.others(c.leader()) {
			if len(dead) < 2 && isVoter(n) {
				dead = append(dead, n)
			}
		}
		for _, n := range dead {
			kill(n)
		}
		for range 50 {
			<-time.After(time.Second)
			if v, _ := c.leader().roles(); v != 5 {
				t.Fatalf("%d voters while two are dead", v)
			}
		}
		<-time.After(20 * time.Second)
		c.eventually("both dead voters are replaced", func() bool {
			v, l := c.leader().roles()
			return v == 5 && l == 0 && !slices.ContainsFunc(dead, isVoter)
		})
		dead[0].start()
		follow(dead[0])
		c.eventually("the node that is back is a learner", func() bool { v, l := c.leader().roles(); return v == 5 && l == 1 })
		c.agreeIn()
	})
}

// agreeIn waits until the stores of all running nodes in raft have the same head.
func (c *cluster) agreeIn() {
	c.t.Helper()
	want := c.leader().store.View().Head().Hash
	c.eventually("one head", func() bool {
		for _, n := range c.nodes {
			if n.raft != nil && n.raft.InRaft() && n.store.View().Head().Hash != want {
				return false
			}
		}
		return true
	})
}

// HasAll is false while the leader is writing. A follower may already have applied the write, which must not
// cause an alarm.
func TestHasAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 33, 3)
		defer c.stop()
		signed := false
		c.change = func(n *node, o *consensus.Options) {
			o.Sign = func([]byte) [64]byte {
				signed = true
				if n.raft.HasAll() {
					t.Errorf("%s reports HasAll during a write", n.name)
				}
				return [64]byte{1}
			}
		}
		c.begin()
		leader := c.leader()
		leader.mustPut("a", "1")
		synctest.Wait()
		if !signed || !leader.raft.HasAll() {
			t.Error("after the write the leader does not report HasAll")
		}
		for _, n := range c.nodes {
			if n != leader && n.raft.HasAll() {
				t.Errorf("%s does not lead, but reports HasAll", n.name)
			}
		}
	})
}

// A change that needs a server that has just failed can be neither committed nor undone.
func TestReconcilerNeedsNoServerThatHasJustFailed(t *testing.T) {
	for name, replaces := range map[string]bool{"the first promotion": false, "a replacement": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 33, 1)
				defer c.stop()
				c.begin()
				leader := c.leader()
				w := &watched{since: map[string]time.Time{}}
				w.hear(leader, true)
				for i := range 3 {
					n := c.add()
					n.start()
					w.hear(n, true)
					kinds := []consensus.ChangeKind{consensus.AddLearner}
					if replaces && i < 2 {
						kinds = append(kinds, consensus.Promote)
					}
					for _, kind := range kinds {
						_, index := leader.raft.Configuration()
						if err := leader.raft.Change(t.Context(), consensus.Change{Kind: kind, Server: n.server, Address: n.asServer(true).Address}, index); err != nil {
							t.Fatal(err)
						}
					}
				}
				if replaces {
					w.hear(c.nodes[2], false) // it has returned, but gossip has not noticed
				}
				time.Sleep(2 * time.Minute)

				c.nodes[1].kill()
				defer leader.reconcile(w)()
				time.Sleep(30 * time.Second)
				leader.mustPut("after", "1")
				if voters, _ := leader.roles(); voters != 3 {
					t.Errorf("got %d voters, want 3", voters)
				}
			})
		})
	}
}
