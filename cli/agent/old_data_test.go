package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testutil"
)

// Three voters of a release store each kind of data that it has. All stop, and start with this version, which reads everything.
// The releases are built, because the certificates in a frozen data directory would expire.
func TestDataOfEveryRelease(t *testing.T) {
	t.Parallel() // it spends its time waiting for elections
	released.Each(t, func(t *testing.T, release released.Release) {
		c := startOldCluster(t, release)
		c.store()
		isTooOld := release.Level < spec.MinLevel
		if isTooOld {
			c.checkRollingUpgradeIsRefused()
		}
		before := storedValues(c.voters[0])

		c.edge.stop()
		c.upgradeAllVoters()
		for _, n := range c.voters {
			if diff := cmp.Diff(before, storedValues(n)); diff != "" {
				t.Errorf("%s (-before +after):\n%s", n.name, diff)
			}
			c.checkServed(n)
		}
		c.checkCredentials()
		writeEverywhere(t, c.voters, "upgraded")
		if isTooOld {
			c.checkOldNodesStayOut()
		}
		c.checkSnapshot(before)
	})
}

// oldCluster is a cluster that a release has founded.
type oldCluster struct {
	t       *testing.T
	release released.Release
	voters  []*clusterNode
	edge    *clusterNode

	joinToken, teamToken string
	snapshot             string // the path of its file; "" if the release can't save one
}

func startOldCluster(t *testing.T, release released.Release) *oldCluster {
	program := release.Agent(t)
	first := startNodeOf(t, program, "voter-1", t.TempDir(), "--gossip", freeGossip)
	c := &oldCluster{t: t, release: release, voters: []*clusterNode{first}}
	for _, name := range []string{"voter-2", "voter-3"} {
		c.voters = append(c.voters, startNodeOf(t, program, name, t.TempDir(), "--gossip", freeGossip, "--join", first.token("voter")))
	}
	c.edge = startNodeOf(t, program, "edge", t.TempDir(), "--gossip", freeGossip, "--join", first.token("edge"))
	c.awaitVoters(4)
	return c
}

func (c *oldCluster) awaitVoters(alive int) {
	for _, n := range c.voters {
		n.await("all nodes", func(s clusterStatus) bool { return s.Voters == 3 && s.Alive == alive && s.Leader != "" })
	}
}

// store writes what the release can store. The backend responds with the header X-Secret, or else with "served".
func (c *oldCluster) store() {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Secret") == "hidden" || r.URL.Path != "/secret" {
			io.WriteString(w, "served")
		}
	}))
	c.t.Cleanup(backend.Close)
	const hashOfK = "8254c329a92850f6d539dd376f4816ee2764517da5e0235514af433164480d7a"
	n := c.voters[0]
	for _, w := range []struct {
		level              int
		method, path, body string
	}{
		{0, "PUT", "/v1/kv/app/free", "any text"},
		{0, "PUT", "/v1/kv/gateway/clusters/shop", fmt.Sprintf(`{"destinations":{"a":{"address":%q}}}`, backend.URL)},
		{0, "PUT", "/v1/kv/gateway/clusters/closed", `{"destinations":{"a":{"address":"http://127.0.0.1:1"}}}`},
		{0, "PUT", "/v1/kv/gateway/routes/shop", `{"path":"/shop/{**rest}","cluster":"shop"}`},
		{0, "PUT", "/v1/kv/gateway/routes/closed", `{"path":"/closed","cluster":"closed"}`},
		{0, "PUT", "/v1/kv/gateway/maintenance/closed", `{"enabled":true}`},
		{1, "PUT", "/v1/kv/gateway/secrets/key", `{"value":"hidden"}`},
		{1, "PUT", "/v1/kv/gateway/policies/slow", `{"limit":1000}`},
		{1, "PUT", "/v1/kv/gateway/routes/keyed", `{"path":"/keyed","respond":{"body":"served"},"credentials":{"apiKey":{"query":"key"}}}`},
		{1, "PUT", "/v1/kv/gateway/consumers/acme", `{"keys":["` + hashOfK + `"],"routes":["keyed"]}`},
		{2, "POST", "/v1/revocations", `{"subject":"ann"}`},
		{4, "POST", "/v1/blocks", `{"clients":["192.0.2.1"]}`},
	} {
		if c.release.Level >= w.level {
			c.write(n, w.method, w.path+"?wait=all", w.body)
		}
	}
	c.joinToken = n.token("edge")
	if c.release.Level == 0 {
		return
	}
	request := `{"name":"search","role":"write","prefixes":["gateway/routes/search"]}`
	if c.release.Level >= 4 {
		request = teamToken
	}
	c.teamToken = secretIn(c.t, c.write(n, "POST", "/v1/access", request))
	c.snapshot = filepath.Join(c.t.TempDir(), "snapshot")
	if out, err := n.command(c.release.Agent(c.t), "snapshot", "save", c.snapshot).CombinedOutput(); err != nil {
		c.t.Fatalf("snapshot save: %v: %s", err, out)
	}
}

