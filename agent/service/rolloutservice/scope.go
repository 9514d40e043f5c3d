package rolloutservice

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/keyscope"
)

// checkAuthor repeats the check of a token's write in the leader's order of writes. The node that received it may not have
// known an earlier write yet.
func (d *Decider) checkAuthor(c kv.Commit, current, candidate kv.View) error {
	author, _ := kv.AuthorOf(c.By)
	name, isToken := strings.CutPrefix(author, "token:")
	isForGateways := func(e kv.Effect) bool { return !operation.IsFreeKey(string(e.Entry.Key)) }
	if !isToken || !slices.ContainsFunc(c.Effects, isForGateways) {
		return nil
	}
	token, _ := apitoken.Read(current, name)
	scope := operation.ScopeOf(&token)
	if !scope.Limited() {
		return nil
	}
	faults, err := d.o.Review().OwnershipViolations(current, candidate, scope)
	if len(faults) == 0 {
		return err
	}
	return &consensus.RefusedError{Message: fmt.Sprintf("token %q can't make this write after another one that came first: %v", name, faults[0])}
}

// intrusiveKeys returns the sorted keys of a rollout whose pending values its author could not write after this write.
func (w *write) intrusiveKeys(r *rollout.Rollout) (keys []kv.Key) {
	scope := scopeOf(r, w.current)
	if !scope.Limited() {
		return nil
	}
	for _, f := range w.o.Review().PendingOwnershipViolations(r.Kind, w.current, w.candidate, review.WriterOf(scope)) {
		keys = append(keys, kv.Key(f.Key))
	}
	return keys
}

// scopeOf returns the scope of a rollout's author. If the record doesn't have it, it is the one
// that the token has now, or the rollout's keys if it is revoked.
func scopeOf(r *rollout.Rollout, view kv.View) (scope keyscope.Scope) {
	author, _ := kv.AuthorOf(r.Start.By)
	name, isToken := strings.CutPrefix(author, "token:")
	if !r.Scope.IsZero() || !isToken {
		return r.Scope
	}
	if token, there := apitoken.Read(view, name); there {
		return operation.ScopeOf(&token)
	}
	for _, key := range r.Keys() {
		scope.Prefixes = append(scope.Prefixes, string(key))
	}
	return scope
}

// followCanaryStart keeps a token's undo from intruding on the values of a canary that starts.
func (w *write) followCanaryStart() {
	if r := rollout.Unconfirmed.Read(w.current); r != nil {
		w.pin(r, w.intrusiveKeys(r), len(r.Changes))
	}
}
