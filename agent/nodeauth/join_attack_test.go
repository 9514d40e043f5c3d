package nodeauth_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestEdgeTokenCannotAdmitVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		first.joinServer.Use = first.use
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})
		lying := token
		lying.Role = nodeauth.Voter // changed only on the client's side
		_, _, err := n.join(2, nodeauth.Options{}, nodeauth.Joining{Token: lying, Role: nodeauth.Voter})
		wantRefusal(t, err, nodeauth.ReasonRole)
	})
}

// The id of a record is only the beginning of the secret's hash. The whole hash must match.
func TestSecretMustMatchWholeHash(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})
		record, _ := first.token(token.ID())
		record.Hash[31]++
		first.set(record)
		_, err := nodeauth.AskToJoin(t.Context(), n.knock(2, first, nodeauth.ProtocolJoin), requestOf(t, 2, token, nodeauth.Edge))
		wantRefusal(t, err, nodeauth.ReasonUnknown)
	})
}

// Anyone can send join requests, so their log lines are limited.
func TestStrangersDontFloodTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		log := new(testutil.Log)
		first := n.startNode(1, found(t, 1), func(o *nodeauth.JoinServerOptions) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) })
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge})
		token.Secret[0]++
		knock := func() {
			_, err := nodeauth.AskToJoin(t.Context(), n.knock(2, first, nodeauth.ProtocolJoin), requestOf(t, 2, token, nodeauth.Edge))
			wantRefusal(t, err, nodeauth.ReasonUnknown)
		}
		for range 50 {
			knock()
		}
		<-time.After(time.Minute)
		knock()
		if told := strings.Count(log.String(), "join refused"); told != 2 || !strings.Contains(log.String(), "others=49") {
			t.Errorf("%d log lines for 51 requests:\n%s", told, log)
		}
	})
}

// intercept starts a man in the middle between a node and its seed. It belongs to another cluster, and records the
// request that it gets.
func (n *testNetwork) intercept(number int, id *nodeauth.Identity) (addr string, heard *testutil.Log) {
	host := n.network.Host(fmt.Sprintf("10.0.0.%d", number))
	listener, err := host.Listen(7946)
	if err != nil {
		n.t.Fatal(err)
	}
	heard = new(testutil.Log)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			}
			if conn, _, _, err := id.Server(context.Background(), raw, protocols); err == nil {
				io.Copy(heard, conn)
			}
			raw.Close()
		}
	}()
	n.t.Cleanup(func() {
		listener.Close()
		<-done
	})
	return listener.Addr().String(), heard
}

func TestInterceptedJoinDoesNotRevealSecret(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		addr, heard := n.intercept(7, found(t, 7))
		first := n.startNode(1, found(t, 1), nil)
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{addr, first.addr}})
		if _, _, err := n.join(2, nodeauth.Options{}, nodeauth.Joining{Token: token}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(3)}, nodeauth.Joining{Token: token, Seeds: []string{addr}, Dial: n.network.Host("10.0.0.3").Dial})
		testutil.ErrorContains(t, err, addr, "not signed by CA "+token.CA.String(), "the connection is intercepted")
		if heard.String() != "" {
			t.Errorf("it heard %q", heard)
		}
	})
}

// An attacker presents the true CA certificate together with a certificate that this CA did not sign.
func TestForgedCertificateChainIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		first := n.startNode(1, found(t, 1), nil)
		addr, heard := n.intercept(7, nodeauth.Forge(t, found(t, 7), first.id))
		token := first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{addr}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(3)}, nodeauth.Joining{Token: token, Dial: n.network.Host("10.0.0.3").Dial})
		testutil.ErrorContains(t, err, addr, "unknown authority")
		if heard.String() != "" {
			t.Errorf("it heard %q", heard)
		}
	})
}

// A voter's token is only sent to voters. An edge that is asked first only returns the voters' addresses.
func TestVoterTokenIsOnlySentToVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		voter, edge := n.cluster()
		voter.joinServer.Use = voter.use
		token := voter.issue(t, nodeauth.TokenOptions{Role: nodeauth.Voter, Seeds: []string{edge.addr}})
		record, _ := voter.token(token.ID())
		edge.set(record)
		edge.joinServer.Forward = func(context.Context, *nodeauth.JoinRequest) (*nodeauth.JoinResponse, error) {
			t.Error("the edge got the request")
			return nil, errors.New("no")
		}
		edge.joinServer.Voters = func() []string { return []string{"bad address", voter.addr} }
		id := n.admit(3, token)
		if id.Role() != nodeauth.Voter || id.Authority() == nil {
			t.Errorf("%v", id.Self())
		}
		// An edge that pretends to be a voter does not get the token either.
		edge.joinServer.Voters = func() []string { return []string{edge.addr} }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(4)}, nodeauth.Joining{Token: token, Dial: n.network.Host("10.0.0.4").Dial})
		wantRefusal(t, err, nodeauth.ReasonVoter)
		// If it gets the request anyway, it refuses it.
		_, err = nodeauth.AskToJoin(t.Context(), n.knock(5, edge, nodeauth.ProtocolJoin), requestOf(t, 5, token, nodeauth.Voter))
		wantRefusal(t, err, nodeauth.ReasonVoter)
	})
}

// Even a member may send an invalid response.
func TestJoinResponsesAreVerified(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		voter, edge := n.cluster()
		stranger := found(t, 9)
		token := voter.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{edge.addr}})
		good := func(request *nodeauth.JoinRequest) *nodeauth.JoinResponse {
			answer, err := nodeauth.AskToJoin(t.Context(), n.knock(50, voter, nodeauth.ProtocolJoin), request)
			if err != nil {
				t.Fatal(err)
			}
			return answer
		}
		for i, test := range []struct {
			spoil func(*nodeauth.JoinResponse)
			want  string
		}{
			{func(a *nodeauth.JoinResponse) { a.CA = stranger.Cluster().Certificate() }, "its CA is not"},
			{func(a *nodeauth.JoinResponse) { a.CA = nil }, "its CA is not"},
			{func(a *nodeauth.JoinResponse) { a.Certificate = nil }, "malformed"},
			{func(a *nodeauth.JoinResponse) { a.Certificate = a.CA }, "role"},
			{func(a *nodeauth.JoinResponse) {
				a.Certificate = good(requestOf(t, 40, token, nodeauth.Edge)).Certificate
			}, "matches no certificate"},
			{func(a *nodeauth.JoinResponse) { a.GossipKeys = nil }, "gossip keys"},
			{func(a *nodeauth.JoinResponse) { a.GossipKeys = [][]byte{make([]byte, 16)} }, "16 bytes"},
			{func(a *nodeauth.JoinResponse) { a.CAKey = make([]byte, 31) }, "CA key: has 31 bytes"},
			{func(a *nodeauth.JoinResponse) { a.CAKey = make([]byte, 32) }, "matches no certificate"},
		} {
			edge.joinServer.Forward = func(_ context.Context, request *nodeauth.JoinRequest) (*nodeauth.JoinResponse, error) {
				answer := good(request)
				test.spoil(answer)
				return answer, nil
			}
			path := identityFile(t)
			_, _, err := n.join(10+i, nodeauth.Options{Path: path}, nodeauth.Joining{Token: token})
			testutil.ErrorContains(t, err, "answer", test.want)
			if _, err := nodeauth.Open(nodeauth.Options{Path: path, Node: nodeID(10 + i)}); !errors.Is(err, nodeauth.ErrNoMember) {
				t.Errorf("%s: after the refused response: %v", test.want, err)
			}
		}
		edge.joinServer.Forward = func(_ context.Context, request *nodeauth.JoinRequest) (*nodeauth.JoinResponse, error) {
			answer := good(request)
			answer.Seeds = make([]string, 100_000)
			return answer, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: nodeID(30)}, nodeauth.Joining{Token: token, Dial: n.network.Host("10.0.0.30").Dial})
		testutil.ErrorContains(t, err, "more than 262144 bytes")
	})
}

// After the time limit for a silent seed, the next one is asked.
func TestSilentSeedIsSkipped(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		silent, err := n.network.Host("10.0.0.7").Listen(7946)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		first := n.startNode(1, found(t, 1), nil)
		start := time.Now()
		n.admit(2, first.issue(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"10.0.0.7:7946", first.addr}}))
		if took := time.Since(start); took > 31*time.Second {
			t.Errorf("took %s", took)
		}
	})
}
