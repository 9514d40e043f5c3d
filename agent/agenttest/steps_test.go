package agenttest_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/cluster"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

var refusingStep = gateway.StepFactory{Name: "refuse", New: gateway.WithSettings(func(s struct{ Status int }) (exchange.Step, error) {
	if s.Status < 400 {
		return exchange.Step{}, errors.New("status must be an error")
	}
	return exchange.Step{Request: func(x *exchange.Exchange) bool {
		x.Fail(exchange.Problem{Status: s.Status, Code: "refused"})
		return false
	}}, nil
})}

func routeWithStep(path string, status int) string {
	return fmt.Sprintf(`{"path":%q,"respond":{},"steps":[{"name":"refuse","config":{"status":%d}}]}`, path, status)
}

func TestCustomStepsInACluster(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	var nodes []*agenttest.Node
	add := func(role string, change func(*agent.Config)) *agenttest.Node {
		config := agenttest.Config(t, len(nodes)+1)
		if change(&config); len(nodes) > 0 {
			config.Join = []string{nodes[0].Token(role)}
		}
		nodes = append(nodes, agenttest.Run(t, config))
		return nodes[len(nodes)-1]
	}
	for range 3 {
		add("voter", func(c *agent.Config) { c.Steps = []gateway.StepFactory{refusingStep} })
	}
	bare := add("edge", func(c *agent.Config) { c.NoGateway, c.HTTP = true, "" })
	// awaitSteps waits until all nodes know how many steps each gateway has.
	awaitSteps := func(counts ...int) {
		for _, n := range nodes {
			n.Await(fmt.Sprint("three voters with these numbers of steps: ", counts), func() bool {
				members := n.Members() // sorted by name
				if len(members) != len(nodes) || n.Alive() != len(nodes) || n.Voters() != 3 {
					return false
				}
				for i, want := range counts {
					var facts cluster.NodeFacts
					if _, err := n.Call(http.MethodGet, "/v1/kv/gateway/nodes/"+members[i].ID, nil, &facts); err != nil || len(facts.Steps) != want {
						return false
					}
				}
				return true
			})
		}
	}
	refused := func(n *agenttest.Node, target, value, want string) {
		t.Helper()
		if status, err := n.CallWithQuorum(http.MethodPut, "/v1/kv/gateway/routes/"+target, value, nil); status != 422 || !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("%s: got %d, want 422 with %q: %v", n.Config.Node, status, want, err)
		}
	}
	serves := func(n *agenttest.Node, want int) {
		t.Helper()
		if status, body := n.Get("/r"); status != want {
			t.Fatalf("%s: got %d, want %d: %s", n.Config.Node, status, want, body)
		}
	}
	lead := func(leader *agenttest.Node) {
		leader.Await("leadership", func() bool {
			if leader.Leader() == leader.Config.Node {
				return true
			}
			_, _ = leader.Call(http.MethodPost, "/v1/raft/transfer-leadership", map[string]any{"node": leader.Config.Node}, nil) // it is repeated
			return false
		})
	}
	awaitSteps(1, 1, 1, 0)

	// A node without a gateway needs no steps.
	refused(bare, "r", routeWithStep("/r", 200), "status must be an error")
	refused(bare, "r?dryRun=1", routeWithStep("/r", 200), "status must be an error")
	refused(bare, "r", `{"path":"/r","respond":{},"steps":[{"name":"other"}]}`, "missing on nodes node-1, node-2, node-3")
	bare.Set("gateway/routes/r", routeWithStep("/r", 418), "all")
	for _, n := range nodes[:3] {
		serves(n, 418)
	}
	tokenCannotShadow(t, nodes[0], bare)

	// The next leader validates, too. A stopped gateway does not count.
	lead(nodes[0])
	nodes[0].Stop()
	nodes[1].Set("gateway/routes/r", routeWithStep("/r", 451), "all")
	refused(nodes[2], "r", routeWithStep("/r", 200), "status must be an error")

	// The gateway returns without the step, first as a follower and then as the leader.
	nodes[0].Config.Steps = nil
	nodes[0] = nodes[0].Again()
	awaitSteps(0, 1, 1, 0)
	for i, leader := range []*agenttest.Node{nodes[1], nodes[0]} {
		lead(leader)
		refused(nodes[2], "r", routeWithStep("/r", 418), "missing on node node-1")
		nodes[2].Set("gateway/routes/other", fmt.Sprintf(`{"path":"/other/%d","respond":{}}`, i), "all")
		serves(nodes[0], 503)
		serves(nodes[1], 451)
	}
	nodes[2].MustCall(http.MethodDelete, "/v1/kv/gateway/routes/r?wait=all", nil, nil)
	serves(nodes[0], 404)
}

// tokenCannotShadow checks that a node that doesn't know a step still protects the route /r from tokens for other keys.
func tokenCannotShadow(t *testing.T, voter, n *agenttest.Node) {
	t.Helper()
	var token api.NewAccess
	voter.MustCall(http.MethodPost, "/v1/access", api.AccessRequest{Name: "team", Role: "write", Prefixes: []string{"gateway/routes/team"}}, &token)
	n.Await("the token", func() bool {
		var list api.AccessList
		n.MustCall(http.MethodGet, "/v1/access", nil, &list)
		return len(list.Tokens) == 1
	})
	for _, value := range []string{`{"path":"/r","order":-1,"respond":{}}`, strings.Replace(routeWithStep("/r", 400), "{", `{"order":-1,`, 1)} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+n.Addresses()["admin"]+"/v1/kv/gateway/routes/team", strings.NewReader(value))
		request.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token.Secret}}
		response, err := agenttest.Client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		if response.Body.Close(); response.StatusCode != 403 || !strings.Contains(string(body), "would take requests") {
			t.Errorf("%s: got %d, want 403: %s", value, response.StatusCode, body)
		}
	}
}
