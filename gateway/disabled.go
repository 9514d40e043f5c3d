package gateway

import (
	"cmp"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// StateDisabled is the state of a route with enabled=false, in a RouteStatus and in a Candidate.
const StateDisabled = "disabled"

// DisabledRoutes lists the routes that Routes leaves out because they are disabled or wait for their service, by id.
func (t *Table) DisabledRoutes() (rows []RouteStatus) {
	for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if v.Disabled != nil {
			row := statusOf(v.Disabled)
			row.State, row.ServingRev = StateDisabled, ""
			rows = append(rows, row)
		} else if v.Waits() {
			row := statusOf(v.Settings)
			row.Target = "cluster " + row.ID
			if row.Problem == "" {
				row.State, row.Problem = stateWaiting, plan.WaitsFor(row.ID)
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// disabledCandidates lists the disabled routes that would match a request.
func (t *Table) disabledCandidates(ask *routing.Request) (list []Candidate) {
	rules := new(routing.Trie).Edit()
	for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if v.Disabled == nil {
			continue
		}
		rule := routing.NewRule(v.Disabled.ID, v.Disabled.Spec, v.Disabled)
		for _, hidden := range v.Hidden { // a route without a path only disables the routes of lower layers
			rule = cmp.Or(rule, routing.NewRule(hidden.ID, hidden.Spec, hidden))
		}
		if rule != nil {
			rules.Insert(rule)
		}
	}
	for _, c := range rules.Done().Candidates(ask) {
		if why, _ := c.Fails(ask); why == "" {
			r := c.Rule.Value.(*plan.Route)
			list = append(list, Candidate{
				ID: r.ID, Order: c.Rule.Order, Host: c.Host, Path: pathOf(r.Spec), Source: r.Layer, ManagedBy: r.Spec.ManagedBy,
				State: StateDisabled, Why: "it would match, but enabled is false",
			})
		}
	}
	return list
}
