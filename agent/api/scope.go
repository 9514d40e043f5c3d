package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"grapevine/agent/access"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/review"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// prefixesHeader contains the prefixes of the client's token in a forwarded request, separated by spaces. It is only
// used for requests from other nodes (Peers).
const prefixesHeader = "Grapevine-Prefixes"

// forwardedToken returns the token of a request that another node has forwarded, if it has prefixes. The first node
// can't check what the write results in, because it doesn't execute it.
func forwardedToken(c *operation.Call) *access.Token {
	prefixes := strings.Fields(c.R.Header.Get(prefixesHeader))
	if len(prefixes) == 0 {
		return nil
	}
	return &access.Token{Name: strings.TrimPrefix(c.Author(), "token:"), Role: c.Role(), Prefixes: prefixes}
}

// checkScope returns an error if a transaction reaches beyond the prefixes of the request's token. Every write and every
// dry run passes it. Both branches are checked, because only the leader knows which one applies.
func (a *API) checkScope(c *operation.Call, t kv.Txn) error {
	if len(c.Prefixes()) == 0 {
		return nil
	}
	if err := coversAll(c, t); err != nil {
		return err
	}
	current := a.Store.View()
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		candidate, err := review.After(current, ops)
		if err != nil {
			return err
		}
		if err := a.coversReferences(c, candidate, ops); err != nil {
			return err
		}
		if err := a.checkIntrusions(c, current, candidate, ops); err != nil {
			return err
		}
	}
	return nil
}

// checkUndo returns an error if the write of a token with prefixes would exempt other keys from an undo.
func (a *API) checkUndo(ctx context.Context, c *operation.Call, t kv.Txn) error {
	r := rollout.Unconfirmed.Read(a.Store.View())
	if r == nil || c.CoversKeys(r.Keys()) == nil {
		return nil
	}
	result, err := a.Log.Trial(ctx, t)
	for _, key := range result.Changed {
		if changed, _ := rollout.Owns(key); kv.Under(string(r.Kind), key) && changed != "" && !c.Token.Covers(string(changed)) {
			return c.Limited("this write would admit too much if the unconfirmed revision %d is reverted; repeat it when that has ended", r.Start.ModRev.Rev)
		}
	}
	return err
}

// coversReferences returns an error if a value that ops write refers to a secret or a certificate outside the token's
// prefixes. That includes references that the value had before: its other fields decide who receives the secret. A
// named listener as a backend is an error too, even if it is not open yet, and so is the field discover.
func (a *API) coversReferences(c *operation.Call, candidate kv.View, ops []kv.Op) error {
	listeners := sync.OnceValue(a.possibleListeners)
	for _, op := range ops {
		entry, there := candidate.Get(op.Key)
		if !there || operation.IsFreeKey(string(op.Key)) || rolloutservice.IsRecord(op.Key) {
			continue
		}
		decoded, err := spec.DecodeStored(string(op.Key), entry.Value)
		if err != nil {
			return err
		}
		if faults := listeners().reachedBy(&decoded); faults != nil {
			return c.Limited("it can't write %s, whose field %s %s", op.Key, faults[0].Field, faults[0].Problem).About(string(op.Key))
		}
		if cluster, ok := decoded.Value.(*spec.Cluster); ok && cluster.Discover != nil {
			return c.Limited("it can't write %s, whose field discover uses the credentials of the nodes", op.Key).About(string(op.Key))
		}
		for _, r := range spec.SecretUses(decoded.Value) {
			if !c.Token.Covers(r.Key) {
				return c.Limited("it can't write %s, whose field %s refers to %s", op.Key, r.Field, r.Key).About(string(op.Key))
			}
		}
	}
	return nil
}

// checkIntrusions returns an error if a route or tenant that ops write takes requests from one outside the token's
// prefixes, or if a cluster receives a secret outside them, now or with pending values. See gateway.Gateway.Intrusions.
func (a *API) checkIntrusions(c *operation.Call, current, candidate kv.View, ops []kv.Op) error {
	if !slices.ContainsFunc(ops, func(op kv.Op) bool {
		key := cmp.Or(op.Key, kv.Key(op.Prefix))
		return kv.Under(plan.RoutePrefix, key) || kv.Under(plan.TenantPrefix, key) || kv.Under(plan.ClusterPrefix, key)
	}) {
		return nil
	}
	faults, err := a.reviewer().Intrusions(current, candidate, c.Prefixes())
	if len(faults) == 0 {
		return err
	}
	return c.Limited("it can't write %s, because that %s", faults[0].Key, faults[0].Problem).About(faults[0].Key)
}

// reviewer has the live table. Call it before a write, because a table that is ahead of a view has to be planned again.
func (a *API) reviewer() review.Node {
	n := review.Of(nil)
	n.Table = a.table()
	if g, ok := a.Gateway.(intrusionFinder); ok {
		n.Find = g.Intrusions
	}
	return n
}

// intrusionFinder is a Gateway that also knows the routes of its files.
type intrusionFinder interface {
	Intrusions(current, candidate kv.View, owns func(key string) bool) (spec.Faults, error)
}
