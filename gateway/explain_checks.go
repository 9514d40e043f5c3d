package gateway

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/internal/base/xslices"
)

// appliedCheck is a check that a request must pass: the id of a route, and its field.
type appliedCheck struct{ route, field string }

// findChecks records which routes and fields decide who may send a request that r gets.
func (e *Explanation) findChecks(r *route) {
	d := selection.Decision{Route: r.planned}
	if r.decision != nil {
		d = *r.decision
	}
	if d.Guard != nil {
		e.RestrictedBy = d.Guard.ID
	}
	add := func(of *plan.Route) {
		for _, check := range of.Checks() {
			e.checks = append(e.checks, appliedCheck{of.ID, check.Field})
		}
	}
	add(d.Route.Without(d.Overruled))
	for guard, overruled := range d.GuardsWithKinds() {
		e.Guards = append(e.Guards, guard.ID)
		add(guard.Without(overruled))
	}
	isToken := func(c appliedCheck) bool { return c.field == "requireAuth" || c.field == "auth" }
	switch {
	case d.Closed != selection.Open || r.planned.Invalid:
		e.checks = nil
	case r.planned.NeedsToken() && !slices.ContainsFunc(e.checks, isToken):
		e.checks = append(e.checks, appliedCheck{route: r.id, field: "the token (from gateway/config/auth or an announcement)"})
	}
}

// checksReport returns the entry for Explanation.Steps that names the checks, if there are any.
func (e *Explanation) checksReport() []exchange.StepReport {
	if len(e.checks) == 0 {
		return nil
	}
	texts := xslices.Map(e.checks, func(c appliedCheck) string { return fmt.Sprintf("%s of route %s", c.field, c.route) })
	return []exchange.StepReport{{Name: "checks", Note: strings.Join(texts, ", ")}}
}
