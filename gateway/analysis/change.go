// Package analysis reviews a change of the configuration. It compares what is served before and after it, and not the keys.
package analysis

import (
	"iter"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/certs"
	"grapevine/gateway/exchange"
	"grapevine/gateway/files/protected"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Change has the effective configuration before and after a write, a reload or a preview of one.
type Change struct {
	Before, After *plan.Plan
	// RoutesBefore and RoutesAfter decide the requests of the two plans.
	RoutesBefore, RoutesAfter selection.Table
	Now                       time.Time
	// Requirements are the requirements of After, and RequirementsBefore the requirements of Before.
	Requirements, RequirementsBefore *requirement.Set
	// Writer is set if the author has a token with prefixes.
	Writer *plan.Writer
	// Node is the reviewing node with the plan After, and NodeBefore with the other one.
	Node, NodeBefore Node

	// These fields mean the same as in gateway.Options.
	Steps          []exchange.StepFactory
	FileRoots      []string
	OwnFiles       *protected.Set
	HasListener    func(spec.ListenerName) bool
	AllowsListener func(spec.ListenerURL) error

	// Certificates has the node's certificates from files and ACME; the plans have the others. EarlierCertificates is set
	// only if the former change too.
	Certificates, EarlierCertificates *certs.Store
	// Replaced yields the earlier values of keys that the store remembers. It may be nil.
	Replaced iter.Seq[kv.Entry]
	// ClientOf returns who has announced an instance, if this node knows that. It may be nil.
	ClientOf func(instance kv.Key) (plan.Announcer, bool)
	// Done ends the review early when it is closed. It may be nil.
	Done <-chan struct{}
	// Budget replaces the number of sample requests that a search may try, unless it is 0.
	Budget int

	certificates *certificateChange
	// changes has the results that differ. A rule that starts from them costs nothing for the other routes.
	changes []plan.Change
	all     bool // set by Lint
	linter  *linter
	// neighbors has the searches of near, which get faster with use.
	neighbors map[*routing.Trie]*routing.Neighbors

	edited     *[]plan.Change    // see edits
	renamed    map[string]string // see origins
	rechecked  map[string]bool   // in the opposite change of newIn, the keys that have effects
	bypassed   map[string]bool   // in that change, the keys of the guards that these effects name
	unfinished bool              // a search has run out of its budget, or Done is closed
	// strictUnfinished replaces unfinished for searches that can find no warning, so that they fail only a strict check.
	strictUnfinished bool
}

// Node answers what only the gateway's own packages know.
type Node interface {
	ACMEHosts() map[string]spec.HostOrigin
	// ServesHTTPS reports whether the listener https is open.
	ServesHTTPS() bool
	PositionInFile(key string) string
	FindCluster(id string) (there bool, hint string)
	IsProbe(spec.ListenerName, spec.Path) bool
	// ReadinessPaths returns the sorted paths at which a listener says whether the node is ready, in lower case.
	ReadinessPaths(spec.ListenerName) []string
	// HidesHeader reports whether the conditions of routes never see a header that a client sends.
	HidesHeader(name string) bool
	// ListsProxies reports whether a listener has trustedProxies. TrustsProxies also counts trustAllProxies; own may be nil.
	ListsProxies(spec.ListenerName) bool
	TrustsProxies(all *spec.Headers, own *spec.Listener) bool
	// SocketProblem says why the node doesn't connect to an address, or returns "".
	SocketProblem(layer string, address spec.Address) string
	DescribeFault(*spec.Injection) string
}

// routeOf returns the route of a rule in a trie of a Change or from ruleOf, or nil for nil.
func routeOf(rule *routing.Rule) *plan.Route {
	if rule == nil {
		return nil
	}
	if compiled, is := rule.Value.(selection.Entry); is {
		return compiled.Planned()
	}
	return rule.Value.(*plan.Route)
}

// touches reports whether a result changes whose key begins with one of the prefixes.
func (c *Change) touches(prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return slices.ContainsFunc(c.changes, func(change plan.Change) bool { return strings.HasPrefix(change.Key, prefix) })
	})
}
