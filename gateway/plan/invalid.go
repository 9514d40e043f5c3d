package plan

import (
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file decides which requests an invalid route gets. A route is invalid if it exists, but no version of it can be served. It
// responds with 503 to the requests that it was probably meant for. For example, if the protected route for /admin/{**rest} has a
// misspelled field, its requests must not fall through to an open route for /{**rest}.

// Rules returns the routing rules that select the route's requests, each with value as its Value. A valid route has one rule. An
// invalid route has up to three, or none.
func (r *Route) Rules(value any) (rules []*routing.Rule) {
	if r.Invalid {
		rules = invalidRules(r.ID, r.Spec, r.parts().faults, value)
	}
	// The rules of invalidRules have no conditions, so a less strict route with conditions may be tried before them. An invalid
	// route that restricts access therefore gets its regular rule too, if its conditions can be read.
	if !r.Invalid || (r.Restricted && rules != nil && r.hasReadableConditions()) {
		rules = append(rules, routing.NewRule(r.ID, r.Spec, value))
	}
	for _, rule := range rules {
		rule.Announced = r.Layer == LayerAnnounced
		rule.InheritAccess = r.Spec.InheritAccess
		rule.Vacant = r.parts().service.yields()
		rule.Ranks = r.parts().service.ranks()
		rule.Restricted = r.Restricted
		rule.Managed = r.Spec.ManagedBy != ""
		if s := r.side(); s != nil {
			rule.Exclude(s.better)
		}
	}
	return rules
}

// hasReadableConditions reports whether the route has conditions, and no field that selects its requests has a fault.
func (r *Route) hasReadableConditions() bool {
	return routing.NewConditions(r.Spec) != nil && !unreadableSelection(r.parts().faults)
}

// conditions are the fields of a route that routing.NewConditions reads.
var conditions = []string{"methods", "headers", "query", "clients", "activeFrom", "activeUntil", "exactPath"}

// unreadableSelection reports whether a fault is in one of the fields that select a route's requests.
func unreadableSelection(faults spec.Faults) bool {
	return mentions(faults, conditions...) || mentions(faults, "order", "hosts", "path", "pathRegex", "listeners")
}

// invalidRules returns the rules of a route that responds with 503. They match all requests that the invalid
// version may have been meant for. Therefore they have no conditions except the hosts and listeners: a condition that is
// unreadable or incomplete must not exclude requests.
//
// Without its hosts, the route would respond with 503 for every host. If the hosts are unreadable, it has no
// rules, unless it restricts access. Then it does respond for every host, so that no less strict route receives
// its requests.
func invalidRules(id string, r *spec.Route, faults spec.Faults, value any) (rules []*routing.Rule) {
	wide := &spec.Route{Order: r.Order, Path: r.Path, Hosts: xslices.Except(r.Hosts, ""), CaseInsensitive: true, Listeners: r.Listeners}
	wide.Respond = r.Respond // like a valid route that responds with an error, it must not end a reservation of paths
	if mentions(faults, "listeners") {
		wide.Listeners = []spec.ListenerName{routing.AnyListener}
	}
	if mentions(faults, "order") || (mentions(faults, conditions...) && r.RestrictsAccess()) {
		wide.Order = firstOrder
	}
	if len(wide.Hosts) == 0 && mentions(faults, "hosts") && !r.RestrictsAccess() {
		return nil
	}
	if wide.Path != "" {
		rules = append(rules, routing.NewRule(id, wide, value))
	}
	if r.PathRegex != "" {
		wide.Path, wide.PathRegex = "", r.PathRegex
		rules = append(rules, routing.NewRule(id, wide, value))
	}
	return rules
}

// CORS returns the route's own CORS settings, or nil. These settings also apply to an invalid route, so that scripts can
// read its 503 response. If the settings are invalid, CORS returns nil.
func (r *Route) CORS() *spec.CORS {
	if mentions(r.parts().faults, "cors") {
		return nil
	}
	return r.Spec.CORS
}

// firstOrder is the minimum of spec.Route's order.
const firstOrder = -1_000_000

// mentions reports whether a fault is in one of the fields, or in a part of one: the field hosts includes hosts[0].
func mentions(faults spec.Faults, fields ...string) bool {
	return slices.ContainsFunc(faults, func(f spec.Fault) bool {
		return slices.ContainsFunc(fields, func(field string) bool {
			rest, ok := strings.CutPrefix(f.Field, field)
			return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
		})
	})
}

// concernsAccess reports whether a fault is in a field that controls access. No older version is served then, because
// what the field was meant to reject is unknown.
func concernsAccess(faults spec.Faults) bool {
	return slices.ContainsFunc(faults, spec.Fault.ConcernsAccess)
}
