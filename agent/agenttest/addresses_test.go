package agenttest_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/internal/testing/testutil"
)

// restartAt crashes nodes at the same time, and starts each with the IP at its index.
func restartAt(nodes []*agenttest.Simulated, ips ...string) {
	for _, n := range nodes {
		n.Crash()
	}
	for i, n := range nodes {
		n.IP = ips[i]
		n.Start()
	}
}

// rotateAddresses restarts each node at the address of the next one.
func rotateAddresses(nodes ...*agenttest.Simulated) {
	var ips []string
	for i := range nodes {
		ips = append(ips, nodes[(i+1)%len(nodes)].IP)
	}
	restartAt(nodes, ips...)
}

// peersOf returns the IPs and roles of the servers in raft, by the ids of their nodes.
func peersOf(n *agenttest.Simulated) (ips, roles map[string]string) {
	ctx, cancel := within(time.Second)
	defer cancel()
	peers, _ := n.Cluster.Peers(ctx) // none after an error
	ips, roles = map[string]string{}, map[string]string{}
	for _, p := range peers {
		ips[p.ID], _, _ = strings.Cut(p.Address, ":")
		roles[p.ID] = p.Role
	}
	return ips, roles
}

// awaitAddresses waits until raft consists of the nodes, at their current addresses. It calls check meanwhile.
func awaitAddresses(nodes []*agenttest.Simulated, check func(roles map[string]string)) {
	want := map[string]string{}
	for _, n := range nodes {
		want[n.ID] = n.IP
	}
	var ips, roles map[string]string
	nodes[0].Await("the current addresses in raft", 40*time.Second, func() bool {
		ips, roles = peersOf(nodes[0])
		check(roles)
		return maps.Equal(ips, want)
	}, func() any { return ips })
}

// Nodes restart at other addresses, as pods do. Raft gets the new addresses, and every node keeps its role.
func TestNodesChangeAddresses(t *testing.T) {
	testutil.Slow(t)
	for _, tt := range []struct {
		name         string
		nodes, edges int
		move         func(n []*agenttest.Simulated)
	}{
		{"two voters swap", 3, 0, func(n []*agenttest.Simulated) { rotateAddresses(n[0], n[1]) }},
		{"voters and a learner rotate", 4, 0, func(n []*agenttest.Simulated) { rotateAddresses(n...) }},
		{"the only two nodes swap", 2, 0, func(n []*agenttest.Simulated) { rotateAddresses(n...) }},
		{"a voter and an edge swap", 3, 1, func(n []*agenttest.Simulated) { rotateAddresses(n[1], n[3]) }},
		{"all voters are at new addresses", 3, 1, func(n []*agenttest.Simulated) { restartAt(n[:3], "10.0.0.101", "10.0.0.102", "10.0.0.103") }},
		{"a voter returns late", 3, 0, func(n []*agenttest.Simulated) {
			first, second := n[0].IP, n[1].IP
			n[1].Crash()
			restartAt(n[:1], second)
			<-time.After(20 * time.Second)
			restartAt(n[1:2], first)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulate(t, tt.nodes, tt.edges, func(t *testing.T, s *agenttest.Simulation) {
				servers := slices.Clone(s.Nodes[:tt.nodes])
				awaitAddresses(servers, func(map[string]string) {})
				<-time.After(3 * time.Second) // until the nodes have stored their peers
				_, before := peersOf(servers[0])
				tt.move(s.Nodes)
				awaitAddresses(servers, func(roles map[string]string) {
					if len(roles) > 0 && !maps.Equal(roles, before) {
						t.Fatalf("the roles are %v, and were %v", roles, before)
					}
				})
				s.AwaitLeader(20 * time.Second)
				s.Nodes[len(s.Nodes)-1].MustSet("app/a", "1")
				added := s.Add().Joins(servers[0].Token("voter")).Start()
				awaitAddresses(append(servers, added), func(map[string]string) {})
			})
		})
	}
}

// A request for a dead node is not executed by the node that has its address now.
func TestRequestForNodeWhoseAddressWasTaken(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, dead := s.Nodes[0], s.Nodes[1]
		dead.Crash()
		next := s.Add().Joins(voter.Token("edge"))
		next.IP, next.Change = dead.IP, func(o *cluster.Options) {
			o.API = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		}
		next.Start().Await("the voter", time.Minute, func() bool { return next.Leader() != "" })
		for node, want := range map[string]int{dead.Name: http.StatusBadGateway, next.Name: http.StatusOK} {
			other, err := voter.Cluster.Ask(node)
			if err != nil {
				t.Fatal(err)
			}
			got := httptest.NewRecorder()
			if other.ServeHTTP(got, httptest.NewRequest("POST", "/v1/leave", nil)); got.Code != want {
				t.Errorf("%s: %d %s; want %d", node, got.Code, got.Body, want)
			}
		}
	})
}
