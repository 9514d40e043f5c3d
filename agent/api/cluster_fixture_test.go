package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/kv"
)

// trio is a simulated cluster of three nodes. The API under test runs on edge-1, and edge-3 is dead.
type trio struct {
	// fails is the error of all calls that can fail.
	fails error
	// silent makes calls block until their context is done.
	silent bool
	// receipt is the result of Await; nil: all nodes serve the revision.
	receipt *membership.Receipt
	others  map[string]http.Handler
	// detours has the nodes that don't respond, each with a node that does.
	detours map[string]string

	// mu guards the fields below.
	mu        sync.Mutex
	members   []membership.Member
	tokens    []membership.Token
	nodeState membership.NodeState
	did       []string // the calls, as text
	asker     string   // author of the last call
}

func newTrio() *trio {
	return &trio{
		members: []membership.Member{
			{Node: "edge-1", ID: "01a", Address: "10.0.0.1:7946", Status: "alive", Role: "voter", Version: "0.1.0", Applied: "1.12", Region: "eu", Self: true},
			{Node: "edge-2", ID: "01b", Address: "10.0.0.2:7946", Status: "suspect", Role: "voter", Version: "0.1.0", Applied: "1.12", Region: "eu", Leader: true},
			{Node: "edge-3", ID: "01c", Address: "10.0.0.3:7946", Status: "dead", Role: "voter", Version: "0.1.0", Applied: "1.9", Lag: 3, LagMs: 8100, Region: "us"},
		},
		nodeState: membership.NodeState{Cluster: "c1", Leader: "edge-2", Voters: 3, Reachable: 2, Alarms: []string{"edge-3 has not been heard of for 8s"}},
	}
}

// in makes the API use this cluster.
func (t *trio) in(s *setup) {
	s.Cluster = t
	s.Node = func() api.Node {
		return api.Node{ID: "01a", Name: "edge-1", Version: "0.1.0", Listeners: map[string]string{}}
	}
}

// call records a call and returns its error.
func (t *trio) call(ctx context.Context, format string, args ...any) error {
	if t.silent {
		<-ctx.Done()
		return ctx.Err()
	}
	if t.fails != nil {
		return t.fails
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.did = append(t.did, fmt.Sprintf(format, args...))
	t.asker = operation.Author(ctx)
	return nil
}

func (t *trio) calls() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.did)
}

func (t *trio) NodeState() membership.NodeState { return t.nodeState }

func (t *trio) Stale() bool { return t.nodeState.Stale }

func (t *trio) Members() []membership.Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.members)
}

func (t *trio) Await(ctx context.Context, rev kv.Rev, share operation.Share) membership.Receipt {
	_ = t.call(ctx, "await %s %s", rev, share)
	if t.receipt != nil {
		return *t.receipt
	}
	return membership.Receipt{Nodes: 2, Of: 2, Took: 9 * time.Millisecond, Slowest: "edge-2"}
}

func (t *trio) Read(ctx context.Context) error { return t.call(ctx, "read") }

func (t *trio) Peers(ctx context.Context) ([]membership.Peer, error) {
	if err := t.call(ctx, "peers"); err != nil {
		return nil, err
	}
	var peers []membership.Peer
	for _, m := range slices.Backward(t.Members()) {
		peers = append(peers, membership.Peer{Node: m.Node, ID: m.ID, Address: m.Address, Role: m.Role, Leader: m.Leader})
	}
	return peers, nil
}

func (t *trio) TransferLeadership(ctx context.Context, node string) (string, error) {
	return "edge-1", t.call(ctx, "transfer %q", node)
}

func (t *trio) Promote(ctx context.Context, node string) error {
	return t.call(ctx, "promote %s", node)
}

var recovery = membership.Recovery{Node: "edge-1", Epoch: 2, Rev: "1.7", Voters: []string{"edge-1", "edge-2"}, Unreachable: []string{"edge-2"}}

func (t *trio) RecoveryPlan(ctx context.Context) (membership.Recovery, error) {
	return recovery, t.call(ctx, "plan recovery")
}

func (t *trio) Recover(ctx context.Context) (membership.Recovery, error) {
	return recovery, t.call(ctx, "recover")
}

func (t *trio) Demote(ctx context.Context, node string) error { return t.call(ctx, "demote %s", node) }

func (t *trio) Join(ctx context.Context, addresses []string) error {
	return t.call(ctx, "join %s", addresses)
}

func (t *trio) CheckLeave() error { return nil }

