package nodeauth_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// nodeID returns a readable node id for a number.
func nodeID(n int) string { return fmt.Sprintf("01h%023d", n) }

// found founds a cluster in memory. Its first node has number n.
func found(t testing.TB, n int) *nodeauth.Identity {
	t.Helper()
	return foundAt(t, nodeauth.Options{Node: nodeID(n)})
}

func foundAt(t testing.TB, o nodeauth.Options) *nodeauth.Identity {
	t.Helper()
	id, err := nodeauth.Bootstrap(o)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// pass advances the fake time.
func pass(d time.Duration) {
	if time.Now().Year() > 2100 {
		panic("pass works only in fake time")
	}
	<-time.After(d)
}

// inBubble runs f in fake time, which begins on 2000-01-01.
func inBubble(t *testing.T, f func(t *testing.T, n *testNetwork)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, &testNetwork{t: t, network: memnet.New(1)}) })
}

// testNetwork is a network of nodes that serve gv-join/1 and gv-peer/1.
type testNetwork struct {
	t       *testing.T
	network *memnet.Network
}

// testNode is a node of the network.
type testNode struct {
	id   *nodeauth.Identity
	host *memnet.Host
	addr string
	// mu guards records, the tokens that the node knows.
	mu         sync.Mutex
	records    map[string]nodeauth.TokenRecord
	joinServer *nodeauth.JoinServer
}

// startNode starts a node at 10.0.0.n. change modifies the options of its Join server.
func (n *testNetwork) startNode(number int, id *nodeauth.Identity, change func(*nodeauth.JoinServerOptions)) *testNode {
	n.t.Helper()
	address := fmt.Sprintf("10.0.0.%d", number)
	r := &testNode{id: id, host: n.network.Host(address), addr: address + ":7946", records: map[string]nodeauth.TokenRecord{}}
	o := nodeauth.JoinServerOptions{Self: id, Token: r.token, Seeds: func() []string { return []string{r.addr} }}
	if change != nil {
		change(&o)
	}
	r.joinServer = nodeauth.NewJoinServer(o)
	listener, err := r.host.Listen(7946)
	if err != nil {
		n.t.Fatal(err)
	}
	serve(n.t, listener, r)
	return r
}

func (r *testNode) token(id string) (nodeauth.TokenRecord, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	record, known := r.records[id]
	return record, known
}

func (r *testNode) set(record nodeauth.TokenRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records[record.ID] = record
}

// use records a use of a token, as the cluster's log does.
func (r *testNode) use(_ context.Context, id, node string, key nodeauth.PublicKey) error {
	record, _ := r.token(id)
	used, changed, err := record.UseBy(node, key, time.Now())
	if changed {
		r.set(used)
	}
	return err
}

// issue creates a token that the node knows, with the node's address.
func (r *testNode) issue(t *testing.T, o nodeauth.TokenOptions) nodeauth.Token {
	t.Helper()
	if o.Seeds == nil {
		o.Seeds = []string{r.addr}
	}
	token, record, err := r.id.Cluster().NewToken(o)
	if err != nil {
		t.Fatal(err)
	}
	r.set(record)
	return token
}

// serve serves the JoinServer on both of its protocols, like package mux.
func serve(t *testing.T, l net.Listener, r *testNode) {
	ctx, cancel := context.WithCancel(context.Background())
	shaken := &queue{l, make(chan net.Conn), ctx}
	server := r.joinServer.Server()
	var workers sync.WaitGroup
	workers.Go(func() { server.Serve(shaken) })
	workers.Go(func() {
		for {
			raw, err := l.Accept()
			if err != nil {
				return
			}
			workers.Go(func() {
				conn, _, _, err := r.id.Server(ctx, raw, []string{nodeauth.ProtocolJoin, nodeauth.ProtocolPeer})
				if err != nil {
					raw.Close()
					return
				}
				select {
				case shaken.conns <- conn:
				case <-ctx.Done():
					raw.Close()
				}
			})
		}
	})
	t.Cleanup(func() {
		cancel()
		l.Close()
		server.Close()
		workers.Wait()
	})
}

type queue struct {
	net.Listener
	conns chan net.Conn
	ctx   context.Context
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.ctx.Done():
		return nil, net.ErrClosed
	}
}

// join makes a node at 10.0.0.n join.
func (n *testNetwork) join(number int, o nodeauth.Options, j nodeauth.Joining) (*nodeauth.Identity, []string, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Minute)
	defer cancel()
	o.Node = nodeID(number)
	if j.Dial == nil {
		j.Dial = n.network.Host(fmt.Sprintf("10.0.0.%d", number)).Dial
	}
	return nodeauth.Join(ctx, o, j)
}

// admit joins a node in memory, and fails the test if it is refused.
func (n *testNetwork) admit(number int, token nodeauth.Token) *nodeauth.Identity {
	n.t.Helper()
	id, _, err := n.join(number, nodeauth.Options{}, nodeauth.Joining{Token: token})
	if err != nil {
		n.t.Fatal(err)
	}
	return id
}

// cluster starts a voter and an edge of one cluster.
func (n *testNetwork) cluster() (voter, edge *testNode) {
	n.t.Helper()
	voter = n.startNode(1, found(n.t, 1), nil)
	edge = n.startNode(2, n.admit(2, voter.issue(n.t, nodeauth.TokenOptions{Role: nodeauth.Edge})), nil)
	return voter, edge
}

func wantRefusal(t *testing.T, err error, reason nodeauth.Reason) {
	t.Helper()
	var refusal *nodeauth.Refusal
	if !errors.As(err, &refusal) || refusal.Reason != reason {
		t.Errorf("error %v, want a refusal for %s", err, reason)
	}
}

func identityFile(t *testing.T) string { return filepath.Join(t.TempDir(), "identity.pem") }

func logger(l *testutil.Log) *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }
