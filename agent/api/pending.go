package api

import (
	"fmt"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/review"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// writeReview compares the store before and after a write with the states that nodes serve or will serve.
type writeReview struct {
	review.Node
	before, after kv.View
	ops           []kv.Op
	changed       []kv.Key // all keys of the revision, sorted
}

// pendingNotices returns what the canary and the undo that outlast the write admit beyond its result.
func (v writeReview) pendingNotices(c *operation.Call) (notices []spec.Fault) {
	for _, s := range rollout.States(v.before) {
		if len(s.Pending) != 1 || v.ends(s.Pending[0].Kind) {
			continue
		}
		r := s.Pending[0]
		left := *r
		left.Changes = slices.DeleteFunc(slices.Clone(r.Changes), func(e kv.Effect) bool { return v.changes(r.Kind.Stage(e).Key) })
		s.Pending = []*rollout.Rollout{&left}
		overlay := left.Overlay()
		isPending := func(key string) bool { return overlay.Has(kv.Key(key)) }
		found := slices.Concat(v.Opened(v.after, s.After(v.after), left.Keys()), v.PendingIntrusions(r.Kind, v.before, v.after, isPending))
		found = slices.DeleteFunc(found, func(f spec.Fault) bool { return c.Covers(f.Key) != nil })
		notices = append(notices, withCondition(found, r.Kind)...)
	}
	return notices
}

func (v writeReview) changes(key kv.Key) bool {
	_, found := slices.BinarySearch(v.changed, key)
	return found
}

func (v writeReview) ends(kind rollout.Kind) bool { return v.changes(kind.Key()) }

// withCondition returns the first notices about the values of a rollout, with the way to prevent them.
func withCondition(notices []spec.Fault, kind rollout.Kind) []spec.Fault {
	remedy := "agent config confirm keeps it"
	if kind == rollout.Canary {
		remedy = "agent canary abort ends it"
	}
	notices = notices[:min(len(notices), operation.MaxFindings)]
	for i := range notices {
		notices[i].Problem = fmt.Sprintf("%s (%s; %s)", notices[i].Problem, review.When(kind), remedy)
	}
	return notices
}
