package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"grapevine/internal/testing/released"
)

// token creates a join token for a role.
func (n *clusterNode) token(role string) string {
	n.t.Helper()
	var token struct{ Token string }
	if err := json.Unmarshal([]byte(n.must("POST", "/v1/tokens", fmt.Sprintf(`{"role":%q}`, role))), &token); err != nil {
		n.t.Fatal(err)
	}
	return token.Token
}

// lead transfers the leadership to a node.
func lead(t *testing.T, nodes []*clusterNode, to *clusterNode) {
	t.Helper()
	to.must("POST", "/v1/raft/transfer-leadership?timeout=30s", fmt.Sprintf(`{"node":%q}`, to.name))
	if leader := awaitLeader(t, nodes); leader != to {
		t.Fatalf("the leader is %s, want %s", leader.name, to.name)
	}
}

// statusOf returns the status of a GET request to the node's proxy.
func (n *clusterNode) statusOf(path string) int {
	n.t.Helper()
	response, err := http.Get("http://" + n.proxy + path)
	if err != nil {
		n.t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// writeEverywhere writes through each node, and checks that all nodes serve each write.
func writeEverywhere(t *testing.T, nodes []*clusterNode, round string) {
	t.Helper()
	for _, n := range nodes {
		var written struct {
			Applied struct {
				Nodes, Of int
				Missing   []string
			}
		}
		path := fmt.Sprintf("/v1/kv/gateway/routes/%s-%s?wait=all&timeout=30s", round, n.name)
		if err := json.Unmarshal([]byte(n.must("PUT", path, fmt.Sprintf(`{"path":"/%s/%s","respond":{"body":"x"}}`, round, n.name))), &written); err != nil {
			t.Fatal(err)
		}
		if written.Applied.Nodes != len(nodes) || written.Applied.Of != len(nodes) {
			t.Errorf("%s: a write through %s is served by %+v, want all %d", round, n.name, written.Applied, len(nodes))
		}
	}
}

// Nodes of the previous release and of this version join each other, and nodes of both lead the cluster in turn. Then the old
// nodes are upgraded one after another while requests and writes continue.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel() // it spends its time waiting for elections
	old := released.Previous().Agent(t)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()

	gossip := []string{"--gossip", "127.0.0.1:0"}
	first := startNodeOf(t, old, "old-1", t.TempDir(), gossip...)
	first.must("PUT", "/v1/kv/gateway/routes/shop", fmt.Sprintf(`{"path":"/shop/{**rest}","backends":[%q]}`, backend.URL))
	second := startNode(t, "new-2", t.TempDir(), append(gossip, "--join", first.token("voter"))...)
	third := startNodeOf(t, old, "old-3", t.TempDir(), append(gossip, "--join", second.token("voter"))...)
	voters := []*clusterNode{first, second, third}
	for _, n := range voters {
		n.await("all voters", func(s clusterStatus) bool { return s.Voters == 3 && s.Alive == 3 && s.Leader != "" })
	}
	// Edges receive everything through gossip.
	edges := []*clusterNode{
		startNodeOf(t, old, "old-edge", t.TempDir(), append(gossip, "--join", second.token("edge"))...),
		startNode(t, "new-edge", t.TempDir(), append(gossip, "--join", first.token("edge"))...),
	}
	all := append(edges, voters...)
	for _, n := range all {
		n.await("all nodes", func(s clusterStatus) bool { return s.Alive == 5 })
	}

	lead(t, voters, first)
	writeEverywhere(t, all, "old-leads")
	lead(t, voters, second)
	writeEverywhere(t, all, "new-leads")

	w := &clusterWriter{acknowledged: map[string]string{}}
	for _, n := range []*clusterNode{first, third, edges[0]} {
		ctx, stop := context.WithCancel(t.Context())
		var tasks sync.WaitGroup
		tasks.Go(func() { request(ctx, t, without(all, n)) })
		tasks.Go(func() { w.run(ctx, t, second) })
		w.await(t, w.count()+5, clusterTimeout)
		n.stop()
		w.await(t, w.count()+5, clusterTimeout)
		*n = *startNode(t, n.name, n.dir, "--gossip", n.gossip)
		n.await("all nodes", func(s clusterStatus) bool { return s.Alive == 5 && s.Voters == 3 && s.Leader != "" })
		w.await(t, w.count()+5, clusterTimeout)
		stop()
		tasks.Wait()
	}
	writeEverywhere(t, all, "all-new")
	for _, n := range all {
		w.check(t, n)
	}
}

// teamToken is a request for a token with a prefix and a host.
const teamToken = `{"name":"search","role":"write","prefixes":["gateway/routes/search"],"hosts":["search.example.com"]}`

func secretIn(t *testing.T, response string) string {
	t.Helper()
	var token struct{ Token string }
	if err := json.Unmarshal([]byte(response), &token); err != nil {
		t.Fatal(err)
	}
	return token.Token
}

// writeAsTeam writes the route of teamToken with its secret, and returns the status.
func (n *clusterNode) writeAsTeam(secret string) int {
	n.t.Helper()
	route := strings.NewReader(`{"hosts":["search.example.com"],"path":"/","respond":{}}`)
	request, err := http.NewRequest("PUT", "http://agent/v1/kv/gateway/routes/search", route)
	if err != nil {
		n.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+secret)
	response, err := n.client.Do(request)
	if err != nil {
		n.t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// The previous release starts on the data directory of this version, after a stop or a crash, and nothing is lost.
func TestDowngrade(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	old, dir := released.Previous().Agent(t), t.TempDir()
	n := startNode(t, "node-1", dir, "--gossip", "127.0.0.1:0")
	n.must("PUT", "/v1/kv/gateway/routes/plain", `{"path":"/plain","respond":{"body":"x"}}`)
	secret := secretIn(t, n.must("POST", "/v1/access", teamToken))
	w := &clusterWriter{acknowledged: map[string]string{}}
	write := func() {
		t.Helper()
		for range 20 {
			w.tried++
			key, value := fmt.Sprintf("app/%d", w.tried), fmt.Sprint(w.tried)
			n.must("PUT", "/v1/kv/"+key, value)
			w.acknowledged[key] = value
		}
		w.check(t, n)
	}
	write()
	for _, next := range []struct {
		program string
		kill    bool
	}{{old, false}, {agentBinary(t), false}, {old, true}, {agentBinary(t), true}} {
		if next.kill {
			n.kill()
		} else {
			n.stop()
		}
		n = startNodeOf(t, next.program, n.name, dir, "--gossip", n.gossip)
		if status := n.statusOf("/plain"); status != http.StatusOK {
			t.Errorf("%s returned %d for the route", next.program, status)
		}
		if status := n.writeAsTeam(secret); !done(status) {
			t.Errorf("%s returned %d for the write of a team", next.program, status)
		}
		w.check(t, n)
		write()
	}
}
