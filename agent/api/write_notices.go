package api

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/analysis"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file finds the effects of a write that its author may not expect. Several of them involve a rollout, which is a canary, or an
// unconfirmed change that is undone unless an operator confirms it. A write may be harmless in the stored state, but open protected
// requests on the nodes of a canary, or after the undo.

// findings returns the findings that the write causes, in the stored state and in the states of rollouts. The result is not yet
// limited to what the request's token may see.
func (v writeReview) findings(c *operation.Call) analysis.Report {
	report := slices.Concat(
		v.Effects(c.R.Context(), v.before, v.after, v.changed, c.Scope()),
		analysis.Of(analysis.RolloutOpens, append(v.exposureNotices(), v.pendingNotices()...)...),
		analysis.Of(analysis.ListenerReached, v.backendsOfNewListeners()...),
	)
	if slices.ContainsFunc(v.ops, deletesAll) && hasBlocks(v.before) {
		ended := spec.Fault{Key: strings.TrimSuffix(block.Prefix, "/"), Problem: "all blocks end too, and no rollback restores them: use agent block add"}
		report = append(report, analysis.Of(analysis.RestrictionEnded, ended)...)
	}
	return report
}

// deletesAll reports whether an operation deletes a prefix that includes all blocks of clients.
func deletesAll(op kv.Op) bool { return op.Prefix != "" && kv.Under(op.Prefix, block.Prefix) }

// isForGateways reports whether an operation is on keys under gateway/.
func isForGateways(op kv.Op) bool { return kv.Under("gateway", op.Key+kv.Key(op.Prefix)) }

// writeReview compares the store before and after a write with the states that nodes serve or will serve.
type writeReview struct {
	review.Node
	before, after kv.View
	ops           []kv.Op
	changed       []kv.Key // all keys of the revision, sorted
}

// pendingNotices returns notices about the rollouts that go on after the write. They name what the canary's values, or the undo of an
// unconfirmed change, would allow that the stored state after the write doesn't.
func (v writeReview) pendingNotices() (notices []spec.Fault) {
	for _, s := range rollout.States(v.before) {
		if len(s.Pending) != 1 || v.ends(s.Pending[0].Kind) {
			continue
		}
		r := s.Pending[0]
		left := *r
		left.Changes = xslices.Without(r.Changes, func(e kv.Effect) bool { return v.changes(r.Kind.Stage(e).Key) })
		s.Pending = []*rollout.Rollout{&left}
		overlay := left.Overlay()
		isPending := func(key string) bool { return overlay.Has(kv.Key(key)) }
		found := slices.Concat(v.Opened(v.after, s.After(v.after), left.Keys()), v.PendingOwnershipViolations(r.Kind, v.before, v.after, plan.Writer{Owns: isPending}))
		notices = append(notices, withCondition(found, r.Kind)...)
	}
	return notices
}

// changes reports whether the write changes a key.
func (v writeReview) changes(key kv.Key) bool {
	_, found := slices.BinarySearch(v.changed, key)
	return found
}

// ends reports whether the write ends the running rollout of a kind, which it does by changing the rollout's record.
func (v writeReview) ends(kind rollout.Kind) bool { return v.changes(kind.Key()) }

// withCondition appends to each notice about a rollout when it applies, and which command prevents it. It changes notices in place.
func withCondition(notices []spec.Fault, kind rollout.Kind) []spec.Fault {
	remedy := "agent config confirm keeps it"
	if kind == rollout.Canary {
		remedy = "agent canary abort ends it"
	}
	for i := range notices {
		notices[i].Problem = fmt.Sprintf("%s (%s; %s)", notices[i].Problem, review.When(kind), remedy)
	}
	return notices
}

// exposureNotices returns a notice for each route that stops hiding an announced route, either because the write ends a canary, or
// because the write is an unconfirmed change that may be undone.
func (v writeReview) exposureNotices() (notices []spec.Fault) {
	if r := rollout.Canary.Read(v.before); r != nil && v.ends(r.Kind) {
		for _, f := range v.Opened(rollout.State{Stored: v.before, Pending: []*rollout.Rollout{r}}.View(), v.after, r.Keys()) {
			f.Problem += " (on the nodes of the canary)"
			notices = append(notices, f)
		}
	}
	if _, ran := v.before.Get(rollout.Unconfirmed.Key()); !ran && v.changes(rollout.Unconfirmed.Key()) {
		undone := rollout.State{Stored: v.after, Pending: []*rollout.Rollout{{Changes: v.undoChanges()}}}
		notices = append(notices, withCondition(v.Table.Published(v.after, undone.View()), rollout.Unconfirmed)...)
	}
	return notices
}

// undoChanges returns the changes that undo the write.
func (v writeReview) undoChanges() (changes []kv.Effect) {
	for _, key := range rolloutservice.ChangedKeys(v.changed) {
		old, existed := v.before.Get(key)
		changes = append(changes, kv.Effect{Entry: kv.Entry{Key: key, Value: old.Value}, Deleted: !existed})
	}
	return changes
}

// removedFields returns a notice if a write removes fields of the stored value. Users may not expect this: shorthand
// looks like a change of single fields, but replaces the whole value.
func (a *API) removedFields(key kv.Key, value []byte) []spec.Fault {
	entry, there := a.Store.View().Get(key)
	if !there {
		return nil
	}
	old, err := decodeJSON(entry.Value)
	if err != nil {
		return nil // a free key
	}
	next, err := decodeJSON(value)
	if err != nil {
		return nil
	}
	fields := missingIn(next, old, "", nil)
	if len(fields) == 0 {
		return nil
	}
	slices.Sort(fields)
	return []spec.Fault{{Key: string(key), Problem: "removed: " + strings.Join(fields, ", ") + " (this write replaces the whole value)"}}
}

// missingIn appends the paths of the fields that old has and next lacks. path is the path of old and next themselves,
// with a dot at its end.
func missingIn(next, old any, path string, fields []string) []string {
	now, isObject := next.(map[string]any)
	before, wasObject := old.(map[string]any)
	if !isObject || !wasObject {
		return fields
	}
	for name, value := range before {
		if _, there := now[name]; !there {
			fields = append(fields, path+name)
			continue
		}
		fields = missingIn(now[name], value, path+name+".", fields)
	}
	return fields
}
