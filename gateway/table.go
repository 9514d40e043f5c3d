package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/sortedmap"
	"grapevine/kv"
)

// Table is an immutable route table with everything that a request needs. It is compiled from a plan.Plan, which is the validated
// configuration from the store, the files and the announcements. A change of the configuration builds a new Table.
type Table struct {
	now       func() time.Time // Options.Now
	id        *tableID
	gateway   *Gateway
	plan      *plan.Plan
	hash      string
	builtAt   time.Time
	buildTime time.Duration

	inner        exchange.Handler // the dispatch, wrapped in the embedding program's middleware
	lazyCompiler *compiler        // builds the parts that are made when a request first needs them
	trie         *routing.Trie    // matches requests to routes
	selection    selection.Table  // decides, given the match, which route serves a request and with which restrictions
	derived      *derivedRoutes   // nil if each request is simply served by the route that it matches
	hasRules     bool             // the result of selection.HasRules
	guardReport  *guardReport
	replacedTrie *routing.Trie                    // the routes of files in whose place an announced route with the same id is served
	routes       sortedmap.Map[*route]            // by key
	clusters     sortedmap.Map[*upstream.Cluster] // named clusters by key
	handles      sortedmap.Map[*clusterHandle]    // the handles by which routes refer to these clusters, by the same keys
	probes       probeSet
	// clientLimits are the limits for clients in gateway/config/timeouts.
	clientLimits http1.Limits
	unmatched    *routeMetrics  // requests without a route
	unrouted     exchange.Steps // steps for responses without a route

	tableState
}

// route is a compiled route: its configuration, with the steps and destinations that serve its requests.
type route struct {
	id        string
	planned   *plan.Route
	rules     []*routing.Rule // the conditions by which requests match; one, unless it is invalid, and then those of its side routes
	policy    routing.Policy
	metrics   atomic.Pointer[routeMetrics] // nil until it is needed, see metrics.of
	consumers pressure.ConsumerCache
	memo      selection.Memo

	chain atomic.Pointer[chain] // nil until a plain route is used, see Table.chainOf

	// A route that forwards has one of cluster, lazy and split. An invalid route has none of them.
	cluster *clusterHandle
	lazy    *upstream.Lazy
	split   *split

	// replaced is set if this is an announced route with the id of a route in a file. It is the file's route, which is not served,
	// and has only its rules and its forward authentication.
	replaced *route

	*routeState
}

// noState is shared by the routes that use no feature with state.
var noState routeState

// Plan returns the plan from which the table was compiled. The caller must not modify it. If t is nil, as on a node without a
// gateway, the plan is empty.
func (t *Table) Plan() *plan.Plan {
	if t == nil {
		return &plan.Plan{Static: new(spec.File)}
	}
	return t.plan
}

// Rev returns the revision of the operators' keys in the table.
func (t *Table) Rev() kv.Rev { return t.plan.Rev() }

// Hash identifies what the table serves. Equivalent tables on different nodes have the same hash.
func (t *Table) Hash() string { return t.hash }

// BuiltAt returns when the table went live.
func (t *Table) BuiltAt() time.Time { return t.builtAt }

// Faults returns the faults of the quarantined keys.
func (t *Table) Faults() spec.Faults { return t.plan.Faults() }

// Notices returns remarks on configuration that works, but maybe not as expected.
func (t *Table) Notices() spec.Faults { return t.plan.Notices() }

// Static returns the configuration from files, with its secrets. The caller must not modify it.
func (t *Table) Static() *spec.File { return t.plan.Static }

// ConfiguredRoutes yields the routes of operators and files, including the invalid ones. The caller must not modify them.
func (t *Table) ConfiguredRoutes(yield func(*spec.Route) bool) {
	for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if r := cmp.Or(v.Replaced, v.Route); r != nil && r.Layer != plan.LayerAnnounced && !yield(r.Spec) {
			return
		}
	}
}

