package services

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"grapevine/agent/internal/calls"
	"grapevine/gateway/login"
	"grapevine/internal/feature/revocation"
	"grapevine/internal/peer"
	"grapevine/kv"
)

// sessionService shares the renewals and revocations of browsers' sessions with other nodes.
func (s *Set) sessionService() service {
	var others login.Cluster = sessionCluster{s}
	if s.readOnly() {
		others = readOnlySessions{sessionCluster{s}}
	}
	s.gateway.Sessions().SetCluster(others)
	return service{
		run: func(ctx context.Context) error {
			peer.WhileLeader(ctx, clearRevocationsEvery, s.leads, s.deleteExpiredRevocations)
			return nil
		},
		register: func(r *peer.Router) {
			calls.Session.Register(r, s.gateway.Sessions().Renew)
			calls.Logout.Register(r, func(ctx context.Context, l calls.LogoutToken) (peer.None, error) {
				return peer.None{}, s.gateway.Sessions().LogOut(ctx, l.Provider, l.Token)
			})
		},
	}
}

// sessionCluster implements login.Cluster.
type sessionCluster struct{ *Set }

func (s sessionCluster) Renew(ctx context.Context, session string, request json.RawMessage) (json.RawMessage, func() bool) {
	if s.cluster == nil {
		return nil, func() bool { return true }
	}
	return s.cluster.RenewSession(ctx, session, request)
}

func (s sessionCluster) Revoke(ctx context.Context, e *revocation.Entry, id string) error {
	key := e.Key(id)
	if _, repeated := s.o.Store.View().Get(key); repeated {
		return nil
	}
	result, err := s.env.Propose(ctx, kv.Txn{
		Compare: []kv.Compare{{Key: key, Target: kv.TargetAbsent, Op: kv.Equal}}, Then: []kv.Op{e.Put(key)},
		By: "node:" + s.o.Name, Message: "logout at the provider " + e.Provider,
	})
	if err != nil {
		return err
	}
	return s.gateway.Wait(ctx, result.Rev)
}

// readOnlySessions implements login.LogoutPasser.
type readOnlySessions struct{ sessionCluster }

var _ login.LogoutPasser = readOnlySessions{}

func (s readOnlySessions) PassLogout(ctx context.Context, provider, token string) error {
	if err := s.cluster.PassLogout(ctx, provider, token); err != nil {
		return err
	}
	return s.gateway.Wait(ctx, s.o.Store.View().Rev())
}

const (
	// clearRevocationsEvery is long, because each removal is a revision in the history.
	clearRevocationsEvery = 10 * time.Minute
	// revocationsAtOnce is the maximum number of revocations that one transaction deletes.
	revocationsAtOnce = 1000
)

// deleteExpiredRevocations only saves space: each node ignores expired revocations itself.
func (s *Set) deleteExpiredRevocations(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ops := range slices.Chunk(revocation.Expired(s.o.Store.View(), s.passed), revocationsAtOnce) {
		_, err := s.env.Propose(ctx, kv.Txn{Then: ops, By: "node:" + s.o.Name, Message: "revocations have expired"})
		if err != nil {
			s.o.Logger.Warn("can't delete expired revocations; trying again later", "err", err)
			return
		}
	}
}
