package agenttest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// writers is a voter and an edge, and a token for the keys of the team.
type writers struct {
	t           *testing.T
	voter, edge *agenttest.Node
	team        string
}

// startWriters gives only the edge a file, unless it is empty. change may be nil.
func startWriters(t *testing.T, file string, change func(voter, edge *agent.Config)) *writers {
	first, second := agenttest.Config(t, 1), agenttest.Config(t, 2)
	if file != "" {
		second.ConfigFiles = []string{filepath.Join(t.TempDir(), "gateway.json")}
		if err := os.WriteFile(second.ConfigFiles[0], []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if change != nil {
		change(&first, &second)
	}
	w := &writers{t: t, voter: agenttest.Run(t, first)}
	second.Join = []string{w.voter.Token("edge")}
	w.edge = agenttest.Run(t, second)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	var made struct{ Token string }
	w.voter.MustCall("POST", "/v1/access", map[string]any{"name": "team", "role": "write", "prefixes": []string{teamKey, "gateway/clusters/team"}}, &made)
	w.team = made.Token
	for _, n := range []*agenttest.Node{w.voter, w.edge} {
		n.Await("readiness and the keys of both nodes", func() bool {
			var keys json.RawMessage
			n.MustCall("GET", "/v1/kv?prefix=gateway/nodes/", nil, &keys)
			status, _ := n.Get("/health/ready")
			return status == 200 && n.Alive() == 2 && strings.Count(string(keys), `"build":"test"`) == 2 && (file == "" || strings.Contains(string(keys), "nodes/files/"))
		})
	}
	return w
}

// call sends a request to a node, checks the status and a part of the response, and returns the response.
func (w *writers) call(n *agenttest.Node, token, request, body string, status int, part string) string {
	w.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		path = "/v1/kv/" + path
	}
	r, _ := http.NewRequestWithContext(w.t.Context(), method, "http://"+n.Addresses()["admin"]+path, strings.NewReader(body))
	if query := r.URL.Query(); method != "GET" {
		query.Set("wait", "all")
		r.URL.RawQuery = query.Encode()
	}
	if r.Header.Set("Content-Type", "application/json"); token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := agenttest.Client.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if got := response.StatusCode; got != status && (status != 200 || got != 201) || !strings.Contains(string(text), part) {
		w.t.Fatalf("%s: %d %s; want %d with %q", request, got, text, status, part)
	}
	return string(text)
}

// write sends an operator's request to the voter, and checks that it succeeds with a notice, which may be empty.
func (w *writers) write(request, body, notice string) string {
	w.t.Helper()
	return w.call(w.voter, "", request, body, 200, notice)
}

func (w *writers) revision() string {
	var status struct{ Rev string }
	w.voter.MustCall("GET", "/v1/status", nil, &status)
	return status.Rev
}

const (
	asCanary      = "?canary=node-2&manual=1"
	asUnconfirmed = "?confirmWithin=1h"
	sendsSecret   = `{"path":"/r","cluster":"team","transforms":{"request":{"set":{"X-S":"secret:s"}}}}`
)

func TestTokensAndPendingValues(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	w := startWriters(t, "", nil)
	w.call(w.voter, w.team, "PUT "+teamKey+asCanary, refund, 200, "")
	w.write("PUT "+payKey, restrictedPay, "canary is aborted")

	w.write("DELETE "+payKey+asUnconfirmed, "", "")
	w.call(w.edge, w.team, "PUT "+teamKey, refund, 403, "if the unconfirmed change is reverted")
	w.write("POST /v1/confirm", "{}", "")
	w.write("PUT "+payKey+asCanary, restrictedPay, "")
	w.call(w.voter, w.team, "PUT "+teamKey, refund, 403, "with the running canary")
	w.write("POST /v1/canary/abort", "{}", "on the nodes of the canary")

	w.write("PUT gateway/secrets/s", `{"value":"not for the team"}`, "")
	for query, notice := range map[string]string{asCanary: "canary is aborted", asUnconfirmed: "its undo would admit too much"} {
		w.write("PUT gateway/clusters/team", destination("1"), "")
		w.write("PUT gateway/routes/r", `{"path":"/r","cluster":"team"}`, "")
		w.call(w.voter, w.team, "PUT gateway/clusters/team"+query, destination("2"), 200, "")
		w.write("PUT gateway/routes/r", sendsSecret, notice)
	}

	w.call(w.voter, w.team, "PUT "+teamKey, closedShop, 200, "")
	w.write("PUT "+accessKey+asUnconfirmed, `{`+elsewhere+`}`, "")
	w.call(w.voter, w.team, "PUT "+teamKey, openShop, 403, "repeat it when that has ended")
	w.call(w.voter, w.team, "PUT "+teamKey, strings.Replace(closedShop, "open", "edited", 1), 200, "")
}

func TestWritesNamePendingValues(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	w := startWriters(t, "", nil)
	w.write("PUT "+shopKey, closedShop, "")
	closed := w.revision()
	const acceptShop = "accept=restriction_ended:" + shopKey
	w.write("PUT "+shopKey+asCanary+"&"+acceptShop, openShop, "")
	w.write("PUT gateway/routes/other", respond("/other", ""), "is no longer enforced (with the running canary")
	if text := w.call(w.voter, w.team, "PUT "+teamKey, respond("/team", ""), 200, ""); strings.Contains(text, shopKey) {
		t.Errorf("a token sees other keys: %s", text)
	}
	w.write("POST /v1/canary/abort", "{}", "")
	w.write("PUT "+teamKey+asCanary, refund, "")
	w.write("PUT "+payKey, restrictedPay, "would take requests from "+payKey)
	w.write("POST /v1/canary/abort", "{}", "")

	w.write("PUT "+shopKey+"?"+acceptShop, openShop, "")
	w.write("POST /v1/txn"+asUnconfirmed, `{"then":[{"put":{"key":"`+shopKey+`","value":`+closedShop+`}},{"put":{"key":"app/x","value":1}}]}`, "")
	w.write("POST /v1/rollback?prefix="+shopKey+"&to="+closed, "{}", "its undo still changes "+shopKey)
	w.write("POST /v1/rollback?to="+closed, "{}", "this ends the unconfirmed revision")
	w.call(w.voter, "", "POST /v1/confirm", "{}", 404, "superseded")
}

func TestWritesAreComparedWithTheFilesOfOtherNodes(t *testing.T) {
	t.Parallel()
	ca, _ := json.Marshal(string(certstest.NewAuthority(t, "partners").CertPEM()))
	w := startWriters(t, `{"secrets":{"ca":`+string(ca)+`},"routes":{"pay":`+restrictedPay+`,"shop":`+openShop+`},"config":{"access":{`+elsewhere+`}},
		"listeners":{"https":{"clientCertificates":{"ca":"secret:ca"}}}}`, nil)
	for key, value := range map[string]string{payKey: respond("/pay/{**r}", ""), accessKey: `{}`, "gateway/listeners/https": `{"minVersion":"1.3"}`} {
		w.write("PUT "+key+"?dryRun=1", value, "is no longer enforced (on node-2, whose files differ")
	}
	w.call(w.voter, w.team, "PUT "+teamKey, refund, 403, "on node-2 that would take requests from "+payKey)
	w.call(w.voter, w.team, "PUT "+teamKey, respond("/team", ""), 200, "")

	w.write("PUT "+payKey, restrictedPay, `"notices":[]`)
	w.call(w.edge, "", "DELETE "+payKey, "", 200, "is no longer enforced (on node-1, whose files differ")
}

func TestFilesOfAStoppedNodeStillCount(t *testing.T) {
	t.Parallel()
	w := startWriters(t, `{"routes":{"pay":`+restrictedPay+`}}`, nil)
	w.call(w.voter, w.team, "PUT "+teamKey, refund, 403, "on node-2")
	w.edge.Stop()
	w.voter.Await("the edge's departure", func() bool { return w.voter.Alive() == 1 })
	w.call(w.voter, w.team, "PUT "+teamKey, refund, 409, "files of node-2: the node is not running")
	w.write("PUT "+payKey, respond("/pay/{**r}", ""), "not compared with the files of node-2")
}

func TestBypassOfARouteInAnotherNodesFile(t *testing.T) {
	t.Parallel()
	const backend = `"backends":["http://127.0.0.1:1"]`
	w := startWriters(t, `{"routes":{"pay":{"hosts":["pay.test"],"path":"/pay/{**r}","credentials":{"apiKey":{}},`+backend+`}}}`, nil)
	if text := w.write("PUT gateway/routes/all", `{"path":"/other",`+backend+`}`, ""); strings.Contains(text, "bypasses") {
		t.Errorf("a route for another path: %s", text)
	}
	w.write("PUT gateway/routes/all", `{"path":"/{**r}","hosts":["gw.test"],"backends":["http://127.0.0.1:2"]}`, "")
	const forOneHost = `{"path":"/{**r}","hosts":["gw.test"],` + backend + `}`
	w.call(w.voter, "", "PUT gateway/routes/all", forOneHost, 422, "(on node-2, whose files differ")
	w.write("PUT gateway/routes/all?accept=restriction_bypassed:gateway/routes/all", forOneHost, "(on node-2, whose files differ")
}

func TestFilesThatOpenARouteHaveANotice(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	address := porttest.Reserve(t)
	w := startWriters(t, `{"routes":{"adm":{"path":"/adm/{**r}","listeners":["internal"],"cluster":"adm"}},"clusters":{"adm":{}}}`, nil)
	lease, err := agenttest.Client.Post("http://"+w.edge.Addresses()["admin"]+"/v1/announce", "application/json",
		strings.NewReader(`{"routeId":"adm","path":"/adm/{**r}","address":"http://127.0.0.1:1"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Body.Close()
	w.call(w.voter, w.team, "PUT "+teamKey, `{"path":"/t/{**r}","backends":["http://`+address+`"]}`, 200, "")
	w.edge.Await("the instance", func() bool {
		return strings.Contains(w.call(w.edge, "", "GET /v1/clusters", "", 200, ""), `127.0.0.1:1"`)
	})

	if err := os.WriteFile(w.edge.Config.ConfigFiles[0], []byte(`{"listeners":{"internal":{"address":"http://`+address+`"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	const reached = "is the address of the listener internal"
	var done struct{ Notice string }
	if w.edge.MustCall("POST", "/v1/reload", struct{}{}, &done); !strings.Contains(done.Notice, reached) || !strings.Contains(done.Notice, "no longer hides") {
		t.Errorf("the reload has the notice %q", done.Notice)
	}
	w.call(w.edge, "", "GET /v1/routes/lint", "", 200, reached)
	w.edge.Stop()
	again := w.edge.Again()
	again.Await("the notice in the log", func() bool { return strings.Contains(again.Log(), reached) })
}

func TestAuthenticationServiceWithoutDestinationsHasANotice(t *testing.T) {
	t.Parallel()
	w := startWriters(t, "", nil)
	w.write("PUT gateway/clusters/auth", destination("1"), "")
	w.write("PUT "+payKey, `{"path":"/pay","respond":{},"forwardAuth":{"cluster":"auth"}}`, "")
	w.write("PUT gateway/clusters/auth", `{}`, "becomes the authentication service of "+payKey)
}

func TestNoticesShowNoHashes(t *testing.T) {
	t.Parallel()
	w := startWriters(t, "", nil)
	const hash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="
	route := func(users string) string {
		return `{"path":"/pay","respond":{},"credentials":{"basic":true,"users":"` + users + `"}}`
	}
	w.write("PUT "+payKey, route("ann:"+hash), "")
	w.write("PUT "+payKey, route("ann:"+hash+`\nbob:`+hash), `"notices":[]`)
	if text := w.write("DELETE "+payKey, "", "is no longer enforced"); strings.Contains(text, hash) {
		t.Errorf("the notice has a hash: %s", text)
	}
}

func TestListenersThatOpenLaterAreNoBackendsOfTokens(t *testing.T) {
	t.Parallel()
	inRange, ofEdge := porttest.Reserve(t), porttest.Reserve(t)
	w := startWriters(t, "", func(voter, edge *agent.Config) {
		voter.ListenerRanges, edge.Listeners = []string{inRange}, []string{"own=http://" + ofEdge}
	})
	w.voter.Await("the edge's listener", func() bool {
		return strings.Contains(w.call(w.voter, "", "GET /v1/kv?prefix=gateway/nodes/", "", 200, ""), ofEdge)
	})
	w.write("PUT gateway/listeners/stored", `{"address":"http://127.0.0.1:2"}`, "")
	w.write("PUT gateway/listeners/deleted", `{"address":"http://127.0.0.1:3"}`, "")
	w.write("DELETE gateway/listeners/deleted"+asUnconfirmed, "", "")
	for address, problem := range map[string]string{inRange: "listener range", ofEdge: "listener own", "localhost:2": "listener stored", "127.0.0.1:3": "listener deleted"} {
		for _, format := range []string{`{"path":"/t","backends":["http://%s"]}`, `{"path":"/t","respond":{},"forwardAuth":{"url":"http://%s/adm"}}`} {
			w.call(w.voter, w.team, "PUT "+teamKey, fmt.Sprintf(format, address), 403, problem)
		}
		w.call(w.voter, w.team, "PUT gateway/clusters/team", `{"destinations":{"a":"http://`+address+`"}}`, 403, problem)
	}
	w.call(w.voter, w.team, "PUT gateway/clusters/team"+asCanary, destination("4"), 200, "")
	w.write("PUT gateway/listeners/later", `{"address":"http://127.0.0.1:4"}`, "gateway/clusters/team")
}

func TestWritesThatPublishAService(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	w := startWriters(t, "", nil)
	lease, err := agenttest.Client.Post("http://"+w.voter.Addresses()["admin"]+"/v1/announce", "application/json",
		strings.NewReader(`{"routeId":"adm","path":"/adm/{**r}","address":"http://127.0.0.1:1"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Body.Close()
	w.voter.Await("the announced route", func() bool { status, _ := w.voter.Get("/adm/x"); return status != 404 })
	const (
		notice   = "no longer hides the announced route"
		private  = `{"path":"/adm/{**r}","listeners":["internal"],"cluster":"adm"}`
		disabled = `{"enabled":false,"path":"/adm/{**r}","listeners":["internal"],"cluster":"adm"}`
		sameID   = "gateway/routes/adm"
		otherID  = "gateway/routes/private"
		accept   = "accept=requests_opened:" + sameID // the private route protects the service's path
	)
	before := w.revision()
	for _, test := range []struct {
		key, value, request, body string
		publishes                 bool
	}{
		{sameID, private, "DELETE " + sameID + "?" + accept, "", true},
		{sameID, disabled, "DELETE " + sameID + "?" + accept, "", true},
		{sameID, private, "PUT " + sameID, disabled, false},
		{sameID, private, "POST /v1/rollback?to=" + before, "{}", true},
		{otherID, private, "DELETE gateway/routes?recurse=1&" + accept, "", true},
		{otherID, private, "PUT " + otherID, disabled, false},
		{otherID, private, "PUT " + otherID + "?" + accept, strings.Replace(private, "/adm", "/moved", 1), true},
		{otherID, private, "POST /v1/txn", `{"then":[{"delete":{"key":"` + otherID + `"}},{"put":{"key":"gateway/routes/renamed","value":` + private + `}}]}`, false},
		{otherID, strings.Replace(private, "/adm", "/other", 1), "DELETE " + otherID, "", false},
	} {
		w.write("PUT "+test.key, test.value, "")
		if text := w.write(test.request, test.body, ""); strings.Contains(text, notice) != test.publishes {
			t.Errorf("%s after %s: %s; want a notice: %t", test.request, test.value, text, test.publishes)
		}
		w.write("POST /v1/rollback?to="+before, "{}", "")
	}
	w.write("PUT "+sameID+asCanary, private, "")
	w.write("POST /v1/canary/abort", "{}", notice)
	w.write("PUT "+sameID+asUnconfirmed, private, notice)
}

func TestNodeWithoutAGatewayAsksForTheReview(t *testing.T) {
	t.Parallel()
	w := &writers{t: t, voter: agenttest.Run(t, agenttest.Config(t, 1))}
	config := agenttest.Config(t, 2)
	config.Join = []string{w.voter.Token("edge")}
	config.NoGateway, config.HTTP = true, ""
	bare := agenttest.Run(t, config)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	bare.Await("the voter", func() bool { return bare.Alive() == 2 })
	w.call(bare, "", "PUT "+shopKey, respond("/health", ""), 200, `"code":"route_unreachable"`)
}