// write repeats a request while the cluster hasn't learned the feature levels of its new nodes.
func (c *oldCluster) write(n *clusterNode, method, path, body string) (response string) {
	c.t.Helper()
	testutil.Eventually(c.t, method+" "+path, func() bool {
		code, answer, err := n.api(method, path, body)
		if err != nil || !done(code) && code != http.StatusConflict && code != http.StatusServiceUnavailable {
			c.t.Fatalf("%s %s: %d %s %v", method, path, code, answer, err)
		}
		response = answer
		return done(code)
	})
	return response
}

// storedValues returns the values of the operators' keys.
func storedValues(n *clusterNode) map[string]string {
	n.t.Helper()
	values := map[string]string{}
	for _, prefix := range []string{"app/", "gateway/"} {
		var listing struct {
			Entries []struct {
				Key   string
				Value json.RawMessage
			}
		}
		if err := json.Unmarshal([]byte(n.must("GET", "/v1/kv?consistency=linearizable&prefix="+prefix, "")), &listing); err != nil {
			n.t.Fatal(err)
		}
		for _, e := range listing.Entries {
			if !spec.Ephemeral(e.Key) && !strings.HasPrefix(e.Key, "gateway/secrets/") { // checkCredentials reads the secret
				values[e.Key] = string(e.Value)
			}
		}
	}
	return values
}

func (n *clusterNode) commandToRun(program string, flags ...string) *exec.Cmd {
	args := []string{"run", "--data-dir", n.dir, "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--node", n.name, "--gossip", n.gossip}
	return exec.Command(program, append(args, flags...)...)
}

// wantExit runs a program that must fail, and checks its output.
func wantExit(t *testing.T, cmd *exec.Cmd, parts ...string) {
	t.Helper()
	p := testutil.Start(t, cmd)
	testutil.Eventually(t, "the exit of "+cmd.String(), func() bool {
		select {
		case <-p.Exited:
			return true
		default:
			return false
		}
	})
	if p.Wait() == nil {
		t.Errorf("%s has succeeded", cmd)
	}
	testutil.Contains(t, p.Log.String(), parts...)
}

// checkRollingUpgradeIsRefused tries this version on one node. The release then runs on that node's data again.
func (c *oldCluster) checkRollingUpgradeIsRefused() {
	ways := []string{"upgrade all older nodes to release " + spec.PreviousRelease, "stop all nodes"}
	for _, n := range append([]*clusterNode{c.edge}, c.voters...) {
		// The check reads the list of members, in which a new voter is still a learner for a moment.
		testutil.Eventually(c.t, n.name+" lists no learner", func() bool { return !strings.Contains(n.must("GET", "/v1/members", ""), `"learner"`) })
		wantExit(c.t, n.commandToRun(agentBinary(c.t), "--check"), ways...)
	}
	c.edge.stop()
	wantExit(c.t, c.edge.commandToRun(agentBinary(c.t)), ways...)
	*c.edge = *startNodeOf(c.t, c.release.Agent(c.t), c.edge.name, c.edge.dir, "--gossip", c.edge.gossip)
	c.checkServed(c.edge)
}

