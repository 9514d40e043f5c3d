package gateway

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/analysis"
	"grapevine/gateway/auth/identity"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/internal/base/finding"
)

// This file has the steps and the reports for protected paths. Package selection decides which requests they apply to.

// failProtected returns a step's function that responds with 404, because the route guard doesn't exist for the request.
func failProtected(guard string) func(*exchange.Exchange) bool {
	why := fmt.Errorf("route %s protects this path, but has another host or listener, is for other clients, or is disabled", guard)
	return func(x *exchange.Exchange) bool {
		if x.DryRun != nil {
			errcode.NoRoute.Predict(x, "The "+why.Error()+". To serve the path here, add this host to that route, or give the path a route with allowAnonymous or a check of its own.")
		}
		x.Fail(errcode.NoRoute.Problem(noRoute))
		x.Cause, x.RestrictedBy = why, guard
		return false
	}
}

// withholdHeadersStep returns the step that removes headers from a request, or nil if there are none.
func withholdHeadersStep(headers []string) *exchange.Step {
	if len(headers) == 0 {
		return nil
	}
	names := identity.NewNames(headers...)
	return &exchange.Step{Name: "headers that forwardAuth sets on other routes", Request: func(x *exchange.Exchange) bool {
		x.Request.Fields.DelFunc(names.Has)
		if x.Request.Body != nil {
			x.Request.ExcludeTrailers(names.Has)
		}
		return true
	}}
}

// withholdStep returns r.withheld, or the zero Step.
func (r *route) withholdStep() exchange.Step {
	if r.withheld == nil {
		return exchange.Step{}
	}
	return *r.withheld
}

// guardReport keeps what operators are told about protected paths. Each part is found on first use. Tables share a report until a
// route changes, so an instance that comes or goes costs nothing.
type guardReport struct {
	findGuards sync.Once
	guards     map[string][]string // the ids of each route's guards, by its key

	findRemarks sync.Once
	remarks     map[string]analysis.Result // by the key of each route

	findProtected sync.Once
	protected     []string

	findUnfollowed sync.Once
	unfollowed     finding.Alarms
}

// nextGuardReport returns the report for the new table.
func (c *compiler) nextGuardReport() *guardReport {
	changesRoute := func(change plan.Change) bool { return strings.HasPrefix(change.Key, plan.RoutePrefix) }
	if c.rebuildAll || c.selection.Protections != c.previous.selection.Protections || slices.ContainsFunc(c.plan.Changes, changesRoute) {
		return new(guardReport)
	}
	return c.previous.guardReport
}

// guardsOf returns the ids of some routes that protect paths of r. The caller must not modify them.
func (t *Table) guardsOf(r *route) []string {
	report := t.guardReport
	report.findGuards.Do(func() { report.guards = analysis.Guards(t.ChangeSince(t)) })
	return report.guards[r.planned.Key]
}

// remarkOn returns the finding that r misses a site, or is public inside a private route. It has no keys if there is none.
func (t *Table) remarkOn(r *route) analysis.Result {
	report := t.guardReport
	report.findRemarks.Do(func() { report.remarks = analysis.Remarks(t.ChangeSince(t)) })
	return report.remarks[r.planned.Key]
}

// ProtectedRoutes returns the sorted keys of the routes that older nodes may serve differently, because another route protects their paths.
func (g *Gateway) ProtectedRoutes() []string {
	t := g.Table()
	if t == nil {
		return nil
	}
	report := t.guardReport
	report.findProtected.Do(func() { report.protected = analysis.ProtectedRoutes(t.ChangeSince(t)) })
	return slices.Clone(report.protected)
}

// UnfollowedServices returns alarms for the restrictions that wait for a service, and for the hosts and paths that stored copies hide.
func (t *Table) UnfollowedServices() finding.Alarms {
	report := t.guardReport
	report.findUnfollowed.Do(func() { report.unfollowed = analysis.Unfollowed(t.plan) })
	return slices.Clone(report.unfollowed)
}
