package gateway

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Check validates a write before it is accepted. candidate is current with the write applied. The error is
// spec.Faults: the faults that the write introduces, in the keys it changes or in others. Faults that existed
// before and are unrelated are ignored.
func (g *Gateway) Check(current, candidate kv.View) error {
	if err := spec.CheckPatterns(writtenRoutes(current, candidate)); err != nil {
		return err
	}
	return newFaults(g.plans(current, candidate))
}

// CheckSteps validates a series of writes, as Check does for one write. steps holds the current view, followed by the view after
// each write. CheckSteps doesn't check the size of path patterns, so the writes as a whole must have passed Check before.
func (g *Gateway) CheckSteps(steps []kv.View) error {
	_, before := g.plans(steps[0], steps[0])
	for _, step := range steps[1:] {
		g.mu.Lock()
		after := plan.New(before, g.static, step, g.environment())
		g.mu.Unlock()
		if err := newFaults(before, after); err != nil {
			return err
		}
		before = after
	}
	return nil
}

// newFaults returns the faults that a write has introduced between two plans, or nil.
func newFaults(before, after *plan.Plan) error {
	touched := func(key string) bool { return plan.Written(kv.Key(key), before.View, after.View) }
	if faults := plan.Worsened(before, after, touched); len(faults) > 0 {
		return after.Locate(faults)
	}
	return nil
}

// OwnershipViolations returns a fault for each key with which a write by w affects another owner. plan.Writer.OwnershipViolations
// has the rules. g may be nil, and then only the keys in the store are considered, not the static files. Like Check, it returns an
// error if the path patterns of the write are too large.
func (g *Gateway) OwnershipViolations(current, candidate kv.View, w plan.Writer) (spec.Faults, error) {
	if err := spec.CheckPatterns(writtenRoutes(current, candidate)); err != nil {
		return nil, err
	}
	if g == nil {
		return w.OwnershipViolations(plansOfStore(current, candidate)), nil
	}
	return w.OwnershipViolations(g.plans(current, candidate)), nil
}

// Takeovers returns the notices that plan.Writer.Takeovers finds for an accepted write by w, given the store's views before and after
// the write. If t is nil, only the keys in the store are considered, not the static files.
func (t *Table) Takeovers(before, after kv.View, w plan.Writer) spec.Faults {
	if t == nil {
		return w.Takeovers(plansOfStore(before, after))
	}
	return w.Takeovers(t.plansOf(before, after))
}

// plansOf returns the plans of two views with the table's files. It is fast unless the views are older than the table.
func (t *Table) plansOf(before, after kv.View) (old, now *plan.Plan) {
	g := t.gateway
	g.mu.Lock()
	defer g.mu.Unlock()
	old = plan.New(t.plan, t.plan.Static, before, g.environment())
	return old, plan.New(old, t.plan.Static, after, g.environment())
}

// plansOfStore returns the plans of two views without any static files, for a node that runs no gateway.
func plansOfStore(current, candidate kv.View) (before, after *plan.Plan) {
	none, e := new(spec.File), plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }}
	before = plan.New(nil, none, current, e)
	return before, plan.New(before, none, candidate, e)
}

// writtenRoutes returns the routes that a write adds or changes, with their values.
func writtenRoutes(current, candidate kv.View) map[string][]byte {
	keys, known := candidate.ChangedSince(current)
	if !known {
		for entry := range candidate.Under(plan.RoutePrefix) {
			keys = append(keys, entry.Key)
		}
	}
	routes := map[string][]byte{}
	for _, key := range keys {
		if entry, _ := candidate.Get(key); kv.Under(plan.RoutePrefix, key) && plan.Written(key, current, candidate) {
			routes[string(key)] = entry.Value
		}
	}
	return routes
}
