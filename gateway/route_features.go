package gateway

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// requirementsOf returns RouteStatus.Requires.
func requirementsOf(r *plan.Route) (all []string) {
	s := r.Spec
	for _, each := range []struct {
		name     string
		required bool
	}{
		{"apiKey", s.Credentials != nil && s.Credentials.APIKey != nil},
		{"password", s.Credentials != nil && s.Credentials.Basic},
		{"token", r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired && !usesLogin(s)},
		{"login", r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired && usesLogin(s)},
		{"forwardAuth", s.ForwardAuth != nil},
		{"clientCertificate", s.ClientCertificate != nil && cmp.Or(s.ClientCertificate.Mode, "required") == "required"},
	} {
		if each.required {
			all = append(all, each.name)
		}
	}
	return all
}

// describeFeatures sets the fields of a row that say what the route does beside forwarding.
func describeFeatures(row *RouteStatus, r *plan.Route) {
	if r.Invalid {
		return
	}
	row.Requires, row.Cache = requirementsOf(r), r.Spec.Cache.IsEnabled()
	limits := r.Spec.Limits
	if limits == nil {
		return
	}
	row.Limited = *limits != spec.Limits{}
	for _, name := range []spec.Name{limits.Rate, limits.SecondRate} {
		if name != "" {
			row.Policies = append(row.Policies, strings.ToLower(string(name)))
		}
	}
}

// PolicyStatus describes a valid rate limit, with its defaults.
type PolicyStatus struct {
	Name   string `json:"name" doc:"its name"`
	By     string `json:"by" doc:"whose requests are counted together"`
	Limit  int    `json:"limit,omitempty" doc:"requests in a window; absent: it has only a quota"`
	Window string `json:"window,omitempty" doc:"length of the window"`
	Scope  string `json:"scope,omitempty" doc:"where the limit counts: node or cluster"`
	Quota  int    `json:"quota,omitempty" doc:"requests in a period, on all nodes together"`
	Period string `json:"period,omitempty" doc:"of the quota: month or day"`
}

// Policies lists the valid rate limits of keys and files by name.
func (t *Table) Policies() (all []PolicyStatus) {
	for name, p := range t.plan.Policies() {
		row := PolicyStatus{Name: name, By: string(cmp.Or(p.By, "client")), Limit: p.Limit}
		if p.Limit > 0 {
			row.Window, row.Scope = cmp.Or(p.Window, spec.Duration(spec.DefaultRateWindow)).String(), cmp.Or(p.Scope, "node")
		}
		if p.Quota != nil {
			row.Quota, row.Period = p.Quota.Limit, cmp.Or(p.Quota.Period, "month")
		}
		all = append(all, row)
	}
	slices.SortFunc(all, func(a, b PolicyStatus) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
