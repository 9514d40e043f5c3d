package agent_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

func readyVoters(t *testing.T) []*agenttest.Node {
	nodes := agenttest.Start(t, 3)
	for _, n := range nodes {
		n.Await("three voters", func() bool {
			return statusOf(n).Cluster.Reachable == 3 && !slices.ContainsFunc(n.Members(), func(m agenttest.Member) bool { return m.Role != "voter" })
		})
		awaitReady(n)
	}
	return nodes
}

// drain returns the reason for a refusal, or "".
func drain(n *agenttest.Node, force bool, accept ...string) string {
	if _, err := n.Call(http.MethodPost, "/v1/drain", api.DrainRequest{Force: force, Accept: accept}, nil); err != nil {
		return err.Error()
	}
	return ""
}

func mustDrain(t *testing.T, n *agenttest.Node, force bool) {
	t.Helper()
	if refusal := drain(n, force); refusal != "" {
		t.Fatalf("%s: %s", n.Config.Node, refusal)
	}
	n.Await("unreadiness", func() bool { return statusOf(n).WaitingCode == "drained" })
}

func awaitDrain(n *agenttest.Node, holds func(api.DrainState) bool) (state api.DrainState) {
	n.Await("the state of the drain", func() bool {
		seen := url.QueryEscape(state.WaitsFor)
		state = api.DrainState{}
		n.MustCall(http.MethodGet, "/v1/drain?seen="+seen, nil, &state)
		return holds(state)
	})
	return state
}

func isDone(s api.DrainState) bool { return s.Done }

// announceAt holds an instance of a service until the test ends, and waits until all nodes know it.
func announceAt(t *testing.T, n *agenttest.Node, route, address string, all []*agenttest.Node) {
	t.Helper()
	body := fmt.Sprintf(`{"routeId":%q,"instanceId":%q,"hosts":["127.0.0.1"],"path":"/{**rest}","address":%q}`, route, n.Config.Node, address)
	response, err := agenttest.Client.Post("http://"+n.Addresses()["admin"]+"/v1/announce", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	for lines := bufio.NewScanner(response.Body); !strings.Contains(lines.Text(), fmt.Sprintf(`"nodes":%d`, len(all))); {
		if !lines.Scan() {
			t.Fatalf("%s: status %d, %v", body, response.StatusCode, lines.Err())
		}
	}
}

func TestDrainRefusesWhatTheClusterNeeds(t *testing.T) {
	t.Parallel()
	nodes := readyVoters(t)
	announceAt(t, nodes[0], "solo", backend(t, "solo"), nodes)
	testutil.Contains(t, drain(nodes[0], false), "no other node has a usable instance of solo")
	if !statusOf(nodes[0]).Ready {
		t.Error("a refused drain has made the node unready")
	}

	nodes[2].MustCall(http.MethodPut, "/v1/maintenance?local=1", `{"enabled":true}`, nil)
	testutil.Contains(t, drain(nodes[1], false), "local maintenance refuses them: node-3")
	nodes[2].MustCall(http.MethodDelete, "/v1/maintenance?local=1", nil, nil)

	nodes[0].MustCall(http.MethodPut, "/v1/kv/gateway/routes/shop?canary=node-2&manual=1&wait=all", shopRoute, nil)
	testutil.Contains(t, drain(nodes[1], false), "the node serves a canary")
	nodes[0].MustCall(http.MethodPost, "/v1/canary/abort?wait=all", "{}", nil)

	var refusals [2]string
	var both sync.WaitGroup
	for i, n := range nodes[1:] {
		both.Go(func() { refusals[i] = drain(n, false) })
	}
	both.Wait()
	if (refusals[0] == "") == (refusals[1] == "") {
		t.Fatalf("two drains at once: got the refusals %q, want exactly one", refusals)
	}
	testutil.Contains(t, refusals[0]+refusals[1], "1 of 3 voters would remain")

	mustDrain(t, nodes[1], true)
	mustDrain(t, nodes[2], true)
	testutil.Contains(t, drain(nodes[0], false), "no other node is ready")
	mustDrain(t, nodes[0], true)
}

func TestAcceptWaivesOnlyItsOwnRefusal(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := readyVoters(t)
	announceAt(t, nodes[0], "solo", backend(t, "solo"), nodes)
	mustDrain(t, nodes[1], false)
	testutil.Contains(t, drain(nodes[0], false), "add --accept last_instance:solo --accept quorum_lost")
	testutil.Contains(t, drain(nodes[0], false, "quorum"), `accept \"quorum\": must be one of`)
	testutil.Contains(t, drain(nodes[0], false, "quorum_lost", "last_instance:other"), `add --accept last_instance:solo (--yes accepts all losses)"`)
	testutil.Contains(t, drain(nodes[0], false, "last_instance:solo"), `add --accept quorum_lost (--yes accepts all losses)"`)

	nodes[1].MustCall(http.MethodPost, "/v1/undrain", "{}", nil)
	if refusal := drain(nodes[0], false, "last_instance:solo"); refusal != "" {
		t.Fatal(refusal)
	}
	mustDrain(t, nodes[1], true) // a loss that arises later isn't accepted either
	awaitDrain(nodes[0], func(s api.DrainState) bool { return strings.HasSuffix(s.WaitsFor, "add --accept quorum_lost") })
	nodes[1].MustCall(http.MethodPost, "/v1/undrain", "{}", nil)
	testutil.Contains(t, strings.Join(awaitDrain(nodes[0], isDone).Unmoved, "\n"), "no other node has a usable instance of solo")
}

// A program that stops in a deploy usually closes its WebSockets without a close frame. That of a crash must not look clean.
func TestDeployEndsWebSocketsWithACloseFrame(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	for isDeploy, want := range map[bool]string{true: closeFrame, false: ""} {
		stop := make(chan struct{})
		program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") == "" {
				return
			}
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n"+firstPart)
			<-stop
		}))
		defer program.Close()
		n := agenttest.Start(t, 1)[0]
		announceAt(t, n, "feed", program.URL, []*agenttest.Node{n})
		sockets := []func() string{connectionKinds[0].open(t, '1', n.Addresses()["http"]), connectionKinds[0].open(t, '2', n.Addresses()["http"])}
		if isDeploy {
			n.Await("the gateway refuses new requests to the instance", func() bool {
				_, _ = n.Call(http.MethodPost, "/v1/instances/feed/node-1/drain?timeout=1s", "{}", nil) // the WebSockets keep it in use
				status, _ := n.Get("/")
				return status == http.StatusServiceUnavailable
			})
		}
		close(stop)
		for _, rest := range sockets {
			if got := rest(); got != want {
				t.Errorf("in a deploy: %t: the WebSocket ended with %q, want %q", isDeploy, got, want)
			}
		}
	}
}

