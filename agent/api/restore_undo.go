package api

import (
	"fmt"
	"slices"

	"grapevine/agent/restore"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout"
	"grapevine/kv"
)

// cancelUndo adds the end of the unconfirmed change, if its undo would replace values of the earlier state. If it also has
// keys outside the prefix, their undo must stay, so cancelUndo only adds a notice.
func (r *restoration) cancelUndo() {
	change := rollout.Unconfirmed.Read(r.current)
	if change == nil {
		return
	}
	restored := map[kv.Key]bool{}
	for _, c := range r.changes {
		restored[c.Key] = true
	}
	left := slices.DeleteFunc(change.Keys(), func(key kv.Key) bool { return restored[key] })
	inside := slices.DeleteFunc(slices.Clone(left), func(key kv.Key) bool { return !kv.Under(r.prefix, key) })
	switch rev := change.Start.ModRev.Rev; {
	case len(inside) == 0:
	case slices.ContainsFunc(change.Keys(), func(key kv.Key) bool { return !kv.Under(r.prefix, key) }):
		r.notices = append(r.notices, spec.Fault{Problem: fmt.Sprintf("revision %d is not confirmed, and its undo still changes %s, unless you run agent config confirm", rev, rollout.List(inside))})
	default:
		r.changes = append(r.changes, restore.Change{Key: change.Start.Key, Before: &change.Start})
		r.notices = append(r.notices, spec.Fault{Problem: fmt.Sprintf("this ends the unconfirmed revision %d, so that its undo doesn't change %s", rev, rollout.List(inside))})
	}
}