// quarantined returns the number of quarantined keys.
func (t *Table) quarantined() (n int) {
	for range t.plan.Quarantined() {
		n++
	}
	return n
}

// Len returns the number of routes that Routes lists.
func (t *Table) Len() int { return t.plan.Counts.Live + t.plan.Counts.Invalid + t.plan.Counts.Hidden }

// RouteStatus describes a route.
type RouteStatus struct {
	ID          string   `json:"id" doc:"id of the route"`
	Order       int      `json:"order" doc:"lower values are tried first"`
	Hosts       []string `json:"hosts" doc:"host patterns; empty: any host"`
	Path        string   `json:"path" doc:"path template, or ~ and a regular expression"`
	Listeners   []string `json:"listeners,omitempty" doc:"listeners on which it exists; absent: http and https"`
	Target      string   `json:"target" doc:"cluster or addresses that it forwards to, or its own response"`
	Source      string   `json:"source" doc:"operator, announced or static"`
	ManagedBy   string   `json:"managedBy,omitempty" doc:"the resource from which the route is generated, if any"`
	Rev         string   `json:"rev" doc:"revision of the key; empty if the store has none"`
	State       string   `json:"state" doc:"live, shadowed (gets no requests), inactive (outside activeFrom and activeUntil), waiting (settings without their service), disabled or invalid"`
	Problem     string   `json:"problem,omitempty" doc:"why it is shadowed, inactive, waiting or invalid; for a live route, a site that it misses, or a private route whose paths it publishes"`
	Maintenance bool     `json:"maintenance,omitempty" doc:"under maintenance: only admitted clients are served"`
	Hidden      bool     `json:"hidden,omitempty" doc:"shadowed because a route of a higher layer has the same id"`
	ServingRev  string   `json:"servingRev,omitempty" doc:"revision of the live version; absent if the store has no key, and if the route responds with 503"`

	Requires    []string `json:"requires,omitempty" doc:"the credentials that it needs: apiKey, password, token, login, forwardAuth or clientCertificate; of apiKey and password, one is enough"`
	ProtectedBy []string `json:"protectedBy,omitempty" doc:"ids of up to five routes that protect some of its paths: these requests get their checks, or 404"`
	Limited     bool     `json:"limited,omitempty" doc:"it has limits of its own"`
	Policies    []string `json:"policies,omitempty" doc:"the rate limits among them"`
	Cache       bool     `json:"cache,omitempty" doc:"it uses the response cache"`

	Requirements []string `json:"requirements,omitempty" doc:"ids of the requirements that may select its requests"`

	// Mentions is the id of the other route in the Problem of a live route.
	Mentions string `json:"-"`
}

// Routes lists live, invalid and shadowed routes by id.
func (t *Table) Routes() []RouteStatus {
	rows := make([]RouteStatus, 0, t.Len())
	for key, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if v.Route != nil {
			rows = append(rows, t.status(t.routes.Get(key)))
		}
		for _, hidden := range v.Hidden {
			row := statusOf(hidden)
			row.State, row.Hidden = stateShadowed, true
			rows = append(rows, row)
		}
	}
	return rows
}

// RouteIDs returns the ids in the result of Routes.
func (t *Table) RouteIDs() (ids []string) {
	for key, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if v.Route != nil || v.Hidden != nil {
			ids = append(ids, plan.IDOf(key))
		}
	}
	return ids
}

const (
	stateLive     = "live"
	stateShadowed = "shadowed"
	stateInactive = "inactive"
	stateInvalid  = "invalid"
	stateWaiting  = "waiting"
)

