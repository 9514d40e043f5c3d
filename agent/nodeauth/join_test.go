package nodeauth_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestJoinAsEdgeAndAsVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		path := identityFile(t)
		edge, joined, err := n.join(2, nodeauth.Options{Path: path}, nodeauth.Joining{
			Token: first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge}), Version: "1.2.3", Address: "10.0.0.2:7946",
		})
		if err != nil {
			t.Fatal(err)
		}
		if edge.Role() != nodeauth.Edge || edge.Node() != nodeID(2) || edge.Authority() != nil || edge.Cluster().ID() != first.id.Cluster().ID() {
			t.Errorf("edge is %v of %s, authority %v", edge.Self(), edge.Cluster().ID(), edge.Authority())
		}
		if fmt.Sprint(joined) != "[10.0.0.1:7946]" {
			t.Errorf("joined %+v", joined)
		}
		if got, want := fmt.Sprint(edge.GossipKeys()), fmt.Sprint(first.id.GossipKeys()); got != want {
			t.Errorf("gossip keys %s, want %s", got, want)
		}
		again, err := nodeauth.Open(nodeauth.Options{Path: path, Node: nodeID(2)})
		if err != nil || again.Self() != edge.Self() {
			t.Errorf("opened %v, %v", again, err)
		}

		first.joinServer.Use = first.use
		voter := n.admit(3, first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Voter}))
		head := signed(voter.Authority(), 7)
		if err := first.id.Verify(head); err != nil {
			t.Error("verify a head signed by the second voter:", err)
		}
		// The new voter can admit others.
		second := n.startNode(3, voter, nil)
		if third := n.admit(4, second.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})); third.Cluster().ID() != edge.Cluster().ID() {
			t.Error("another cluster")
		}
	})
}

func TestVoterTokenAlsoAdmitsEdges(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		first.joinServer.Use = first.use
		id, _, err := n.join(2, nodeauth.Options{}, nodeauth.Joining{Token: first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Voter}), Role: nodeauth.Edge})
		if err != nil || id.Role() != nodeauth.Edge || id.Authority() != nil {
			t.Errorf("%v, %v", id, err)
		}
	})
}

func TestFinalRefusals(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		other := found(t, 9)
		revoked := foundAt(t, nodeauth.Options{Node: nodeID(1), Denied: func(node string) bool { return node == nodeID(5) }})
		first := n.startNode(1, revoked, func(o *nodeauth.JoinServerOptions) {
			o.Holder = func(node string) (nodeauth.PublicKey, bool) { return other.Self().Key, node == nodeID(6) }
		})
		first.joinServer.Use = first.use
		edges := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})
		once := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Uses: 1})
		n.admit(20, once)
		short := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Life: time.Minute})
		long := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Life: time.Hour})
		pass(time.Minute)
		foreign := edges
		foreign.Cluster = other.Cluster().ID()
		for _, test := range []struct {
			number int
			j      nodeauth.Joining
			reason nodeauth.Reason
			text   string
		}{
			{4, nodeauth.Joining{Token: short}, nodeauth.ReasonExpired, "expired at 2000-01-01T00:01:00Z"},
			{4, nodeauth.Joining{Token: once}, nodeauth.ReasonUsedUp, "all 1 uses"},
			{4, nodeauth.Joining{Token: long, Role: nodeauth.Voter}, nodeauth.ReasonRole, "is for edges"},
			{4, nodeauth.Joining{Token: foreign}, nodeauth.ReasonCluster, "belongs to cluster " + revoked.Cluster().ID().String()},
			{5, nodeauth.Joining{Token: long}, nodeauth.ReasonRevoked, nodeID(5) + " was revoked"},
			{6, nodeauth.Joining{Token: long}, nodeauth.ReasonTaken, "member with a different key"},
			{1, nodeauth.Joining{Token: long}, nodeauth.ReasonTaken, "member with a different key"},
			{4, nodeauth.Joining{Token: long, Version: strings.Repeat("v", 101)}, nodeauth.ReasonRequest, "version"},
			{4, nodeauth.Joining{Token: long, Address: "nowhere"}, nodeauth.ReasonRequest, `address "nowhere"`},
		} {
			start := time.Now()
			_, _, err := n.join(test.number, nodeauth.Options{}, test.j)
			wantRefusal(t, err, test.reason)
			testutil.ErrorContains(t, err, test.text)
			if took := time.Since(start); took > time.Second {
				t.Errorf("%s: took %s", test.reason, took)
			}
		}
	})
}

func TestClockDifferenceIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})
		for offset, want := range map[time.Duration]nodeauth.Reason{
			0: "", 29 * time.Minute: "", -29 * time.Minute: "",
			31 * time.Minute: nodeauth.ReasonClock, -31 * time.Minute: nodeauth.ReasonClock,
		} {
			request := requestOf(t, 2, token, nodeauth.Edge)
			request.Time = request.Time.Add(offset)
			_, err := nodeauth.AskToJoin(t.Context(), n.knock(3, first, nodeauth.ProtocolJoin), request)
			if want == "" && err != nil {
				t.Errorf("%s: %v", offset, err)
			} else if want != "" {
				wantRefusal(t, err, want)
				testutil.ErrorContains(t, err, "2000-01-01", "correct them")
			}
		}
	})
}

// A token that no seed knows yet is tried again, but not forever.
func TestUnknownTokenIsRetried(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		token, record, err := first.id.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{first.addr}})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			pass(2 * time.Second)
			first.set(record)
		}()
		n.admit(2, token)

		unknown, _, err := first.id.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{first.addr}})
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		_, _, err = n.join(3, nodeauth.Options{}, nodeauth.Joining{Token: unknown})
		wantRefusal(t, err, nodeauth.ReasonUnknown)
		if took := time.Since(start); took < 5*time.Second || took > time.Minute {
			t.Errorf("gave up after %s", took)
		}
	})
}

func TestJoinRetriesUntilSeedResponds(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		id := found(t, 1)
		token, record, err := id.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"10.0.0.8:7946", "10.0.0.1:7946"}})
		if err != nil {
			t.Fatal(err)
		}
		n.network.Host("10.0.0.8") // nothing listens there
		go func() {
			pass(3 * time.Minute)
			n.startNode(1, id, nil).set(record)
		}()
		log := new(testutil.Log)
		if _, _, err := n.join(2, nodeauth.Options{}, nodeauth.Joining{Token: token, Failed: func(err error) { fmt.Fprintln(log, err) }}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(log.String(), "10.0.0.8:7946") || !strings.Contains(log.String(), "10.0.0.1:7946") {
			t.Errorf("log %s", log)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err = nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(3)}, nodeauth.Joining{
			Token: token, Seeds: []string{"10.0.0.8:7946"}, Dial: n.network.Host("10.0.0.3").Dial,
		})
		testutil.ErrorContains(t, err, "10.0.0.8:7946")
	})
}

// Without a quorum, only admissions that need no agreement work.
func TestJoinWithoutQuorum(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), func(o *nodeauth.JoinServerOptions) {
			o.Use = func(context.Context, string, string, nodeauth.PublicKey) error { return errors.New("no leader") }
		})
		n.admit(2, first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge}))
		for _, o := range []nodeauth.TokenOptions{{Role: nodeauth.Edge, Uses: 5}, {Role: nodeauth.Voter}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(3)}, nodeauth.Joining{Token: first.issue(t, o), Dial: n.network.Host("10.0.0.3").Dial})
			cancel()
			wantRefusal(t, err, nodeauth.ReasonNoQuorum)
			testutil.ErrorContains(t, err, "no leader")
		}
	})
}

func TestEdgeForwardsJoinRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		voter, edge := n.cluster()
		token := voter.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{edge.addr}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(3)}, nodeauth.Joining{Token: token, Dial: n.network.Host("10.0.0.3").Dial})
		cancel()
		wantRefusal(t, err, nodeauth.ReasonVoter)

		edge.joinServer.Forward = func(ctx context.Context, request *nodeauth.JoinRequest) (*nodeauth.JoinResponse, error) {
			if !request.Forwarded {
				t.Error("the request is not marked as forwarded")
			}
			raw, err := edge.host.Dial(ctx, voter.addr)
			if err != nil {
				return nil, err
			}
			conn, _, err := edge.id.Client(ctx, raw, nodeauth.ProtocolPeer, "")
			if err != nil {
				return nil, err
			}
			return nodeauth.AskToJoin(ctx, conn, request)
		}
		_, _, err = n.join(3, nodeauth.Options{}, nodeauth.Joining{Token: token})
		if err != nil {
			t.Error(err)
		}
		// A request is forwarded only once, so two edges can't send it back and forth.
		round := requestOf(t, 4, token, nodeauth.Edge)
		round.Forwarded = true
		_, err = nodeauth.AskToJoin(t.Context(), n.knock(4, edge, nodeauth.ProtocolJoin), round)
		wantRefusal(t, err, nodeauth.ReasonVoter)
		// The edge returns the voter's refusal unchanged.
		_, _, err = n.join(1, nodeauth.Options{}, nodeauth.Joining{Token: token})
		wantRefusal(t, err, nodeauth.ReasonTaken)
	})
}

func TestMemberCannotJoinAnotherCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		a, b := n.startNode(1, found(t, 1), nil), n.startNode(2, found(t, 2), nil)
		o := nodeauth.Options{Path: identityFile(t)}
		id, _, err := n.join(3, o, nodeauth.Joining{Token: a.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})})
		if err != nil {
			t.Fatal(err)
		}
		toB := nodeauth.Joining{Token: b.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})}
		_, _, err = n.join(3, o, toB)
		wantRefusal(t, err, nodeauth.ReasonCluster)
		testutil.ErrorContains(t, err, a.id.Cluster().ID().String(), b.id.Cluster().ID().String(), "--adopt")
		o.Node = nodeID(3)
		if kept, err := nodeauth.Open(o); err != nil || kept.Self() != id.Self() {
			t.Errorf("%v, %v", kept, err)
		}
		toB.Adopt = true
		moved, _, err := n.join(3, o, toB)
		if err != nil || moved.Cluster().ID() != b.id.Cluster().ID() || moved.Self() != id.Self() {
			t.Errorf("%v, %v", moved, err)
		}
		// It may join its own cluster again, with another role.
		b.joinServer.Use = b.use
		risen, _, err := n.join(3, o, nodeauth.Joining{Token: b.issue(t, nodeauth.TokenOptions{Role: nodeauth.Voter})})
		if err != nil || risen.Role() != nodeauth.Voter || risen.Self().Key != id.Self().Key {
			t.Errorf("%v, %v", risen, err)
		}
	})
}

// knock opens a connection from 10.0.0.n that is not authenticated.
func (n *testNetwork) knock(number int, r *testNode, protocol string) net.Conn {
	n.t.Helper()
	raw, err := n.network.Host(fmt.Sprintf("10.0.0.%d", number)).Dial(n.t.Context(), r.addr)
	if err != nil {
		n.t.Fatal(err)
	}
	conn, _, err := nobody(protocol)(n.t.Context(), raw)
	if err != nil {
		n.t.Fatal(err)
	}
	return conn
}

func requestOf(t testing.TB, number int, token nodeauth.Token, role nodeauth.Role) *nodeauth.JoinRequest {
	t.Helper()
	return &nodeauth.JoinRequest{
		Cluster: token.Cluster, Secret: token.Secret, Node: nodeID(number), Role: role,
		Request: nodeauth.NewRequest(t, nodeID(number)), Time: time.Now(),
	}
}
