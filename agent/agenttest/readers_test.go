package agenttest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// tokenHolder calls a node's API with a token.
type tokenHolder struct {
	t     *testing.T
	node  *agenttest.Node
	token string
}

func holderOf(t *testing.T, n *agenttest.Node, role string) tokenHolder {
	var made struct{ Token string }
	n.MustCall(http.MethodPost, "/v1/access", map[string]string{"name": role, "role": role}, &made)
	return tokenHolder{t, n, made.Token}
}

func (h tokenHolder) open(path string) io.ReadCloser {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), agenttest.WaitTimeout)
	h.t.Cleanup(cancel)
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.node.Addresses()["admin"]+path, nil)
	request.Header.Set("Authorization", "Bearer "+h.token)
	response, err := agenttest.Client.Do(request)
	if err != nil || response.StatusCode != 200 {
		h.t.Fatalf("%s: %v, %v", path, response, err)
	}
	return response.Body
}

// readUntil returns a response up to the first line with a text. each is called for every other line.
func (h tokenHolder) readUntil(path, last string, each func()) (text string) {
	h.t.Helper()
	body := h.open(path)
	defer body.Close()
	lines := bufio.NewScanner(body)
	for lines.Buffer(nil, 16<<20); lines.Scan(); each() {
		if text += lines.Text(); strings.Contains(lines.Text(), last) {
			break
		}
	}
	if err := lines.Err(); err != nil {
		h.t.Fatalf("reading %s: %v", path, err)
	}
	return text
}

func (h tokenHolder) read(path string) string {
	h.t.Helper()
	return h.readUntil(path, "event: sync", func() {})
}

const hashOfPassword = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="

func routeWithUsers(body string, names ...string) string {
	return fmt.Sprintf(`{"path":"/r","respond":{"body":%q},"credentials":{"basic":true,"users":%q}}`, body, strings.Join(names, ":"+hashOfPassword+"\n")+":"+hashOfPassword)
}

func TestReadersSeeNoHashesOfARoutesUsers(t *testing.T) {
	t.Parallel()
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/routes/r", routeWithUsers("old", "ann"), "all")
	reader, writer := holderOf(t, n, "read"), holderOf(t, n, "write")
	n.MustCall(http.MethodPut, "/v1/kv/gateway/routes/r?confirmWithin=1h", routeWithUsers("new", "ann"), nil)
	for _, path := range []string{
		"/v1/kv/gateway/routes/r", "/v1/kv/gateway/routes/r?detail=1", "/v1/kv?prefix=gateway/", "/v1/kv?prefix=gateway/unconfirmed/",
		"/v1/watch?state=1&prefix=gateway/", "/v1/diff",
	} {
		if text := reader.read(path); strings.Contains(text, hashOfPassword) || !strings.Contains(text, `"hidden"`) {
			t.Errorf("%s shows a reader %s", path, text)
		}
		if text := writer.read(path); !strings.Contains(text, hashOfPassword) {
			t.Errorf("%s shows a writer %s", path, text)
		}
	}
	for _, path := range []string{"/v1/history", "/v1/routes", "/v1/routes/lint", "/v1/status", "/v1/unconfirmed", "/v1/exposure"} {
		if text := reader.read(path); strings.Contains(text, hashOfPassword) {
			t.Errorf("%s shows a reader %s", path, text)
		}
	}
	if _, err := n.Call(http.MethodPut, "/v1/kv/gateway/routes/r", reader.read("/v1/kv/gateway/routes/r"), nil); err == nil || !strings.Contains(err.Error(), "was hidden") {
		t.Errorf("writing a reader's value back: %v", err)
	}
}

