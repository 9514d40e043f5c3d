package analysis

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// maxQuotaNotices is the number at which plan.QuotaNotices stops searching.
const maxQuotaNotices = 20

// changedQuotas returns the findings of plan.QuotaNotices. It leaves out a route that was only renamed or split by method,
// because its quotas are not new.
func changedQuotas(c *Change) []effect {
	found := effectsOf(plan.QuotaNotices(c.Before, c.After))
	if len(found) >= maxQuotaNotices || c.touches(plan.PolicyPrefix, plan.TenancyKey) {
		return found
	}
	return slices.DeleteFunc(found, func(e effect) bool {
		old, now := c.earlierRoute(e.Key), c.After.Results.Get(e.Key).GetRoute()
		if old == nil || now == nil || (sameKey(old, now) && slices.Equal(old.Spec.Methods, now.Spec.Methods)) {
			return false
		}
		whole := *now.Spec
		whole.Methods = old.Spec.Methods
		return reflect.DeepEqual(old.Spec, &whole) && reflect.DeepEqual(old.Tokens, now.Tokens)
	})
}

// leftQuotas finds the routes that serve requests without the quota that counted them before.
func leftQuotas(c *Change) []effect {
	if !c.Before.HasPolicies() {
		return nil
	}
	loss := func(from, to *plan.Route) string {
		was, is := from.Spec, to.Spec
		exemptsMore := is.UnlimitedClients != nil && !slices.Equal(is.UnlimitedClients, was.UnlimitedClients)
		forgetsCallers := (was.Credentials != nil && is.Credentials == nil) || (from.Tokens != nil && to.Tokens == nil) || (was.ForwardAuth != nil && is.ForwardAuth == nil)
		for _, name := range c.Before.QuotasOf(from) {
			ends := !sameKey(from, to) && (exemptsMore || !slices.Contains(c.After.QuotasOf(to), name)) // plan.QuotaNotices has the edits
			if hasContent(to) && (ends || (forgetsCallers && c.Before.Policy(name).By == "caller")) {
				return fmt.Sprintf("the quota of policy %s no longer limits or counts all these requests", name)
			}
		}
		return ""
	}
	search := moveSearch{sampler: newSampler(c), matters: c.Before.HasQuota, loss: loss, selected: countedBy, reported: map[string]bool{}}
	found := search.run()
	// A route's quota by caller may depend on the authentication of a route that protects its path.
	var inherited []effect
	for _, p := range c.protectedSamples().list {
		isOpen := p.before.Closed == selection.Open && p.after.Closed == selection.Open
		if !isOpen || p.before.Guard == nil || !sameKey(p.before.Route, p.route) || search.reported[p.route.Key] {
			continue
		}
		if text := loss(c.RoutesBefore.Effective(p.before.Decision), c.RoutesAfter.Effective(p.after.Decision)); text != "" {
			search.reported[p.route.Key] = true
			inherited = append(inherited, keyEffect(p.route.Key, text, p.before.Guard.Key))
		}
	}
	if c.Before.Counts.Inheriting == 0 {
		return append(found, inherited...)
	}
	// A route with inheritAccess can have quotas of its own beside those that it inherits.
	search.selected = func(t *selection.Table, q *routing.Request) *plan.Route {
		d := t.Decide(q, t.Match(q))
		inherits := d.Route != nil && d.Closed == selection.Open && d.Route.Spec.InheritAccess
		switch {
		case inherits && t.Plan.HasQuota(d.Route):
			return d.Route
		case t.Plan == c.Before: // the first search has tried it
			return nil
		}
		return countedBy(t, q)
	}
	return append(search.run(), inherited...)
}

// countedBy returns the route whose quota counts a request. That is usually the result of checkedBy. But an announced route also
// inherits the quota of a route that has no checks.
func countedBy(t *selection.Table, q *routing.Request) *plan.Route {
	if metered := t.Decide(q, t.Match(q)).Quota; metered != nil && t.Plan.HasQuota(metered) {
		return metered
	}
	return checkedBy(t, q)
}

// uncountedHeader finds a rate limit by a header that the gateway sets only after it has counted the request.
func (s *linter) uncountedHeader(r *plan.Route) {
	if r.Spec.Limits == nil {
		return
	}
	for _, name := range []spec.Name{r.Spec.Limits.Rate, r.Spec.Limits.SecondRate} {
		for _, header := range headersSetBy(s.plan, r) {
			if policy := s.plan.Policy(name); policy != nil && strings.EqualFold("header:"+string(header), string(policy.By)) {
				s.report("limits", string(name), "counts by "+string(header)+" before the gateway sets that header: "+
					"use by=caller or by=tenant; forwardAuth.principalHeader names the caller")
				return
			}
		}
	}
}

// headersSetBy returns the request headers that the gateway itself sets for a route, such as the user's id.
func headersSetBy(p *plan.Plan, r *plan.Route) (names []spec.HeaderName) {
	if auth := r.Spec.ForwardAuth; auth != nil {
		names = append(slices.Clone(auth.ResponseHeaders), auth.PrincipalHeader)
	}
	if changes := r.Spec.Changes; changes != nil && changes.Request != nil {
		names = slices.AppendSeq(names, maps.Keys(changes.Request.FromRequest))
	}
	if r.Tokens != nil || r.Spec.Credentials != nil {
		names = append(names, "X-User-Id")
	}
	if tenancy := p.Settings.Tenancy; tenancy != nil {
		names = append(names, spec.HeaderName(tenancy.HeaderName()))
	}
	return names
}
