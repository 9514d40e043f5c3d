package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
)

// candidates lists the routes whose host and path match ask, in the order in which they are tried, each with the reason why it does or
// does not get the request. taken is the route that gets the request, or nil.
func (t *Table) candidates(ask *routing.Request, taken *route) []Candidate {
	list := []Candidate{}
	var winner *routing.Candidate
	decided := t.selection.Decide(ask, t.trie.Match(ask))
	claim := decided.Claim
	whyTaken := "first route whose conditions are met"
	if evading := decided.Evading; evading != nil {
		list = append(list, Candidate{
			ID: evading.ID, Order: int(evading.Spec.Order), Path: pathOf(evading.Spec), Source: evading.Layer, ManagedBy: evading.Spec.ManagedBy,
			State: candidateFailed, Why: "its backend may ignore case, and the path in lower case has stricter rules",
		})
		ask = new(*ask)
		ask.Path = routing.AppendLowerCase(nil, ask.Path)
		whyTaken = "first route for the path in lower case"
	}
	for _, c := range t.trie.Candidates(ask) {
		r := c.Rule.Value.(*route)
		row := Candidate{
			ID: r.id, Order: c.Rule.Order, Host: c.Host, Path: pathOf(r.planned.Spec), Source: r.planned.Layer,
			ManagedBy: r.planned.Spec.ManagedBy, State: candidateFailed,
		}
		var refused bool
		row.Why, refused = c.Fails(ask)
		switch {
		case winner != nil:
			row.State, row.Why = candidateLater, c.Behind(*winner)
		case c.Rule.Managed && claim != nil:
			row.Why = "route " + claim.ID + " restricts access to this path or has this host, so no generated route receives the request"
		case refused:
			winner = &c
		case row.Why == "":
			winner = &c
			row.State, row.Why = candidateTaken, whyTaken
			if taken == nil || r.id != taken.id {
				row.State, row.Why = candidateFailed, "it would be taken, but the request is refused"
			}
		}
		isListed := row.State == candidateLater && r.planned == decided.Evading
		if !isListed {
			list = append(list, row)
		}
	}
	return list
}

// decide records in e who responds to the request, and how: the gateway itself, or the route that was found. kind says whether the
// request is a health probe. found and err are the results of Table.match.
func (t *Table) decide(e *Explanation, x *exchange.Exchange, kind probe, found match, err error, path requestPath, query []byte) {
	x.Table = t
	switch {
	case x.Request.Method == "CONNECT":
		e.Status, e.Code, e.Detail = 501, errcode.MethodNotSupported.Name, "CONNECT is not supported."
		e.Candidates = []Candidate{}
		return
	case kind != 0:
		t.decideProbe(e, kind)
		return
	case t.servesLogins(&x.Request) && t.gateway.logins.Owns(x.OriginalTarget):
		e.AnsweredBy, e.Detail, e.Candidates = byLogin, "The gateway responds to this path itself. It belongs to a login in gateway/config/auth.", []Candidate{}
		return
	case t.answerResource(x):
		e.AnsweredBy, e.Status, e.Code, e.Candidates = byResource, x.Response.Status, x.Reason, []Candidate{}
		e.Detail = cmp.Or(x.Detail, "The gateway responds to this path itself. It belongs to a route with auth.resourceMetadata.")
		return
	case err != nil:
		failMatch(x, err)
	case found.route == nil:
		t.failUnmatched(x, found)
	default:
		e.Route, e.ManagedBy, e.Closed = found.route.id, found.route.planned.Spec.ManagedBy, whyClosed(found.route.planned.Spec)
		e.findChecks(found.route)
		found.route.canonicalizeTarget(&x.Request, path, query)
		t.decideRoute(e, x, found.route)
		return
	}
	e.Status, e.Code, e.Detail = x.Response.Status, x.Reason, detailOf(err, found.allow)
	if found.missed != nil {
		e.Detail, e.Setting = t.explainMissed(found.missed.id), "the announcements of route "+found.missed.id
	}
	if bad, ok := errors.AsType[*routing.PathError](err); ok && bad.Setting != "" {
		e.Setting = bad.Setting + errcode.InRoute
	}
}

// decideProbe records in e the gateway's response to a health probe.
func (t *Table) decideProbe(e *Explanation, kind probe) {
	e.AnsweredBy, e.Status, e.Detail = byProbe, 200, "The gateway responds to health probes itself; they reach no route."
	e.Candidates = []Candidate{}
	e.Setting = "paths in gateway/config/ready"
	ready, reason := t.gateway.readiness(t)
	switch {
	case e.Method != "GET" && e.Method != "HEAD":
		e.Status, e.Code, e.Detail = 405, errcode.MethodNotAllowed.Name, "Probes accept only GET and HEAD."
	case kind == probeReady && !ready:
		e.Status, e.Code, e.Detail, e.Setting = 503, errcode.NotReady.Name, reason, ""
	}
}

// detailOf returns the explanation for a request that no route takes. err is the error from matching, if any. allow lists the methods
// that the routes for the request's path accept.
func detailOf(err error, allow []string) string {
	switch {
	case err != nil:
		return err.Error()
	case len(allow) > 0:
		return fmt.Sprintf("Routes for this path accept only %s.", strings.Join(allow, ", "))
	default:
		return noRoute
	}
}

// decideRoute makes a dry run of the steps of the route r, and records in e the response or the request that a backend would receive.
func (t *Table) decideRoute(e *Explanation, x *exchange.Exchange, r *route) {
	x.Route = r.id
	t.explainedSteps(x, r).Explain(x)
	chosen := cmp.Or(x.DryRun.Replaced, x.Cluster)
	e.Tenant, e.Split, e.Maintenance = x.Tenant, t.splitOf(r, chosen), t.windows.Of(x.Cluster)
	if x.Response.Status == 0 { // no step responded
		e.Forward, e.Detail = r.target(x).Explain(x, t.plan.Settings, r.planned)
	} else {
		e.Status, e.Detail = x.Response.Status, fmt.Sprintf("Route %s responds without a backend.", r.id)
		if i := slices.IndexFunc(e.checks, func(c appliedCheck) bool { return c.field == "respond" && c.route != r.id }); i >= 0 {
			e.Detail = fmt.Sprintf("Route %s refuses this path. For an exception, give it a route with allowAnonymous.", e.checks[i].route)
		}
		if to := x.Response.Fields.Get("Location"); to != nil {
			e.Detail = fmt.Sprintf("Route %s redirects to %s", r.id, to)
		}
	}
	e.Steps, e.UnreachedSteps = slices.Concat(e.Steps, x.DryRun.Steps, e.checksReport()), unreachedSteps(r.planned, x.DryRun.Steps)
	if x.DryRun.Status != 0 {
		e.Status, e.Code, e.Detail = x.DryRun.Status, x.DryRun.Code, x.DryRun.Detail
		e.Setting, e.Observed = x.DryRun.Setting, x.DryRun.Observed
	} else if e.Forward != nil {
		e.Detail += failingShares(e.Split)
	}
	e.Detail += cacheNote(x.DryRun.Steps)
}