func TestRollbackBringsBackNoUsersOfARoute(t *testing.T) {
	t.Parallel()
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/routes/r", routeWithUsers("old", "ann", "eve"), "all")
	n.Set("gateway/consumers/bob", `{"routes":["*"],"password":"`+hashOfPassword+`"}`, "all")
	var before struct{ Rev string }
	n.MustCall(http.MethodGet, "/v1/status", nil, &before)
	rollBack := func(query, want string, skipped int) {
		t.Helper()
		var result api.Restored
		n.MustCall(http.MethodPost, "/v1/rollback?wait=all&to="+before.Rev+query, "{}", &result)
		got := ""
		for _, user := range []string{"ann", "bob", "eve"} {
			response, err := http.Get("http://" + user + ":password@" + n.Addresses()["http"] + "/r")
			if err != nil {
				t.Fatal(err)
			}
			if body, _ := io.ReadAll(response.Body); response.StatusCode != 401 {
				got += user + ":" + string(body) + " "
			}
			response.Body.Close()
		}
		if got != want || len(result.Skipped) != skipped {
			t.Errorf("served %q, and skipped %v; want %q and %d", got, result.Skipped, want, skipped)
		}
	}
	if _, err := n.Call(http.MethodPut, "/v1/kv/gateway/routes/r?confirmWithin=1h", routeWithUsers("new", "ann"), nil); err == nil || !strings.Contains(err.Error(), "never reverted") {
		t.Fatalf("removing a user with an undo: %v", err)
	}
	n.Set("gateway/routes/r", routeWithUsers("new", "ann"), "all")
	rollBack("", "ann:old ", 1)
	rollBack("", "ann:old ", 1)
	n.MustCall(http.MethodPatch, "/v1/kv/gateway/routes/r?wait=all", `{"credentials":null}`, nil)
	rollBack("", "", 1)
	n.MustCall(http.MethodDelete, "/v1/kv/gateway/routes/r", nil, nil)
	rollBack("", "", 1)
	rollBack("&include=consumers", "ann:old eve:old ", 0)
	rollBack("", "ann:old eve:old ", 0)
}

func TestNodesHideTheirVariablesFromReadersOfOtherNodes(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	const value = "127.0.2.77:1"
	t.Setenv("HIDDEN_BACKEND", value)
	first, config := agenttest.Start(t, 1)[0], agenttest.Config(t, 2)
	config.Join = []string{first.Token("edge")}
	config.Static = []spec.Input{{Name: "own.yaml", Data: []byte(`
clusters: {c: {destinations: {a: "http://${HIDDEN_BACKEND}"}, health: {active: {path: /, interval: 1s}}}}
routes: {r: {path: /failing, backends: ["http://${HIDDEN_BACKEND}"]}, c: {path: /c, cluster: c}}`)}}
	second := agenttest.Run(t, config)
	first.Await("both members", func() bool { return first.Alive() == 2 })
	fail := func() { second.Get("/failing") }
	reader, admin := holderOf(t, first, "read"), holderOf(t, first, "admin")
	for path, reported := range map[string]string{
		"/v1/tail": "/failing", "/v1/failures": "/failing", "/v1/stats?cluster=c": `"cluster":"c"`,
		"/v1/events": `"destination"`, "/v1/kv?prefix=gateway/health/": `"address"`,
	} {
		if testutil.Short() && (path == "/v1/events" || strings.HasPrefix(path, "/v1/kv")) {
			continue // these take seconds
		}
		var text string
		first.Await(path, func() bool {
			fail()
			text = reader.readUntil(path, reported, fail)
			return strings.Contains(text, reported)
		})
		if strings.Contains(text, value) || !strings.Contains(text, "${HIDDEN_BACKEND}") {
			t.Errorf("%s shows a reader %s", path, text)
		}
	}
	var failures struct {
		Requests []struct{ Destination string }
	}
	if err := json.Unmarshal([]byte(admin.read("/v1/failures?route=r")), &failures); err != nil || !strings.Contains(fmt.Sprint(failures), value) {
		t.Errorf("an administrator sees %v, %v", failures, err)
	}
}

func TestReadersMayWriteIDsInUpperCase(t *testing.T) {
	config := agenttest.Config(t, 1)
	config.Static = []spec.Input{{Name: "own.yaml", Data: []byte(`routes: {Shop: {path: /shop, backends: ["http://127.0.0.1:1"]}}`)}}
	n := agenttest.Run(t, config)
	reader := holderOf(t, n, "read")
	for _, path := range []string{"/v1/failures?route=Shop", "/v1/clusters/Shop", "/v1/stats?cluster=Shop"} {
		n.Await(path, func() bool {
			n.Get("/shop")
			return strings.Contains(reader.read(path), `"http://127.0.0.1:1"`)
		})
	}
}
