package selection

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// Paths of the merged OpenAPI document.
const (
	OpenAPIJSON = "/openapi.json"
	OpenAPIYAML = "/openapi.yaml"
)

// Table is everything that Decide depends on beside the request. It is immutable.
type Table struct {
	Plan *plan.Plan
	// Served has the rules of the plan's routes, and Replaced has the rules of the files' routes that announced routes replace. OpenAPI
	// has the built-in route for the merged document, or is nil. The Value of each rule is an Entry.
	Served, Replaced, OpenAPI *routing.Trie
	// Protections is the index of Plan for rule 10. If it is nil, that rule doesn't apply.
	Protections *Protections
	// Metered is false if there is no quota or plan.
	Metered bool
	// HealthOf returns the health of an announced rule's instances. If it is nil or returns nil, no standby is used.
	HealthOf func(*routing.Rule) Health
	// Cache is required, and must be new for each plan.
	Cache *Cache
}

// Entry is the Value of each rule in a Table. The gateway implements it with its compiled route.
type Entry interface {
	Planned() *plan.Route
	// Replaced returns the file's route that an announced route replaces, or nil.
	Replaced() *plan.Route
	// Memo returns the same Memo for as long as Planned returns the same route. It is called only for served rules.
	Memo() *Memo
}

// Health says which instances of a service can get requests now.
type Health interface {
	// CanUse reports whether a standby has a usable instance. For nil, it reports that for the elected instances.
	CanUse(*plan.Standby) bool
	// AwaitsTrial reports whether an elected instance needs a trial request in order to recover.
	AwaitsTrial() bool
}

// RouteOf returns the route of a table's rule, or nil for nil.
func RouteOf(rule *routing.Rule) *plan.Route {
	if rule == nil {
		return nil
	}
	return rule.Value.(Entry).Planned()
}

// replacedBy returns the file's route that the announced route of a rule replaces, or nil.
func replacedBy(rule *routing.Rule) *plan.Route { return rule.Value.(Entry).Replaced() }

// HasRules reports whether Decide can return anything but the plain match for a path in lower case. If not, the proxy calls it
// only if EvadesLimits is true.
func (t *Table) HasRules() bool {
	counts, openAPI := &t.Plan.Counts, t.Plan.Settings.OpenAPIRoute
	restricts := counts.Restricted+counts.Checking+counts.Refusing > 0 || (openAPI != nil && openAPI.Restricted)
	return restricts || t.Metered || t.Protections.Any() || counts.Scheduled+counts.Generated+counts.Inactive+counts.WithStandby > 0
}

// EvadesLimits reports whether a path might evade a rate limit by its capitals.
func (t *Table) EvadesLimits(path []byte) bool { return t.Plan.Counts.Limited > 0 && hasCapitals(path) }

// Match returns the first rule whose host, path and conditions fit a request.
func (t *Table) Match(q *routing.Request) routing.Match {
	if t.OpenAPI == nil {
		return t.Served.Match(q)
	}
	return t.PreferOpenAPI(q, t.Served.Match(q))
}

// PreferOpenAPI returns the built-in route if q asks for the merged document, and otherwise found. A route that names
// the path has precedence. A catch-all has not, since it would hide the document on most gateways. t.OpenAPI must not be nil.
func (t *Table) PreferOpenAPI(q *routing.Request, found routing.Match) routing.Match {
	isForDocument := string(q.Path) == OpenAPIJSON || string(q.Path) == OpenAPIYAML
	if !isForDocument || (found.Rule != nil && RouteOf(found.Rule).Spec.NamesPaths()) {
		return found
	}
	if own := t.OpenAPI.Match(q); own.Rule != nil {
		return own
	}
	return found
}

// preferRestrictedOpenAPI is PreferOpenAPI if the document has access rules. Otherwise it returns found.
func (t *Table) preferRestrictedOpenAPI(q *routing.Request, found routing.Match) routing.Match {
	if t.OpenAPI == nil || !t.Plan.Settings.OpenAPIRoute.Restricted {
		return found
	}
	return t.PreferOpenAPI(q, found)
}
