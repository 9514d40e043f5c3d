package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/base/sleep"
)

// chaosFaults are the faults of voters. Each also does what an operator would do about it. n and other are the voters
// that may be restarted, and pause is a random time of up to 3 s. The first round has this order, with the
// quick ones first, so that a short run gets to all of them.
var chaosFaults = []struct {
	kind  string
	cause func(c *clusterChaos, n, other *chaosNode, pause time.Duration)
}{
	{"kill a voter", (*clusterChaos).killOne},
	{"swap the addresses of two voters", (*clusterChaos).swap},
	{"lose the quorum", (*clusterChaos).loseQuorum},
	{"fill a disk", (*clusterChaos).fill},
	{"delete a disk", (*clusterChaos).wipe},
	{"replace a voter", (*clusterChaos).replace},
}

// fault causes the next fault. In half of the cases, it makes the affected node the leader first.
func (c *clusterChaos) fault() {
	if len(c.next) == 0 {
		c.next = c.random.Perm(len(chaosFaults))
	}
	f := chaosFaults[c.next[0]]
	c.next = c.next[1:]
	first := c.random.IntN(2)
	n, other := c.voters[1+first], c.voters[2-first]
	leads, pause := c.random.IntN(2) == 0, time.Duration(c.random.IntN(3000))*time.Millisecond
	if f.kind == "fill a disk" && !n.small {
		return
	}
	if leads {
		c.insist("POST", "/v1/raft/transfer-leadership?timeout=10s", fmt.Sprintf(`{"node":%q}`, n.name))
	}
	c.say("%s: %s; the leader is %s", f.kind, n.name, n.clusterStatus().Leader)
	c.count(f.kind)
	f.cause(c, n, other, pause)
}

func (c *clusterChaos) count(kind string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults[kind]++
}

func (c *clusterChaos) kill(nodes ...*chaosNode) {
	for _, n := range nodes {
		c.takeOut(n)
	}
	for _, n := range nodes {
		n.kill()
	}
}

// restart starts killed nodes at the same time.
func (c *clusterChaos) restart(nodes ...*chaosNode) {
	var started sync.WaitGroup
	for _, n := range nodes {
		started.Go(func() {
			c.start(n, n.name, n.gossip)
			c.add(n)
		})
	}
	started.Wait()
}

// retire ends the tunnel of a voter that has ended for good, and deletes its data.
func (c *clusterChaos) retire(n *chaosNode) {
	c.voters = slices.DeleteFunc(c.voters, func(other *chaosNode) bool { return other == n })
	if err := errors.Join(n.tunnel.Err(), n.tunnel.Close(), os.RemoveAll(n.dir)); err != nil {
		c.t.Errorf("%s: %v", n.name, err)
	}
}

func (c *clusterChaos) killOne(n, _ *chaosNode, pause time.Duration) {
	c.kill(n)
	<-time.After(pause)
	c.restart(n)
}

// swap restarts two voters at each other's address, and waits until raft has the new addresses.
func (c *clusterChaos) swap(n, other *chaosNode, _ time.Duration) {
	c.kill(n, other)
	n.gossip, other.gossip = other.gossip, n.gossip
	c.restart(n, other)
	for deadline := time.Now().Add(chaosCalm); ; <-time.After(100 * time.Millisecond) {
		var list membership.PeerList
		c.decode(c.insist("GET", "/v1/raft/peers", ""), &list)
		outdated := func(v *chaosNode) bool {
			return !slices.ContainsFunc(list.Peers, func(p membership.Peer) bool { return p.Node == v.name && p.Address == v.gossip })
		}
		if !slices.ContainsFunc(c.voters, outdated) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s is at %s and %s at %s, but raft has %+v", n.name, n.gossip, other.name, other.gossip, list.Peers)
		}
	}
}

// loseQuorum kills two voters, and starts them after a write has failed.
func (c *clusterChaos) loseQuorum(n, other *chaosNode, pause time.Duration) {
	c.kill(n, other)
	if code, body, err := c.steady.api("PUT", "/v1/kv/probe?timeout=2s", "1"); code != http.StatusServiceUnavailable && code != http.StatusGatewayTimeout {
		c.t.Errorf("a write without a quorum: %d %s %v", code, body, err)
	}
	<-time.After(pause)
	c.restart(n, other)
}

// wipe replaces a voter by a new node on its empty disk.
func (c *clusterChaos) wipe(n, _ *chaosNode, _ time.Duration) {
	id := n.id()
	c.kill(n)
	c.retire(n)
	c.addVoter(n)
	c.insist("DELETE", "/v1/members/"+id, "") // refused until the others have noticed that the node is dead
}

// replace starts another node, and lets a voter leave.
func (c *clusterChaos) replace(n, _ *chaosNode, _ time.Duration) {
	c.addVoter(c.newDisk())
	c.calm()
	c.takeOut(n)
	n.must("POST", "/v1/leave?timeout=30s", "{}")
	select {
	case <-n.exited:
	case <-time.After(chaosCalm):
		c.t.Fatalf("%s has left the cluster but does not exit", n.name)
	}
	c.retire(n)
}

// fill keeps a node's disk full for some seconds. The node must keep serving.
func (c *clusterChaos) fill(n, _ *chaosNode, pause time.Duration) {
	ballast, err := os.Create(filepath.Join(n.disk, "ballast"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer os.Remove(ballast.Name())
	defer ballast.Close()
	piece := make([]byte, 1<<20)
	for end := time.Now().Add(2*time.Second + pause); time.Now().Before(end); {
		if _, err = ballast.Write(piece); err == nil {
			continue // fill again whatever space is freed
		}
		if !errors.Is(err, syscall.ENOSPC) {
			c.t.Fatal(err)
		}
		<-time.After(10 * time.Millisecond)
	}
}

// chaosEdgeTime is how long an edge runs after it has become ready, and the pause before the next one starts.
const chaosEdgeTime = 8 * time.Second

// scaleEdges starts and stops one edge after another until ctx ends, as an autoscaler would.
func (c *clusterChaos) scaleEdges(ctx context.Context) {
	for running := true; running; running = sleep.For(ctx, chaosEdgeTime) && ctx.Err() == nil {
		n := c.addEdge()
		c.say("%s is ready", n.name)
		sleep.For(ctx, chaosEdgeTime)
		c.takeOut(n)
		n.stop()
		c.say("%s has stopped", n.name)
		c.count("start and stop an edge")
		if err := os.RemoveAll(n.dir); err != nil {
			c.t.Error(err)
		}
	}
}

// id returns the node's id.
func (n *clusterNode) id() string {
	var s struct{ ID string }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &s); err != nil {
		n.t.Fatal(err)
	}
	return s.ID
}
