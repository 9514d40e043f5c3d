package nodeauth_test

import (
	"context"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

// insecure returns a voter and an edge of a cluster without TLS.
func insecure(t *testing.T) (voter, edge *nodeauth.Identity) {
	t.Helper()
	voter = foundAt(t, nodeauth.Options{Node: nodeID(1), Insecure: true})
	edge = nodeauth.PlainEdge(voter, nodeID(2))
	return voter, edge
}

func TestProtocolsRequireRolesWithoutTLS(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *testNetwork) {
		voter, edge := insecure(t)
		for _, protocol := range protocols {
			for _, test := range []struct {
				name           string
				server, client *nodeauth.Identity
				may            []string
			}{
				{"voter to voter", voter, voter, protocols},
				{"edge to voter", voter, edge, without(protocols, nodeauth.ProtocolRaft)},
				{"voter to edge", edge, voter, without(protocols, nodeauth.ProtocolRaft)},
			} {
				o := shake(t, test.server, protocols, as(test.client, protocol))
				if want := slices.Contains(test.may, protocol); want != (o.server == nil && o.client == nil) {
					t.Errorf("%s, %s: server %v, client %v, want success: %v", test.name, protocol, o.server, o.client, want)
				} else if want && (o.protocol != protocol || o.node != test.client.Node() || o.answer != test.server.Node()) {
					t.Errorf("%s, %s: protocol %q, node %q, answer %q", test.name, protocol, o.protocol, o.node, o.answer)
				}
			}
		}
	})
}

func TestClientGetsRefusalWithoutTLS(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		voter, edge := insecure(t)
		o := shake(t, voter, protocols, as(edge, nodeauth.ProtocolRaft))
		testutil.ErrorContains(t, o.server, "role edge", "only role voter")
		testutil.ErrorContains(t, o.client, "the node refused the connection", "role edge", "only role voter")
		o = shake(t, voter, []string{nodeauth.ProtocolPeer}, as(edge, nodeauth.ProtocolSpread))
		testutil.ErrorContains(t, o.client, `"gv-spread/1": is not available`)
		o = shake(t, voter, protocols, func(ctx context.Context, conn net.Conn) (net.Conn, string, error) {
			return edge.Client(ctx, conn, nodeauth.ProtocolPeer, nodeID(7))
		})
		testutil.ErrorContains(t, o.client, nodeID(1)+" answered", "want node "+nodeID(7))
		// Only one side uses TLS.
		secure := found(t, 3)
		o = shake(t, voter, protocols, as(secure, nodeauth.ProtocolPeer))
		testutil.ErrorContains(t, o.client)
		testutil.ErrorContains(t, o.server, "--insecure")
		o = shake(t, secure, protocols, as(voter, nodeauth.ProtocolPeer))
		testutil.ErrorContains(t, o.client)
		testutil.ErrorContains(t, o.server, "TLS")
	})
}

func TestWithoutTLSOnlyLoopbackIsAllowed(t *testing.T) {
	voter, _ := insecure(t)
	for _, good := range []string{"127.0.0.1:7946", "127.8.9.1:1", "[::1]:7946", "localhost:7946", "127.0.0.1", "[::ffff:127.0.0.1]:1"} {
		if err := voter.CheckAddress(good); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range []string{"10.0.0.1:7946", "0.0.0.0:7946", ":7946", "[::]:7946", "example.com:1", "localhost.example.com:1", "", "[fe80::1]:1"} {
		testutil.ErrorContains(t, voter.CheckAddress(bad), "is not loopback", "--insecure")
		if err := found(t, 1).CheckAddress(bad); err != nil {
			t.Error("with TLS:", err)
		}
	}
	near, far := connectedAt(t, "10.0.0.1")
	_, _, err := voter.Client(t.Context(), near, nodeauth.ProtocolPeer, "")
	testutil.ErrorContains(t, err, "10.0.0.1", "is not loopback")
	_, _, _, err = voter.Server(t.Context(), far, protocols)
	testutil.ErrorContains(t, err, "10.0.0.1", "is not loopback")
}

// Bytes that follow the first line in the same packet belong to the protocol.
func TestHandshakeReadsNoProtocolBytes(t *testing.T) {
	voter, _ := insecure(t)
	near, far := connected(t)
	near.Write([]byte("grapevine gv-peer/1 " + nodeID(2) + " edge\nand more"))
	conn, protocol, node, err := voter.Server(t.Context(), far, protocols)
	if err != nil || protocol != nodeauth.ProtocolPeer || node != nodeID(2) {
		t.Fatal(protocol, node, err)
	}
	b := make([]byte, 8)
	if _, err := io.ReadFull(conn, b); err != nil || string(b) != "and more" {
		t.Errorf("%q, %v", b, err)
	}
	if peer, known := nodeauth.PeerOf(conn); !known || peer != (nodeauth.Peer{Node: nodeID(2), Role: nodeauth.Edge}) {
		t.Error(peer, known)
	}
}

func TestJoinWithoutTLS(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		host := n.network.Host("127.0.0.1")
		listener, err := host.Listen(7946)
		if err != nil {
			t.Fatal(err)
		}
		first := &testNode{id: foundAt(t, nodeauth.Options{Node: nodeID(1), Insecure: true}), host: host, addr: "127.0.0.1:7946", records: map[string]nodeauth.TokenRecord{}}
		first.joinServer = nodeauth.NewJoinServer(nodeauth.JoinServerOptions{Self: first.id, Token: first.token, Use: first.use})
		serve(t, listener, first)
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Voter, Uses: 1})
		id, _, err := n.join(2, nodeauth.Options{Insecure: true}, nodeauth.Joining{Token: token, Dial: host.Dial})
		if err != nil || id.Role() != nodeauth.Voter || !id.Insecure() || first.id.Verify(signed(id.Authority(), 1)) != nil {
			t.Errorf("%v, %v", id, err)
		}
		_, _, err = n.join(3, nodeauth.Options{Insecure: true}, nodeauth.Joining{Token: token, Dial: host.Dial})
		wantRefusal(t, err, nodeauth.ReasonUsedUp)
		_, _, err = n.join(3, nodeauth.Options{Insecure: true}, nodeauth.Joining{Token: token, Seeds: []string{"10.0.0.1:7946"}, Dial: host.Dial})
		testutil.ErrorContains(t, err, "is not loopback")
		// The CA of an impostor does not match the token.
		other, err := n.network.Host("127.0.0.2").Listen(7946)
		if err != nil {
			t.Fatal(err)
		}
		second := &testNode{id: foundAt(t, nodeauth.Options{Node: nodeID(9), Insecure: true}), host: host, records: map[string]nodeauth.TokenRecord{}}
		second.joinServer = nodeauth.NewJoinServer(nodeauth.JoinServerOptions{Self: second.id, Token: first.token, Use: first.use})
		serve(t, other, second)
		_, _, err = n.join(3, nodeauth.Options{Insecure: true}, nodeauth.Joining{Token: token, Seeds: []string{"127.0.0.2:7946"}, Dial: host.Dial})
		wantRefusal(t, err, nodeauth.ReasonCluster)
	})
}

func TestContextEndsHandshakeWithoutTLS(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *testNetwork) {
		voter, _ := insecure(t)
		near, _ := connected(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		_, _, err := voter.Client(ctx, near, nodeauth.ProtocolPeer, "")
		testutil.ErrorContains(t, err, "deadline")
		if took := time.Since(start); took != time.Second {
			t.Errorf("took %s", took)
		}
	})
}
