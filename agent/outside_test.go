package agent_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const shopRoute = `{"path":"/shop","respond":{"body":"shop"}}`

func statusOf(n *agenttest.Node) (s api.Status) {
	n.MustCall(http.MethodGet, "/v1/status", nil, &s)
	return s
}

func awaitReady(n *agenttest.Node) {
	n.Await("readiness", func() bool { return statusOf(n).Ready })
}

// wantOutside checks everything that reports the readiness of a node, and that its gateway still serves shopRoute.
func wantOutside(t *testing.T, n *agenttest.Node, code, why string) {
	t.Helper()
	s := statusOf(n)
	if s.Ready || s.WaitingCode != code {
		t.Errorf("ready is %t with the code %q, want false with %q", s.Ready, s.WaitingCode, code)
	}
	testutil.Contains(t, s.Waiting, why)
	testutil.Contains(t, n.StatusText(), "Not ready: "+why)
	testutil.Contains(t, strings.Join(s.Cluster.Alarms, "\n"), "--join", "A new cluster from what is left")
	for path, want := range map[string]int{"/ready": 503, "/health/ready": 503, "/health/live": 200} {
		if got, _ := n.Call(http.MethodGet, path, nil, nil); got != want {
			t.Errorf("%s of the API: got %d, want %d", path, got, want)
		}
	}
	if n.Config.NoGateway {
		return
	}
	for path, want := range map[string]int{"/ready": 503, "/health/ready": 503, "/ready?verbose": 503, "/health/live": 200, "/shop": 200} {
		if got, _ := n.Get(path); got != want {
			t.Errorf("%s of the proxy: got %d, want %d", path, got, want)
		}
	}
}

func TestNodeThatHasLeftIsUnreadyUntilItJoins(t *testing.T) {
	for _, row := range []struct {
		name             string
		noGateway, adopt bool
	}{
		{name: "its cluster"},
		{name: "without a gateway", noGateway: true},
		{name: "another cluster", adopt: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			if !row.noGateway {
				testutil.Extended(t) // a gateway's leave gives load balancers five seconds
			}
			t.Parallel()
			founder := agenttest.Start(t, 1)[0]
			founder.Set("gateway/routes/shop", shopRoute, "all")
			config := agenttest.Config(t, 2)
			config.Join = []string{founder.Token("edge")}
			if row.noGateway {
				config.NoGateway, config.HTTP = true, ""
			}
			n := agenttest.Run(t, config)
			awaitReady(n)
			n.MustCall(http.MethodPost, "/v1/leave", "{}", nil)
			n.Stop()

			n.Config.Join = nil
			n = n.Again()
			wantOutside(t, n, "not_member", "it has left its cluster")
			n.Stop()

			if row.adopt {
				founder = agenttest.Start(t, 1)[0]
			}
			n.Config.Join = []string{founder.Token("edge")}
			n.Config.Adopt = row.adopt
			n = n.Again()
			awaitReady(n)
			n.Stop()

			n.Config.Join, n.Config.Adopt = nil, false
			awaitReady(n.Again())
		})
	}
}

func TestNodeThatHasLeftIsUnreadyWhileItCannotJoin(t *testing.T) {
	testutil.Extended(t) // a gateway's leave gives load balancers five seconds
	founder := agenttest.Start(t, 1)[0]
	founder.Set("gateway/routes/shop", shopRoute, "all")
	config := agenttest.Config(t, 2)
	config.Join = []string{founder.Token("edge")}
	n := agenttest.Run(t, config)
	awaitReady(n)
	n.MustCall(http.MethodPost, "/v1/leave", "{}", nil)
	n.Stop()
	founder.Stop()

	n = n.Again()
	testutil.Contains(t, statusOf(n).Waiting, "it has not joined its cluster yet")
	n.Stop()

	n.Config.Join = nil
	wantOutside(t, n.Again(), "not_member", "it has left its cluster")
}

func TestRevokedNodeIsUnready(t *testing.T) {
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/routes/shop", shopRoute, "all")
	awaitReady(n)
	// With force-leave, it would depend on chance whether the node receives this key before the others refuse it.
	revocation := kv.Put(kv.Key("cluster/denied/"+statusOf(n).ID), []byte("{}"))
	if _, err := n.Cluster().Propose(t.Context(), kv.Txn{Then: []kv.Op{revocation}}); err != nil {
		t.Fatal(err)
	}
	wantOutside(t, n, "node_revoked", "it was revoked")
	n.Stop()
	wantOutside(t, n.Again(), "node_revoked", "it was revoked")
}

// The node can't tell this case from a fault of the other nodes, which must not take it out of service.
func TestMemberThatOthersRefuseIsReady(t *testing.T) {
	testutil.Slow(t)
	founder := agenttest.Start(t, 1)[0]
	config := agenttest.Config(t, 2)
	config.Join = []string{founder.Token("edge")}
	n := agenttest.Run(t, config)
	awaitReady(n)
	id := statusOf(n).ID
	n.Stop()
	founder.MustCall(http.MethodDelete, "/v1/members/"+id+"?revoke=1", nil, nil)
	awaitReady(n.Again())
}

// An empty node would otherwise take a floating address from the nodes that have the routes.
func TestFounderWithoutItsDiskIsUnreadyAtTheFirstCall(t *testing.T) {
	nodes := agenttest.Start(t, 2)
	nodes[0].Stop()
	nodes[1].Stop()
	nodes[0].Config.DataDir = filepath.Join(t.TempDir(), "data")
	founder := nodes[0].Again()
	awaitReady(founder)

	other := nodes[1].Again()
	founder.Await("a call of its former cluster", founder.Cluster().Sought)
	other.Stop()
	testutil.Contains(t, statusOf(founder).Waiting, "another cluster expects a member")

	founder.Set("gateway/routes/shop", shopRoute, "all")
	awaitReady(founder)
}