func TestDrainOutlastsARestartAndGivesWayIfTheOthersAreGone(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := readyVoters(t)
	n, other := nodes[0], nodes[1]
	mustDrain(t, n, false)
	other.Await("another leader", func() bool { return other.Leader() != "" && !n.Cluster().Leads() })
	isDrained := func() bool {
		return slices.ContainsFunc(other.Cluster().Members(), func(m membership.Member) bool { return m.Node == "node-1" && !m.DrainedSince.IsZero() })
	}
	other.Await("the drain is known", isDrained)
	n.Stop()
	other.Await("the stop is known", func() bool { return other.Alive() == 2 })
	if !isDrained() {
		t.Error("the stopped node is not shown as drained")
	}
	n = n.Again()
	if s := statusOf(n); s.Ready || s.WaitingCode != "drained" {
		t.Errorf("after a restart: ready is %t with the code %q, want false with drained", s.Ready, s.WaitingCode)
	}

	n.Await("all members", func() bool { return n.Alive() == 3 })
	nodes[1].Stop()
	nodes[2].Stop()
	awaitReady(n)
	awaitDrain(n, func(s api.DrainState) bool { return s.WaitsFor == "another gateway to become ready" })
	nodes[1] = nodes[1].Again()
	n.Await("unreadiness", func() bool { return !statusOf(n).Ready })
	nodes[1].Stop()
	n.MustCall(http.MethodPost, "/v1/undrain", "{}", nil)
	awaitReady(n)
}

func TestDrainedInstanceServesWhileItsServiceHasNoOther(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := readyVoters(t)
	awaitAnswer := func(name string) {
		nodes[2].Await("an answer of "+name, func() bool {
			_, body := nodes[2].Get("/")
			return strings.Contains(body, name)
		})
	}
	announceAt(t, nodes[0], "shop", backend(t, "first"), nodes)
	announceAt(t, nodes[1], "shop", backend(t, "second"), nodes)
	mustDrain(t, nodes[0], false)
	nodes[1].MustCall(http.MethodPost, "/v1/instances/shop/node-2/drain", "{}", nil)
	awaitDrain(nodes[0], func(s api.DrainState) bool { return strings.Contains(s.WaitsFor, "a usable instance of shop") })
	awaitAnswer("first")
	announceAt(t, nodes[2], "shop", backend(t, "third"), nodes)
	awaitDrain(nodes[0], isDone)
	awaitAnswer("third")
}

func TestDrainEndsStreamsThroughOtherNodes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	nodes := readyVoters(t)
	release := make(chan struct{})
	announceAt(t, nodes[0], "feed", startStreamBackend(t, release), nodes)
	socket := connectionKinds[0].open(t, '1', nodes[1].Addresses()["http"])
	download := connectionKind{method: "GET"}.open(t, '1', nodes[2].Addresses()["http"])
	announceAt(t, nodes[1], "feed", backend(t, "second"), nodes)
	mustDrain(t, nodes[0], false)
	if got := socket(); got != closeFrame {
		t.Errorf("the WebSocket ended with %q, want a close frame", got)
	}
	awaitDrain(nodes[0], func(s api.DrainState) bool {
		return strings.Contains(s.WaitsFor, "node-3") && strings.Contains(s.WaitsFor, "feed/node-1")
	})
	close(release)
	if got := download(); got != "last" {
		t.Errorf("the download ended with %q, want last", got)
	}
	awaitDrain(nodes[0], isDone)
	if _, body := nodes[0].Get("/"); !strings.Contains(body, "second") {
		t.Errorf("the drained node answered %q, want the second instance", body)
	}
}

