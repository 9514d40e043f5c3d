package api

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// published returns a notice for each route that stops hiding an announced one: by the write, by the end of a canary, or by the
// undo that the write starts.
func (v writeReview) published(c *operation.Call) []spec.Fault {
	notices := v.Table.Published(v.before, v.after)
	if r := rollout.Canary.Read(v.before); r != nil && v.ends(r.Kind) {
		for _, f := range v.Opened(rollout.State{Stored: v.before, Pending: []*rollout.Rollout{r}}.View(), v.after, r.Keys()) {
			f.Problem += " (on the nodes of the canary)"
			notices = append(notices, f)
		}
	}
	if _, ran := v.before.Get(rollout.Unconfirmed.Key()); !ran && v.changes(rollout.Unconfirmed.Key()) {
		undone := rollout.State{Stored: v.after, Pending: []*rollout.Rollout{{Changes: v.opposite()}}}
		notices = append(notices, withCondition(v.Table.Published(v.after, undone.View()), rollout.Unconfirmed)...)
	}
	notices = slices.DeleteFunc(notices, func(f spec.Fault) bool { return c.Covers(f.Key) != nil })
	return notices[:min(len(notices), operation.MaxFindings)]
}

// opposite returns the changes that undo the write.
func (v writeReview) opposite() (changes []kv.Effect) {
	for _, key := range rolloutservice.ChangedKeys(v.changed) {
		old, existed := v.before.Get(key)
		changes = append(changes, kv.Effect{Entry: kv.Entry{Key: key, Value: old.Value}, Deleted: !existed})
	}
	return changes
}
