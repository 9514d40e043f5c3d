package effects

import (
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Review returns the findings that are new with a change. If codes are given, it runs only their rules.
func Review(c Change, codes ...string) Report {
	c.changes = slices.Collect(c.After.Since(c.Before))
	return c.run(func(r rule) bool { return codes == nil || slices.Contains(codes, r.code) })
}

func (c *Change) run(selects func(rule) bool) (report Report) {
	for _, r := range rules {
		if r.find == nil || !selects(r) {
			continue
		}
		found := r.find(c)
		if r.state && found != nil && c.written == nil {
			found = c.located(c.newIn(r, found))
		}
		report = append(report, r.report(found)...)
	}
	return report
}

// newIn removes the effects that a rule about a state also finds before the change.
func (c *Change) newIn(r rule, found []effect) []effect {
	if c.all {
		return found
	}
	opposite := *c
	opposite.Node, opposite.Requirements = c.NodeBefore, c.RequirementsBefore
	opposite.Before, opposite.After = c.After, c.Before
	opposite.TrieBefore, opposite.TrieAfter = c.TrieAfter, c.TrieBefore
	opposite.changes, opposite.linter = nil, nil
	keys := map[string]bool{}
	for _, change := range c.changes {
		keys[change.Key] = true
	}
	for _, e := range found {
		keys[e.Key] = true
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		opposite.changes = append(opposite.changes, plan.Change{Key: key, Old: c.After.Verdicts.Get(key), Now: c.Before.Verdicts.Get(key)})
	}
	known := map[spec.Fault]bool{}
	for _, e := range r.find(&opposite) {
		known[e.Fault] = true
	}
	return slices.DeleteFunc(found, func(e effect) bool { return known[e.Fault] })
}

// located adds the positions of the values that come from files.
func (c *Change) located(found []effect) []effect {
	for i, e := range found {
		if c.After.Versions.Get(e.Key) == nil {
			found[i].Fault = c.After.Static.Locate(e.Fault)
		}
	}
	return found
}