func (t *trio) Leave(ctx context.Context) error { return t.call(ctx, "leave") }

func (t *trio) RemoveMember(ctx context.Context, node string, revoke bool) ([]string, error) {
	return nil, t.call(ctx, "force-leave %s %t", node, revoke)
}

func (t *trio) Detour(_ context.Context, node string) string { return t.detours[node] }

func (t *trio) Reachability(ctx context.Context) ([]membership.Reach, error) {
	ok, cut := &membership.Probe{OK: true, Us: 180}, &membership.Probe{Problem: "connection refused"}
	return []membership.Reach{
		{From: "edge-1", To: "edge-2", UDP: ok, TCP: ok, Raft: ok},
		{From: "edge-2", To: "edge-1", UDP: ok, TCP: ok, Raft: cut},
		{From: "edge-3", To: "edge-1", Problem: "edge-3 does not answer"},
	}, t.call(ctx, "reachability")
}

func (t *trio) CreateToken(ctx context.Context, wish membership.TokenWish) (string, membership.Token, error) {
	created := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	token := membership.Token{ID: "0123456789abcdef", Role: wish.Role, Created: created, Expires: created.Add(24 * time.Hour), Uses: wish.Uses, State: "live"}
	if err := t.call(ctx, "token %s %s %d", wish.Role, wish.TTL, wish.Uses); err != nil {
		return "", membership.Token{}, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tokens = append(t.tokens, token)
	return "gvt1.secret", token, nil
}

func (t *trio) Tokens(ctx context.Context) ([]membership.Token, error) {
	if err := t.call(ctx, "tokens"); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.tokens), nil
}

func (t *trio) RevokeToken(ctx context.Context, id string) error {
	if err := t.call(ctx, "revoke %s", id); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.tokens)
	t.tokens = slices.DeleteFunc(t.tokens, func(known membership.Token) bool { return known.ID == id })
	if len(t.tokens) == before {
		return &membership.NotFoundError{What: "token", Name: id}
	}
	return nil
}

func (t *trio) Conflicts() ([]membership.Conflict, error) {
	return []membership.Conflict{{Kind: "histories diverged", Node: "edge-2", ID: "01b", Role: "voter", Ours: "1.12", Theirs: "1.12", StopsWrites: true}}, t.fails
}

func (t *trio) Difference(ctx context.Context, node string) (membership.Difference, error) {
	return membership.Difference{Node: node, Ours: "1.12", Theirs: "1.12", Voter: true, Keys: []membership.KeyDifference{{Key: "app/x", Is: membership.Different}}}, t.call(ctx, "difference %s", node)
}

func (t *trio) Settle(ctx context.Context, node string, keep membership.Keep) (membership.Settled, error) {
	return membership.Settled{Node: node, Keep: keep}, t.call(ctx, "settle %s %s", node, keep)
}

func (t *trio) Keyring(ctx context.Context) (membership.Keyring, error) {
	return membership.Keyring{
		Generation: 2, Phase: "use", Keys: []string{"k2", "k1"}, Nodes: []membership.KeyringNode{
			{Node: "edge-1", Uses: "k2", Has: []string{"k2", "k1"}, Ready: true}, {Node: "edge-2", Problem: "no answer"},
		},
	}, t.call(ctx, "keyring")
}

func (t *trio) RotateKeys(ctx context.Context) (membership.Keyring, error) {
	return membership.Keyring{Generation: 3, Phase: "done", Keys: []string{"k3"}}, t.call(ctx, "rotate")
}

func (t *trio) Certificates() ([]membership.Certificate, error) {
	made := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	return []membership.Certificate{
		{Kind: "ca", Cluster: "c1", Subject: "CN=c1", Names: []string{}, Serial: "01", NotBefore: made, NotAfter: made.AddDate(10, 0, 0), Fingerprint: "aa", Key: "ab", VoterKey: "ac", PEM: "-----BEGIN"},
		{Kind: "node", Cluster: "c1", Node: "01a", Subject: "CN=01a", Names: []string{"01a.c1.grapevine.internal"}, Role: "voter", Serial: "02", NotBefore: made, NotAfter: made.AddDate(1, 0, 0), Fingerprint: "bb", Key: "bc", PEM: "-----BEGIN"},
	}, t.fails
}

func (t *trio) Ask(node string) (http.Handler, error) {
	if handler, ok := t.others[node]; ok {
		return handler, nil
	}
	return nil, &membership.UnreachableError{Node: node, Err: context.DeadlineExceeded}
}
