package api

import (
	"slices"
	"sync"

	"grapevine/agent/operation"
	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// checkListenerBackends returns an error if a value that ops write has a named listener as a backend, even if it is not open yet.
// Unlike the rules of checkOwnershipViolations, this depends on the nodes' flags.
func (a *API) checkListenerBackends(c *operation.Call, candidate kv.View, ops []kv.Op) error {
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
			return refusal(c, faults[0], "")
		}
	}
	return nil
}

// checkOwnershipViolations returns an error if ops affect a key outside the token's prefixes, now or with pending values. See
// plan.Writer.OwnershipViolations.
func (a *API) checkOwnershipViolations(c *operation.Call, current, candidate kv.View, ops []kv.Op) error {
	if !slices.ContainsFunc(ops, isForGateways) {
		return nil
	}
	faults, err := a.reviewer().OwnershipViolations(current, candidate, c.Scope())
	if len(faults) == 0 {
		return err
	}
	return refusal(c, faults[0], "")
}

// refusal returns the error for a fault of a token's write. nodes names those that have found it, or is "" for this one.
func refusal(c *operation.Call, f spec.Fault, nodes string) error {
	where := ""
	if nodes != "" {
		where = "on " + nodes + " "
	}
	if f.Field != "" {
		return c.Limited("it can't write %s, whose field %s %s%s", f.Key, f.Field, where, f.Problem).About(f.Key)
	}
	return c.Limited("it can't write %s, because %sthat %s", f.Key, where, f.Problem).About(f.Key)
}
