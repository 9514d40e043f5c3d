package api

import (
	"cmp"
	"slices"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/operation"
	"grapevine/kv"
)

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
	faults, err := a.reviewer().Intrusions(current, candidate, c.Scope())
	if len(faults) == 0 {
		return err
	}
	return c.Limited("it can't write %s, because that %s", faults[0].Key, faults[0].Problem).About(faults[0].Key)
}