func TestDrainEndsSubscriptionsAndWaitsForRequestsInEachProtocol(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	release := make(chan struct{})
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "shop.example.com")
	c := agenttest.Config(t, 1)
	c.HTTPS, c.HTTP3 = "127.0.0.1:0", "127.0.0.1:0"
	c.Certificates = []certs.Location{{Cert: file(t, "shop.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}}
	c.ConfigFiles = []string{file(t, "gateway.yaml", fmt.Sprintf("routes: {all: {path: /, upgrades: [SPDY/3.1], backends: [%q]}}", startStreamBackend(t, release)))}
	n := agenttest.Run(t, c)
	listeners := map[rune]string{'1': "http", '2': "http", '3': "http3"}
	checks := map[bool][]func(){}
	for _, k := range connectionKinds {
		for _, protocol := range k.protocols {
			rest := k.open(t, protocol, n.Addresses()[listeners[protocol]])
			ended := make(chan string, 1)
			go func() { ended <- rest() }() // at once, because closing a QUIC connection discards what is unread
			checks[k.subscribes] = append(checks[k.subscribes], func() {
				if got, want := testutil.Receive(t, "the end", ended), k.end("drain"); got != want {
					t.Errorf("%s in HTTP/%c ended with %q, want %q", k.name, protocol, got, want)
				}
			})
		}
	}
	mustDrain(t, n, true)
	for _, check := range checks[true] {
		check()
	}
	awaitDrain(n, func(s api.DrainState) bool { return s.WaitsFor == "the requests in progress" })
	close(release)
	for _, check := range checks[false] {
		check()
	}
	testutil.Contains(t, strings.Join(awaitDrain(n, isDone).Unmoved, "\n"), "no other node is ready")
}

func leave(n *agenttest.Node, query string, accept ...string) error {
	_, err := n.Call(http.MethodPost, "/v1/leave"+query, map[string]any{"accept": accept}, nil)
	return err
}

// startApplicationHost returns a gateway, and a node without one.
func startApplicationHost(t *testing.T) (gateway, host *agenttest.Node) {
	gateway = agenttest.Start(t, 1)[0]
	config := agenttest.Config(t, 2)
	config.Join = []string{gateway.Token("edge")}
	config.NoGateway, config.HTTP = true, ""
	host = agenttest.Run(t, config)
	awaitReady(host)
	return gateway, host
}

func wantUndrained(t *testing.T, n *agenttest.Node, when string) {
	t.Helper()
	var state api.DrainState
	if n.MustCall(http.MethodGet, "/v1/drain", nil, &state); !state.Since.IsZero() {
		t.Errorf("%s: the node is drained: %+v", when, state)
	}
}

func TestLeaveIsRefusedLikeADrain(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	gateway, host := startApplicationHost(t)
	announceAt(t, host, "solo", backend(t, "solo"), []*agenttest.Node{gateway})
	_, err := host.Call(http.MethodPost, "/v1/leave", "{}", nil)
	testutil.ErrorContains(t, err, "--accept last_instance:solo")
	wantUndrained(t, host, "after a refusal")
	if err := leave(host, "", "last_instance:solo"); err != nil {
		t.Error(err)
	}
}

func TestLeaveWaitsForRequests(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	gateway, host := startApplicationHost(t)
	arrived := make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-r.Context().Done()
		}
	}))
	t.Cleanup(slow.Close)
	announceAt(t, host, "solo", slow.URL, []*agenttest.Node{gateway})
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+gateway.Addresses()["http"]+"/slow", nil)
	go agenttest.Client.Do(request)
	<-arrived

	left := make(chan error, 1)
	go func() { left <- leave(host, "", "last_instance:solo") }()
	awaitDrain(host, func(s api.DrainState) bool { return s.WaitsFor != "" })
	host.MustCall(http.MethodPost, "/v1/undrain", "{}", nil)
	testutil.ErrorContains(t, <-left, "the node stays in its cluster")

	if err := leave(host, "?timeout=100ms", "last_instance:solo"); err == nil {
		t.Fatal("the node has left with a request in flight")
	}
	wantUndrained(t, host, "after a timeout")
}

func TestDrainedNodeLeavesAndReturnsUndrained(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	gateway, host := startApplicationHost(t)
	announceAt(t, host, "solo", backend(t, "solo"), []*agenttest.Node{gateway})
	if refusal := drain(host, false, "last_instance:solo"); refusal != "" {
		t.Fatal(refusal)
	}
	host.MustCall(http.MethodPost, "/v1/leave", "{}", nil)
	host.Stop()
	host.Config.Join = []string{gateway.Token("edge")}
	wantUndrained(t, host.Again(), "after its return")
}
