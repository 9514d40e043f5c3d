package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// paused is how long a process is stopped. The other nodes consider its node dead before it ends.
const paused = 10 * time.Second

// pause stops the process with SIGSTOP. resume continues it.
func (n *clusterNode) pause()  { n.signal(syscall.SIGSTOP) }
func (n *clusterNode) resume() { n.signal(syscall.SIGCONT) }

func (n *clusterNode) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.cmd.Process.Signal(s); err != nil {
		n.t.Fatalf("%s: %v: %v", n.name, s, err)
	}
}

// nodeID returns the id of the node.
func (n *clusterNode) nodeID() string {
	n.t.Helper()
	var s struct{ ID string }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &s); err != nil || s.ID == "" {
		n.t.Fatalf("%s: node id %q, %v", n.name, s.ID, err)
	}
	return s.ID
}

// owned is the state of an ephemeral key on a node. there is false if the node doesn't show the key.
func (n *clusterNode) owned(key string) (orphaned, there bool) {
	n.t.Helper()
	code, body, err := n.api("GET", "/v1/kv/"+key+"?detail=1", "")
	var e struct{ Owner *struct{ Orphaned bool } }
	switch {
	case err == nil && code == http.StatusNotFound:
		return false, false
	case err != nil || code != http.StatusOK || json.Unmarshal([]byte(body), &e) != nil || e.Owner == nil:
		n.t.Errorf("%s: %s: %d %s %v", n.name, key, code, body, err)
		return false, true
	}
	return e.Owner.Orphaned, true
}

// Pitfall 20: an agent is paused, as by a debugger or an overloaded host, until the other nodes consider it dead. It loses
// none of its ephemeral keys: the other nodes show them the whole time, serve every request, and consider the agent alive
// again once it continues.
func TestPitfall20PausedAgentKeepsItsKeys(t *testing.T) {
	testutil.Extended(t)
	t.Parallel() // it spends its time waiting for the other nodes
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()
	nodes := startCluster(t, 3)
	nodes[0].must("PUT", "/v1/kv/gateway/routes/shop?wait=all", fmt.Sprintf(`{"path":"/shop/{**rest}","backends":[%q]}`, backend.URL))
	stopped := without(nodes, awaitLeader(t, nodes))[0]
	survivors := without(nodes, stopped)
	key := "gateway/nodes/" + stopped.nodeID()
	each := func(what string, holds func(*clusterNode) bool) {
		t.Helper()
		for _, n := range survivors {
			n.await(what, func(clusterStatus) bool { return holds(n) })
		}
	}
	each("the node's ephemeral key", func(n *clusterNode) bool { _, there := n.owned(key); return there })

	ctx, stop := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	var sent atomic.Int64
	tasks.Go(func() { sent.Add(request(ctx, t, survivors)) })
	stopped.pause()
	sawOrphaned := false
	pausedAt := time.Now()
	for !sawOrphaned || long && time.Since(pausedAt) < paused {
		if time.Since(pausedAt) > clusterTimeout {
			t.Fatal("the other nodes never considered the paused node dead")
		}
		<-time.After(50 * time.Millisecond)
		for _, n := range survivors {
			orphaned, there := n.owned(key)
			if !there {
				t.Fatalf("%s: %s is gone", n.name, key)
			}
			sawOrphaned = sawOrphaned || orphaned
		}
	}
	stopped.resume()
	each("the node is alive again, with its key", func(n *clusterNode) bool {
		orphaned, there := n.owned(key)
		return there && !orphaned && n.clusterStatus().Alive == 3
	})
	stop()
	tasks.Wait()
	t.Logf("%d requests were served during the pause", sent.Load())
}

// Pitfall 28: the gossip key is replaced under load while a node is paused. When the node continues, it
// reconnects and gets the new key.
func TestPitfall28KeyRotationDuringPause(t *testing.T) {
	t.Parallel()
	if !long {
		t.Skip("waits until a paused agent counts as dead and is back; runs with GRAPEVINE_LONG")
	}
	nodes := startCluster(t, 3)
	stopped := without(nodes, awaitLeader(t, nodes))[0]
	others := without(nodes, stopped)
	w := &clusterWriter{acknowledged: map[string]string{}}
	ctx, stop := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { w.run(ctx, t, others[0]) })
	w.await(t, 20, clusterTimeout)

	stopped.pause()
	rotated := make(chan string, 1)
	tasks.Go(func() {
		code, body, err := others[1].api("POST", "/v1/keyring/rotate", "")
		if err != nil || code != http.StatusOK {
			rotated <- fmt.Sprintf("%d %s %v", code, body, err)
		}
		close(rotated)
	})
	<-time.After(paused)
	stopped.resume()
	if problem := <-rotated; problem != "" {
		t.Errorf("rotate: %s", problem)
	}
	for _, n := range nodes {
		n.await("all members", func(s clusterStatus) bool { return s.Alive == 3 && s.Voters == 3 && s.Leader != "" })
	}
	stopped.await("only one key on all nodes", func(clusterStatus) bool { return stopped.oneKey(1) })
	w.await(t, w.count()+20, clusterTimeout)
	stop()
	tasks.Wait()
	for _, n := range nodes {
		w.check(t, n)
	}
}

// oneKey reports whether the three nodes have only the key of the given generation.
func (n *clusterNode) oneKey(generation int) bool {
	n.t.Helper()
	code, body, err := n.api("GET", "/v1/keyring", "")
	var k struct {
		Generation int
		Keys       []string
		Nodes      []struct{ Has []string }
	}
	if err != nil || code != http.StatusOK || json.Unmarshal([]byte(body), &k) != nil {
		return false
	}
	for _, node := range k.Nodes {
		if len(node.Has) != 1 || len(k.Keys) != 1 || node.Has[0] != k.Keys[0] {
			return false
		}
	}
	return k.Generation == generation && len(k.Nodes) == 3
}
