package analysis

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// Review returns the findings that are new with a change. If codes are given, it runs only their rules.
func Review(c Change, codes ...string) Report {
	c.findChanges()
	selects := func(code string) bool { return codes == nil || slices.Contains(codes, code) }
	report := c.run(func(r rule) bool { return selects(r.code) }).withOneRefusal()
	return slices.DeleteFunc(report, func(f Result) bool { return !selects(f.Code) && f.Code != NotReviewed }).withoutRepeated()
}

const tooManyRoutes = "the review is unfinished, because there are too many routes to compare: make the change in several steps"

// unreviewed returns the finding for an unfinished review. It is critical only if the budget has ended the search for samples, so that a
// slow node refuses nothing.
func (c *Change) unreviewed() Report {
	report := Of(NotReviewed, spec.Fault{Problem: tooManyRoutes})
	if !c.all && c.sampled != nil && c.sampled.gaveUp && !c.isDone() {
		report[0].Severity = finding.Critical
	}
	return report
}

// run runs the rules for which selects returns true. If a search was unfinished, the report begins with a finding that says so.
func (c *Change) run(selects func(rule) bool) (report Report) {
	for _, r := range rules {
		if r.find == nil || !selects(r) || c.isDone() {
			continue
		}
		found := r.find(c)
		if r.state && found != nil {
			found = c.located(c.newIn(r, found))
		}
		report = append(report, r.report(found)...)
	}
	if c.unfinished {
		report = append(c.unreviewed(), report...)
	} else if c.strictUnfinished {
		const problem = "the search for strict findings is unfinished, because there are too many routes to compare: make the change in several steps"
		report = append(Of(demandsReduced, spec.Fault{Problem: problem}), report...)
	}
	return report
}

// isDone reports whether Done is closed, and then marks the review as unfinished.
func (c *Change) isDone() bool {
	select {
	case <-c.Done:
		c.unfinished = true
		return true
	default:
		return false
	}
}

// newIn returns those findings of a state rule that are new with the change. It runs the rule again on the reversed change, from
// After to Before, and removes the findings that both runs have.
func (c *Change) newIn(r rule, found []effect) []effect {
	if c.all {
		return found
	}
	opposite := *c
	opposite.Node, opposite.Requirements = c.NodeBefore, c.RequirementsBefore
	opposite.Before, opposite.After = c.After, c.Before
	opposite.RoutesBefore, opposite.RoutesAfter = c.RoutesAfter, c.RoutesBefore
	opposite.changes, opposite.linter = nil, nil
	opposite.RequirementsBefore = c.Requirements
	opposite.edited, opposite.renamed = nil, nil
	opposite.sampled = nil
	opposite.rechecked = map[string]bool{}
	opposite.bypassed = map[string]bool{}
	keys := map[string]bool{}
	for _, change := range c.changes {
		keys[change.Key] = true
	}
	for _, e := range found {
		opposite.rechecked[c.earlierKey(e.Key)] = true
		opposite.bypassed[c.earlierKey(e.stricter)] = true
	}
	maps.Copy(keys, opposite.rechecked)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		opposite.changes = append(opposite.changes, plan.Change{Key: key, Old: c.After.Results.Get(key), Now: c.Before.Results.Get(key)})
	}
	// A bypass is the same whichever of several equal stricter routes of one backend it names.
	type identity struct {
		spec.Fault
		stricter kind
		backends string
		code     string
	}
	s := newSampler(c)
	identify := func(e effect, code string) identity {
		e.Key = c.earlierKey(e.Key)
		if e.stricter != "" && c.earlierRoute(e.stricter) != nil {
			stricter := c.earlierRoute(e.stricter)
			backends := strings.Join(c.Before.Deliveries(stricter, plan.Direct).Reached(), " ")
			return identity{spec.Fault{Key: e.Key}, s.kindOf(stricter), cmp.Or(backends, stricter.Key), code}
		}
		return identity{Fault: e.Fault, code: code}
	}
	known := map[identity]bool{}
	for _, e := range r.find(&opposite) {
		known[identify(e, e.code)] = true
	}
	return slices.DeleteFunc(found, func(e effect) bool { return known[identify(e, e.code)] || known[identify(e, "")] })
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
