package rolloutservice

import (
	"strings"

	"grapevine/agent/access"
	"grapevine/internal/feature/review"
	"grapevine/internal/feature/rollout"
	"grapevine/kv"
)

// intrusiveKeys returns the sorted keys of a rollout whose pending values its author could not write after this write.
func (w *write) intrusiveKeys(r *rollout.Rollout) (keys []kv.Key) {
	scope := scopeOf(r, w.current)
	if len(scope) == 0 {
		return nil
	}
	for _, f := range w.o.Review().PendingIntrusions(r.Kind, w.current, w.candidate, scope.Covers) {
		keys = append(keys, kv.Key(f.Key))
	}
	return keys
}

// scopeOf returns the prefixes of a rollout's author; none: it may write all keys. If the record doesn't have them, they
// are those that the token has now, or the rollout's keys if it is revoked.
func scopeOf(r *rollout.Rollout, view kv.View) (scope review.Scope) {
	author, _ := kv.AuthorOf(r.Start.By)
	name, isToken := strings.CutPrefix(author, "token:")
	if r.Scope != nil || !isToken {
		return r.Scope
	}
	if token, there := access.Read(view, name); there {
		return token.Prefixes
	}
	for _, key := range r.Keys() {
		scope = append(scope, string(key))
	}
	return scope
}

// followCanaryStart keeps a token's undo from intruding on the values of a canary that starts.
func (w *write) followCanaryStart() {
	if r := rollout.Unconfirmed.Read(w.current); r != nil {
		w.hold(r, w.intrusiveKeys(r), len(r.Changes))
	}
}
