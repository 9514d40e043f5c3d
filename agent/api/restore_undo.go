package api

import (
	"fmt"

	"grapevine/agent/operation"
	"grapevine/agent/restore"
	"grapevine/agent/review"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/rollout/unfinished"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// An undo reverts one revision, and keeps the revisions after it. For example, revision 7 changed route a, and revision 8 changed
// route b. An undo of 7 restores a and leaves b alone, whereas a rollback to 6 restores both. The undo is refused if a later revision
// has changed a again.

// undo reverts the revision in the parameter undo.
func (a *API) undo(c *operation.Call) error {
	r, err := a.readRestoration(c)
	if err != nil {
		return err
	}
	rev, err := a.revisionIn(c, "undo", kv.Rev{})
	if err != nil {
		return err
	}
	if err := r.planUndo(rev); err != nil {
		return err
	}
	if err := r.checkBase(); err != nil {
		return err
	}
	r.command = fmt.Sprintf("agent config undo %d", rev.Rev)
	return r.execute(fmt.Sprintf("undo of revision %d", rev.Rev))
}

// planUndo computes the transactions that undo a revision.
func (r *restoration) planUndo(rev kv.Rev) error {
	before, after, _, err := r.statesAt(r.prefix, r.previous(rev), rev)
	if err != nil {
		return err
	}
	r.undone = map[kv.Key]bool{}
	for _, c := range restore.Diff(r.c.Seen(before), r.c.Seen(after)) {
		if _, isRecord := rollout.Owns(c.Key); !isRecord && c.Key != unfinished.Key {
			r.undone[c.Key] = true
		}
	}
	// A key that has its earlier value again is no conflict, so that an interrupted undo can be repeated.
	wanted := restore.Diff(r.entries(r.current), r.selected(before))
	selected, skipped := restore.Select(wanted, r.include)
	selected = r.withoutKept(selected)
	writes := keysOf(selected)
	left := xslices.Without(wanted, func(c restore.Change) bool { return writes[c.Key] })
	if len(selected) == 0 {
		return nothingToUndo(rev, left)
	}
	since := restore.Diff(r.selected(after), r.entries(r.current))
	if since = operation.Only(since, func(c restore.Change) bool { return writes[c.Key] }); len(since) > 0 {
		const format = "revision %d can't be undone, because a later one has changed %s; undo that one first, or edit the value"
		return operation.CodeConflict.Errorf(format, rev.Rev, listKeys(since)).About(string(since[0].Key))
	}
	named := keysOf(skipped)
	if left = xslices.Without(left, func(c restore.Change) bool { return named[c.Key] }); len(left) > 0 {
		r.notice("not undone, because a rollback skips such keys: %s", listKeys(left))
	}
	r.check = &accessCheck{restored: replacedRoutes(selected)}
	return r.plan(r.selected(before), r.Secrets)
}

// nothingToUndo returns the failure of an undo that would write no key. skipped has the keys that still differ.
func nothingToUndo(rev kv.Rev, skipped []restore.Change) error {
	if len(skipped) == 0 {
		return operation.CodeRefused.Errorf("revision %d has nothing to undo: no key of the configuration differs because of it", rev.Rev)
	}
	remedy := ""
	if kind := restore.KindIn(skipped[0].Key); kind != "" {
		remedy = fmt.Sprintf("; run agent config undo %d --include %s", rev.Rev, kind)
	} else if kv.Under(keyscope.MaintenanceKey, skipped[0].Key) {
		remedy = fmt.Sprintf("; run agent config undo %d --prefix %s", rev.Rev, skipped[0].Key)
	}
	return operation.CodeRefused.Errorf("revision %d has only keys that a rollback skips: %s%s", rev.Rev, listKeys(skipped), remedy)
}

// replacedRoutes returns a review.Replacement for each route among the changes, so that the review checks whether the route loses a
// restriction.
func replacedRoutes(changes []restore.Change) (all []review.Replacement) {
	for _, c := range changes {
		if kv.Under(plan.RoutePrefix, c.Key) {
			all = append(all, review.Replacement{Key: c.Key})
		}
	}
	return all
}

func keysOf(changes []restore.Change) map[kv.Key]bool {
	keys := map[kv.Key]bool{}
	for _, c := range changes {
		keys[c.Key] = true
	}
	return keys
}

// listKeys lists the keys of the changes for a message.
func listKeys(changes []restore.Change) string {
	return rollout.List(xslices.Map(changes, func(c restore.Change) kv.Key { return c.Key }))
}