// status describes a route of the table, including whether it is inactive or shadowed by another route.
func (t *Table) status(r *route) RouteStatus {
	row := statusOf(r.planned)
	row.ProtectedBy = t.guardsOf(r)
	if guarded := t.typicalServingRoute(r); guarded != nil && guarded != r && !guarded.planned.Invalid {
		row.Requires = requirementsOf(guarded.planned) // it inherits them
	}
	for _, related := range t.requirements.Of(r.planned) {
		row.Requirements = slices.Compact(append(row.Requirements, related.ID))
	}
	windows := t.windows.ForReads() // a route that serves reads has the condition of those
	row.Maintenance = windows.ActiveFor(r.clusterID(), t.now()) || windows.ActiveForRoute(r.id, t.now())
	if row.State != stateLive {
		return row
	}
	if now := t.now(); !r.schedule().Active(now) {
		row.State, row.Problem = stateInactive, r.schedule().WhyInactive(now)
	} else if by := t.shadowing(r); by != nil {
		row.State, row.Problem = stateShadowed, fmt.Sprintf("route %q gets all its requests", by.ID)
	} else if remark := t.remarkOn(r); remark.Keys != nil {
		row.Problem, row.Mentions = remark.Text+"; "+remark.Remedy, plan.IDOf(remark.Keys[1])
	}
	return row
}

// shadowing returns the rule of another route that takes all requests of r, or nil if there is none.
func (t *Table) shadowing(r *route) *routing.Rule {
	if r.planned.Invalid {
		return nil
	}
	return t.trie.Shadowing(r.rules[0])
}

// statusOf describes a route as far as its configuration alone tells.
func statusOf(r *plan.Route) RouteStatus {
	row := RouteStatus{
		ID: r.ID, Order: r.Spec.Order, Hosts: []string{}, Path: pathOf(r.Spec),
		Target: targetOf(r), Source: r.Layer, ManagedBy: r.Spec.ManagedBy, State: stateLive, Problem: r.Problem,
	}
	for _, host := range r.Spec.Hosts {
		row.Hosts = append(row.Hosts, string(host))
	}
	for _, name := range r.Spec.Listeners {
		row.Listeners = append(row.Listeners, string(name))
	}
	describeFeatures(&row, r)
	if r.Problem != "" {
		row.State = stateInvalid
	}
	if !r.Rev.IsZero() {
		row.Rev = r.Rev.String()
	}
	if !r.Serving.IsZero() && !r.Invalid {
		row.ServingRev = r.Serving.String()
	}
	return row
}

// pathOf returns the path of a route as lists show it.
func pathOf(r *spec.Route) string {
	if r.PathRegex != "" {
		return "~ " + string(r.PathRegex)
	}
	return string(r.Path)
}

// targetOf returns where a route sends its requests, or how it responds, as lists show it.
func targetOf(r *plan.Route) string {
	switch {
	case r.Spec.Cluster != "":
		return "cluster " + string(r.Spec.Cluster)
	case len(r.Spec.Split) > 0:
		var parts []string
		for _, share := range r.Spec.Split {
			parts = append(parts, fmt.Sprintf("%s %d", share.Cluster, share.Weight))
		}
		return "split " + strings.Join(parts, ",")
	case r.Spec.Redirect != nil:
		return "redirect " + string(r.Spec.Redirect.To)
	case r.Spec.OnlyRedirects():
		return "redirect " + r.Spec.Redirects[0].To
	case r.Spec.Static != nil:
		return "files " + cmp.Or(r.Spec.Static.Directory, r.Spec.Static.File)
	case r.Spec.Respond != nil:
		return fmt.Sprintf("respond %d", cmp.Or(r.Spec.Respond.Status, http.StatusOK))
	}
	addresses := make([]string, len(r.Spec.Backends))
	for i, address := range r.Spec.Backends {
		addresses[i] = string(address)
	}
	return strings.Join(addresses, ",")
}

// OperatorHash identifies the operators' keys as the table serves them. Nodes of one version and revision should have
// the same hash, even if they have different static files.
func (t *Table) OperatorHash() string { return t.plan.OperatorHash() }

// Events returns the section gateway/config/events, which is zero if it is missing.
func (t *Table) Events() spec.Events { return t.plan.Settings.Events }
