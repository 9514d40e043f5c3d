package agenttest_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
)

// An edge may write configuration, but can't change the cluster. Otherwise, an attacker who controls an edge could
// make it a voter.
func TestEdgesCantChangeTheCluster(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		network := memnet.New(1)
		s := agenttest.NewSimulation(t, network, "10.0.0")
		voter := s.Add()
		voter.Change = func(o *cluster.Options) { o.API = http.NotFoundHandler() } // requests that are not refused get 404
		voter.Start()
		s.AwaitLeader(10 * time.Second)
		var dir string
		edge := s.Add().Joins(voter.Token("edge"))
		edge.Change = func(o *cluster.Options) { dir = o.Dir }
		edge.Start()
		edge.Await("membership", 10*time.Second, func() bool { return edge.Alive() == 2 })
		edge.MustSet("app/a", "1")

		ctx, cancel := within(10 * time.Second)
		defer cancel()
		var refused *membership.RefusedError
		if _, _, err := edge.Cluster.CreateToken(ctx, membership.TokenWish{Role: "voter"}); !errors.As(err, &refused) || !strings.Contains(err.Error(), voter.IP) {
			t.Errorf("creating a token on an edge: %v", err)
		}
		if _, err := edge.Cluster.RemoveMember(ctx, voter.Name, true); !errors.As(err, &refused) {
			t.Errorf("revoking a voter on an edge: %v", err)
		}
		if err := edge.Cluster.Demote(ctx, voter.Name); !errors.As(err, &refused) {
			t.Errorf("demoting a voter on an edge: %v", err)
		}
		// A modified edge could skip its own checks and send such requests directly.
		if _, err := edge.Set("cluster/tokens/0123456789abcdef", "{}", 10*time.Second); !errors.As(err, &refused) {
			t.Errorf("writing a token's record on an edge: %v", err)
		}
		if _, err := edge.Delete("cluster/denied/01h", 10*time.Second); !errors.As(err, &refused) {
			t.Errorf("undoing a revocation on an edge: %v", err)
		}
		id, err := nodeauth.Open(nodeauth.Options{Path: filepath.Join(dir, "identity"), Node: edge.ID})
		if err != nil {
			t.Fatal(err)
		}
		for path, body := range map[string]string{
			"/node/voters": `{"verb":"remove","node":"` + edge.ID + `"}`,
			"/v1/tokens":   `{"role":"voter"}`,
			"/v1/leave":    `{}`,
		} {
			if status, answer := postAs(t, network.Host(edge.IP), id, voter.IP, path, body); status != http.StatusConflict || !strings.Contains(answer, "is an edge") {
				t.Errorf("%s: %d %s", path, status, answer)
			}
		}
		probe := `[{"node":"` + edge.ID + `","address":"10.0.0.77:22"}]`
		if _, answer := postAs(t, network.Host(edge.IP), id, voter.IP, "/node/probe", probe); !strings.Contains(answer, "does not know a node at 10.0.0.77:22") {
			t.Errorf("probing an address that is not a node's: %s", answer)
		}
	})
}

// postAs sends a request to a node's peer protocol with the given identity.
func postAs(t *testing.T, host *memnet.Host, id *nodeauth.Identity, ip, path, body string) (int, string) {
	t.Helper()
	return callAs(t, host, id, ip, http.MethodPost, path, body)
}

// callAs is postAs for any method.
func callAs(t *testing.T, host *memnet.Host, id *nodeauth.Identity, ip, method, path, body string) (int, string) {
	t.Helper()
	raw, err := host.Dial(t.Context(), ip+":7946")
	if err != nil {
		t.Fatal(err)
	}
	return callOn(t, raw, id, method, path, body)
}

// callOn is callAs for a connection to a node's port, which it closes.
func callOn(t *testing.T, raw net.Conn, id *nodeauth.Identity, method, path, body string) (int, string) {
	t.Helper()
	defer raw.Close()
	conn, _, err := id.Client(t.Context(), raw, nodeauth.ProtocolPeer, "")
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequest(method, "http://node"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	if err := request.Write(conn); err != nil {
		t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(answer)
}
