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

	"grapevine/cli/released"
	"grapevine/internal/testing/testutil"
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

// levelOfConfiguration is the highest feature level that a field or value of the configuration has.
const levelOfConfiguration = 9

// Nodes of an earlier release and of this version join each other, and nodes of both lead the cluster in turn. Then the old
// nodes are upgraded one after another while requests and writes continue.
func TestUpgradeFromEachRelease(t *testing.T) {
	t.Parallel() // it spends its time waiting for elections
	released.Each(t, testUpgrade)
}

func testUpgrade(t *testing.T, release released.Release) {
	old, issuer := release.Agent(t), newIssuer(t)
	// The release can't read this value, unless it reads the whole configuration of today.
	readsAll := release.Level >= levelOfConfiguration
	method, newerKey, newer := "PUT", "/v1/kv/gateway/config/timeouts", `{"keepAlive":"5m"}`
	switch release.Level {
	case 1:
		newerKey, newer = "/v1/kv/gateway/config/auth", providerOf(issuer, `,"issuers":["https://other.test"]`)
	case 2:
		newerKey, newer = "/v1/kv/gateway/config/events", fmt.Sprintf(`{"webhooks":{"ops":{"url":%q,"kinds":["node.behind"]}}}`, issuer.URL)
	case 3:
		method, newerKey, newer = "POST", "/v1/access", teamToken
	case 4:
		newerKey, newer = "/v1/kv/gateway/clusters/checked", `{"health":{"active":{"port":9000}}}`
	case 5:
		newerKey, newer = "/v1/kv/gateway/clusters/checked", `{"health":{"passive":{"countMissedDeadlines":true}}}`
	case 6:
		newerKey, newer = "/v1/kv/gateway/maintenance", `{"enabled":false,"endStreams":true}`
	case 7:
		newerKey, newer = "/v1/kv/gateway/config/defaults", `{"profile":"resilient"}`
	case 8:
		newerKey, newer = "/v1/kv/gateway/config/defaults", `{"profile":"resilient","retry":{"attempts":1}}`
	}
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
	writer := edges[1]
	if method == "POST" { // only voters create tokens
		writer = second
	}
	code, body, err := writer.api(method, newerKey, newer)
	has := fmt.Sprintf("(%s) has %d", release.Commit, release.Level)
	named := fmt.Sprintf("needs feature level %d; nodes old-1 %s, old-3 %[2]s, old-edge %[2]s", release.Level+1, has)
	refused := code == http.StatusConflict && strings.Contains(body, `"needs_upgrade"`) && strings.Contains(body, named)
	if err != nil || refused == readsAll {
		t.Errorf("write of a newer value beside old nodes: %d %s %v", code, body, err)
	}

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
	testutil.Eventually(t, "a newer value is accepted", func() bool {
		if method == "POST" {
			code, body, err = first.api(method, newerKey, newer)
		} else {
			code, body, err = edges[0].api(method, newerKey+"?wait=all", newer)
		}
		return done(code)
	})
	for _, n := range all {
		w.check(t, n)
	}

	if release.Level != 1 { // otherwise, the newer value has the provider
		first.must("PUT", "/v1/kv/gateway/config/auth", providerOf(issuer, ""))
	}
	testutil.Eventually(t, "the keys of the provider are stored", func() bool {
		code, _, err := edges[0].api("GET", "/v1/kv/gateway/jwks/main", "")
		return err == nil && code == http.StatusOK
	})

	// An old node that joins later serves what it can read. From then on, new values that it can't read are rejected again.
	late := startNodeOf(t, old, "late", t.TempDir(), append(gossip, "--join", first.token("edge"))...)
	all = append(all, late)
	first.await("all nodes", func(s clusterStatus) bool { return s.Alive == 6 })
	writeEverywhere(t, all, "late")
	if readsAll {
		return
	}
	stored := newerKey
	if method == "POST" {
		stored += "/search"
		checkTeamTokenIsRejected(t, first, late, secretIn(t, body))
	} else {
		first.must("PUT", newerKey, `{"description":"changed",`+newer[1:]) // accepted, because the stored value has the newer field already
	}
	testutil.Eventually(t, "the late node's feature level is known", func() bool {
		first.must("DELETE", stored, "")
		code, body, err = first.api(method, newerKey, newer)
		return err == nil && code == http.StatusConflict && strings.Contains(body, "node late "+has+": upgrade it first")
	})
}

