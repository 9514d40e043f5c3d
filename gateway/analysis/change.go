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

// Change has the effective configuration before and after a write, a reload or a preview of one. The gateway fills in the
// exported fields, and passes it to Review, Refusals or Lint.
type Change struct {
	Before, After *plan.Plan
	// RoutesBefore and RoutesAfter choose the route for a request, as the proxy would with each of the two plans.
	RoutesBefore, RoutesAfter selection.Table
	Now                       time.Time
	// Requirements are the requirements of After, and RequirementsBefore the requirements of Before.
	Requirements, RequirementsBefore *requirement.Set
	// HasOlderNodes is set if a member is below spec.ProtectionLevel, and so protects paths by another rule.
	HasOlderNodes bool
	// Writer is set if the author's API token is limited to certain keys.
	Writer *plan.Writer
	// Node describes the reviewing node as it would be with After, and NodeBefore as it is with Before.
	Node, NodeBefore Node

	// These fields mean the same as in gateway.Options.
	Steps          []exchange.StepFactory
	FileRoots      []string
	OwnFiles       *protected.Set
	HasListener    func(spec.ListenerName) bool
	AllowsListener func(spec.ListenerURL) error

	// Certificates has the node's certificates from files and ACME; the plans have the others. EarlierCertificates is set
	// only if these change too, as in a reload.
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
	// changes has the keys whose results differ between the plans. Rules start from them, so unchanged routes cost nothing.
	changes        []plan.Change
	changesTenants bool // one of the changes is of a tenant, or of tenancy
	all            bool // set by Lint: all keys count as changed
	linter         *linter
	// neighbors has an index for each trie that near has searched.
	neighbors map[*routing.Trie]*routing.Neighbors

	sampled    *sampleList       // the cached result of samples
	edited     *[]plan.Change    // the cached result of edits
	renamed    map[string]string // the cached result of origins
	rechecked  map[string]bool   // only in the reversed change that newIn makes: the keys that have findings
	bypassed   map[string]bool   // likewise: the keys of the strict routes that these findings name
	unfinished bool              // a search has run out of its budget, or Done is closed
	// strictUnfinished is like unfinished, but is also set by a search for strict findings. Alone, it fails only a strict check.
	strictUnfinished bool
}

// Node provides the facts about a node that are in no plan. The package gateway implements it.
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