func (c *oldCluster) upgradeAllVoters() {
	for _, n := range c.voters {
		n.stop()
	}
	for _, n := range c.voters {
		if out, err := n.commandToRun(agentBinary(c.t), "--check").CombinedOutput(); err != nil {
			c.t.Errorf("the check of the stopped node %s: %v: %s", n.name, err, out)
		}
		*n = *startNode(c.t, n.name, n.dir, "--gossip", n.gossip)
	}
	c.awaitVoters(3)
}

func (c *oldCluster) checkServed(n *clusterNode) {
	want := map[string]int{"/shop/x": 200, "/closed": 503}
	if c.release.Level > 0 {
		want["/keyed"], want["/keyed?key=k"] = 401, 200
	}
	for path, status := range want {
		if got := n.statusOf(path); got != status {
			c.t.Errorf("%s: %s: got %d, want %d", n.name, path, got, status)
		}
	}
}

// checkCredentials uses the stored join token, API token and secret.
func (c *oldCluster) checkCredentials() {
	startNode(c.t, "joined", c.t.TempDir(), "--gossip", freeGossip, "--join", c.joinToken, "--leave-on-stop").stop()
	c.awaitVoters(3)
	if c.release.Level == 0 {
		return
	}
	n := c.voters[1]
	if status := n.writeAsTeam(c.teamToken); !done(status) {
		c.t.Errorf("a write with the stored token: %d", status)
	}
	n.must("PUT", "/v1/kv/gateway/routes/secret?wait=all", `{"path":"/secret","cluster":"shop","transforms":{"request":{"set":{"X-Secret":"secret:key"}}}}`)
	if err := connectOnce(n.proxy, "/secret")(); err != nil {
		c.t.Errorf("the backend has not received the stored secret: %v", err)
	}
}

// checkOldNodesStayOut starts the release as a new node, and then as the former edge.
func (c *oldCluster) checkOldNodesStayOut() {
	program, voter := c.release.Agent(c.t), c.voters[0]
	stranger := &clusterNode{name: "stranger", dir: c.t.TempDir(), gossip: "127.0.0.1:0"}
	wantExit(c.t, stranger.commandToRun(program, "--join", voter.token("edge")), "upgrade this node to release "+spec.PreviousRelease)

	*c.edge = *startNodeOf(c.t, program, c.edge.name, c.edge.dir, "--gossip", c.edge.gossip)
	const key, value = "/v1/kv/gateway/routes/late", `{"path":"/late","respond":{}}`
	for _, n := range c.voters {
		n.awaitText("/v1/status", "node_too_old", "node edge ("+c.release.Commit+")")
	}
	if code, body, _ := voter.api("PUT", key, value); code != http.StatusConflict || !strings.Contains(body, "needs_upgrade") {
		c.t.Errorf("a route beside the old member: %d %s", code, body)
	}
	voter.must("PUT", "/v1/maintenance/shop", "")
	voter.must("DELETE", "/v1/maintenance/shop", "")

	if out, err := c.edge.commandToRun(agentBinary(c.t), "--check").CombinedOutput(); err != nil {
		c.t.Errorf("the check of the old member: %v: %s", err, out)
	}
	c.edge.stop()
	*c.edge = *startNode(c.t, c.edge.name, c.edge.dir, "--gossip", c.edge.gossip)
	c.write(voter, "PUT", key+"?wait=all", value)
	c.checkServed(c.edge)
}

// checkSnapshot restores the release's snapshot on a new node.
func (c *oldCluster) checkSnapshot(want map[string]string) {
	if c.snapshot == "" {
		return
	}
	n := startNode(c.t, "restored", c.t.TempDir(), "--gossip", freeGossip)
	if exit, _, said := n.cli("snapshot", "restore", "--yes", "--include", "consumers,tokens", c.snapshot); exit != 0 {
		c.t.Fatalf("snapshot restore: %s", said)
	}
	got := storedValues(n)
	for key, value := range want {
		if !spec.Managed(key) && got[key] != value {
			c.t.Errorf("restored %s: got %s, want %s", key, got[key], value)
		}
	}
}