// teamToken is a request for a token whose prefix all releases understand, but not its host.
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
func (n *clusterNode) writeAsTeam(secret, query string) int {
	n.t.Helper()
	route := strings.NewReader(`{"hosts":["search.example.com"],"path":"/","respond":{}}`)
	request, err := http.NewRequest("PUT", "http://agent/v1/kv/gateway/routes/search"+query, route)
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

// checkTeamTokenIsRejected checks that an old node executes no write of a team, whether from the client or from another node.
func checkTeamTokenIsRejected(t *testing.T, current, old *clusterNode, secret string) {
	t.Helper()
	if status := old.writeAsTeam(secret, ""); status != http.StatusUnauthorized {
		t.Errorf("write of a team on the old node: %d, want 401", status)
	}
	if status := current.writeAsTeam(secret, "?node="+old.name); status != http.StatusBadRequest {
		t.Errorf("write of a team that is forwarded to the old node: %d, want 400", status)
	}
	if status := current.writeAsTeam(secret, ""); !done(status) {
		t.Errorf("write of a team on a current node: %d", status)
	}
}

// providerOf returns the section auth with one provider. fields is empty or begins with a comma.
func providerOf(issuer *httptest.Server, fields string) string {
	return fmt.Sprintf(`{"providers":{"main":{"authority":%q,"requireHttpsMetadata":false%s}}}`, issuer.URL, fields)
}

// newIssuer starts a provider of tokens with one public key, the example of RFC 7517 §A.1.
func newIssuer(t *testing.T) *httptest.Server {
	var server *httptest.Server
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			io.WriteString(w, `{"keys":[{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM","kid":"1"}]}`)
			return
		}
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, server.URL, server.URL+"/keys")
	}))
	t.Cleanup(server.Close)
	return server
}

// An earlier release starts on the data directory of this version, in which nothing is lost. Routes with newer features answer 503
// until this version is back.
func TestDowngradeToEachRelease(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	released.Each(t, testDowngrade)
}

func testDowngrade(t *testing.T, release released.Release) {
	old, dir := release.Agent(t), t.TempDir()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()
	n := startNode(t, "node-1", dir, "--gossip", "127.0.0.1:0")
	n.must("PUT", "/v1/kv/gateway/routes/plain", `{"path":"/plain","respond":{"body":"x"}}`)
	field, served := `"askBackend":true`, http.StatusOK
	if release.Level > 0 {
		n.must("PUT", "/v1/kv/gateway/config/auth", providerOf(newIssuer(t), ""))
		field, served = `"auth":{"tokenQuery":"token"}`, http.StatusUnauthorized
	}
	downgraded := http.StatusServiceUnavailable
	if release.Level >= 2 { // no field of a route needs a higher level
		downgraded = served
	}
	n.must("PUT", "/v1/kv/gateway/routes/newer", fmt.Sprintf(`{"path":"/newer","backends":[%q],%s}`, backend.URL, field))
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
	get := func(path string) int {
		t.Helper()
		response, err := http.Get("http://" + n.proxy + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode
	}
	write()
	for _, next := range []struct {
		program string
		kill    bool
		newer   int // the status of the newer route
	}{{old, false, downgraded}, {agentBinary(t), false, served}, {old, true, downgraded}, {agentBinary(t), true, served}} {
		if next.kill {
			n.kill()
		} else {
			n.stop()
		}
		n = startNodeOf(t, next.program, n.name, dir, "--gossip", n.gossip)
		if plain, newer := get("/plain"), get("/newer"); plain != 200 || newer != next.newer {
			t.Errorf("%s returned %d and %d, want 200 and %d", next.program, plain, newer, next.newer)
		}
		if release.Level > 0 { // the first release has no tokens
			knowsTeams := next.program != old || release.Level >= 4
			if status := n.writeAsTeam(secret, ""); done(status) != knowsTeams {
				t.Errorf("%s returned %d for the write of a team", next.program, status)
			}
		}
		w.check(t, n)
		write()
	}
}
