package analysis

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// Refusals returns the critical findings of Review, for which a write is refused. If there are none, it is much faster than
// Review. If c.Done is closed, some findings may be missing.
func Refusals(c Change) Report {
	c.findChanges()
	if len(c.run(func(r rule) bool { return r.severity == finding.Critical }).Critical()) == 0 {
		return nil
	}
	codes := []string{RestrictionBypassed, requestsOpened, RestrictionEnded, tenantShared, maintenanceBypassed, guardConflict, versionMissing}
	return Review(c, codes...).Critical()
}

// Critical returns the findings for which a write is refused.
func (r Report) Critical() Report {
	return xslices.Without(r, func(f Result) bool { return f.Severity != finding.Critical })
}

// Name returns the name by which an operator accepts a finding: its code, and its first key if it has one.
func Name(f finding.Finding) string { return strings.TrimSuffix(f.Code+":"+f.Keys[0], ":") }

// IsAccepted reports whether one of the names is the name of f. After a code without a key, a colon is optional.
func IsAccepted(f finding.Finding, names []string) bool {
	return slices.Contains(names, Name(f)) || slices.Contains(names, Name(f)+":")
}

// OpensAccess reports whether a finding warns that requests escape an access rule.
func OpensAccess(f finding.Finding) bool {
	return f.Severity != finding.Info && slices.Contains([]string{RestrictionEnded, RestrictionBypassed, requestsOpened}, f.Code)
}

// withOneRefusal replaces the warnings about the two routes of a refusal by that refusal, which gets the code of the first of them. All
// refusals of a route get the same code, so that one --accept is enough.
func (r Report) withOneRefusal() (kept Report) {
	isRefusal := func(f Result) bool { return OpensAccess(f.Finding) && f.Severity == finding.Critical }
	refused, codes := map[string]bool{}, map[string]string{} // by the keys of a finding
	for _, f := range slices.Backward(r) {
		if keys := strings.Join(f.Keys, " "); isRefusal(f) {
			refused[keys] = true
		} else if OpensAccess(f.Finding) {
			codes[keys] = f.Code
		}
	}
	routes := map[string]string{} // the code of each
	for _, f := range r {
		keys := strings.Join(f.Keys, " ")
		switch {
		case isRefusal(f):
			f.Code = cmp.Or(routes[f.Keys[0]], codes[keys], f.Code)
			routes[f.Keys[0]] = f.Code
		case OpensAccess(f.Finding) && refused[keys]:
			continue
		}
		kept = append(kept, f)
	}
	return kept
}

// Protectors returns the keys of the routes and requirements that may be the reason why a change opens nothing.
func Protectors(c Change) (keys []string) {
	if !protectsBackends(c.Before) {
		return nil
	}
	c.findChanges()
	s := newSampler(&c)
	for _, change := range c.edits() {
		for _, own := range []*routing.Rule{ruleOf(change.Old.GetRoute()), ruleOf(change.Now.GetRoute())} {
			protects := func(rule *routing.Rule) bool {
				return restricts(routeOf(rule)) && rule.Outline().Overlaps(own.Outline())
			}
			for _, guard := range s.near(c.RoutesBefore.Served, own, protects) {
				keys = append(keys, guard.Key)
			}
		}
	}
	for entry := range c.Before.View.Under(plan.RequirementPrefix) {
		keys = append(keys, string(entry.Key))
	}
	return keys
}
