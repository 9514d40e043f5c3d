// Package revocationservice shares the renewals and revocations of sessions with other nodes, and offers revocations in the API.
package revocationservice

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/auth/revocation"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// logoutToken is a provider's logout token that a read-only edge has received.
type logoutToken struct {
	Provider string `json:"provider"`
	Token    string `json:"token"`
}

// The provider decides the result of this call, so read-only edges may make it.
var callLogout = peer.Post[logoutToken, peer.None]("/node/logout").OfLeader().FromReadOnly()

// Gateway is the part of this node's gateway that the service needs.
type Gateway interface {
	Sessions() *login.Sessions
	Wait(context.Context, kv.Rev) error
}

// New returns the service.
func New(n *service.Node, g Gateway) service.Service {
	sessions := g.Sessions()
	sessions.SetCluster(sessionCluster{n, g})
	CallRenew.Serve(n.Router, sessions.Renew)
	callLogout.Serve(n.Router, func(ctx context.Context, l logoutToken) (peer.None, error) {
		return peer.None{}, sessions.LogOut(ctx, l.Provider, l.Token)
	})
	return service.Service{Run: func(ctx context.Context) error {
		peer.WhileLeader(ctx, clearRevocationsEvery, n.Leads, func(ctx context.Context) { deleteExpiredRevocations(ctx, n) })
		return nil
	}}
}

// sessionCluster implements login.Cluster.
type sessionCluster struct {
	*service.Node
	gateway Gateway
}

func (n sessionCluster) Renew(ctx context.Context, session string, request json.RawMessage) (json.RawMessage, bool) {
	if n.Peers == nil {
		return nil, true
	}
	return Renew(ctx, n.Peers, n.ReadOnly(), session, request)
}

func (n sessionCluster) Revoke(ctx context.Context, e *revocation.Entry, id string) error {
	key := e.Key(id)
	if _, repeated := n.Store.View().Get(key); repeated {
		return nil
	}
	result, err := n.Propose(ctx, kv.Txn{
		Compare: []kv.Compare{kv.IfAbsent(key)}, Then: []kv.Op{e.Put(key)},
		By: "node:" + n.Name, Message: "logout at the provider " + e.Provider,
	})
	if err != nil {
		return err
	}
	return n.gateway.Wait(ctx, result.Rev)
}

// PassLogout lets the leader verify the token and write its revocation. It returns when this node serves that.
func (n sessionCluster) PassLogout(ctx context.Context, provider, token string) error {
	if _, err := callLogout.AskLeader(ctx, n.Peers, logoutToken{provider, token}); err != nil {
		return err
	}
	if err := n.Cluster.Read(ctx); err != nil {
		return err
	}
	return n.gateway.Wait(ctx, n.Store.View().Rev())
}

const (
	// clearRevocationsEvery is long, because each removal is a revision in the history.
	clearRevocationsEvery = 10 * time.Minute
	// revocationsAtOnce is the maximum number of revocations that one transaction deletes.
	revocationsAtOnce = 1000
)

// deleteExpiredRevocations only saves space: each node ignores expired revocations itself.
func deleteExpiredRevocations(ctx context.Context, n *service.Node) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ops := range slices.Chunk(revocation.Expired(n.Store.View(), n.Passed), revocationsAtOnce) {
		_, err := n.Propose(ctx, kv.Txn{Then: ops, By: "node:" + n.Name, Message: "revocations have expired"})
		if err != nil {
			n.Logger.Warn("can't delete expired revocations; trying again later", "err", err)
			return
		}
	}
}
