package analysis

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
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
	s := newSampler(c)
	served := func(p sample) (from, to *plan.Route) {
		if p.before.Route == nil || p.before.Closed != selection.Open || p.after.Closed != selection.Open || !hasContent(p.route) {
			return nil, nil
		}
		return c.RoutesBefore.Effective(p.before.Decision), c.RoutesAfter.Effective(p.after.Decision)
	}
	return s.losses(served, func(p sample, from, to *plan.Route) string {
		was, is := from.Spec, to.Spec
		exemptsMore := is.UnlimitedClients != nil && !slices.Equal(is.UnlimitedClients, was.UnlimitedClients)
		forgetsCallers := (was.Credentials != nil && is.Credentials == nil) || (from.Tokens != nil && to.Tokens == nil) || (was.ForwardAuth != nil && is.ForwardAuth == nil)
		counted, counting := countingRoutes(p.before), countingRoutes(p.after)
		for _, old := range counted {
			isEdited := slices.ContainsFunc(counting, func(r *plan.Route) bool { return sameKey(r, old) }) // plan.QuotaNotices reports that
			for _, name := range c.Before.QuotasOf(old) {
				counts := slices.ContainsFunc(counting, func(r *plan.Route) bool { return slices.Contains(c.After.QuotasOf(r), name) })
				if (!isEdited && (exemptsMore || !counts)) || (forgetsCallers && c.Before.Policy(name).By == "caller") {
					return fmt.Sprintf("the quota of policy %s no longer limits or counts all these requests", name)
				}
			}
		}
		return ""
	})
}

// countingRoutes returns the routes whose quotas count the requests of a decision.
func countingRoutes(d selection.Result) []*plan.Route {
	return xslices.Except([]*plan.Route{d.Route, d.Quota}, nil)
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
