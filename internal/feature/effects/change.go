// Package effects reviews a change of the configuration. It compares what is served before and after it, and not the keys.
package effects

import (
	"iter"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/kv"
)

// Change has the effective configuration before and after a write, a reload or a preview of one.
type Change struct {
	Before, After *plan.Plan
	// TrieBefore and TrieAfter select the routes of the two plans; see routeOf. Review builds those that are nil.
	TrieBefore, TrieAfter *routing.Trie
	Now                   time.Time
	// Writer is set if the author has a token with prefixes.
	Writer *plan.Writer
	// Steps are the custom steps of the program.
	Steps []exchange.StepFactory

	// Certificates has the node's certificates from files and ACME; the plans have the others. EarlierCertificates is set
	// only if the former change too.
	Certificates, EarlierCertificates *certs.Store
	// Replaced yields the earlier values of keys that the store remembers. It may be nil.
	Replaced iter.Seq[kv.Entry]

	certificates *certificateChange
	// changes has the verdicts that differ. A rule that starts from them costs nothing for the other routes.
	changes []plan.Change
}

// routeOf returns the route of a rule in a trie of a Change, or nil for nil.
func routeOf(rule *routing.Rule) *plan.Route {
	if rule == nil {
		return nil
	}
	if compiled, is := rule.Value.(interface{ Planned() *plan.Route }); is {
		return compiled.Planned()
	}
	return rule.Value.(*plan.Route)
}

func trieOf(p *plan.Plan) *routing.Trie {
	trie := new(routing.Trie).Edit()
	for _, v := range p.Verdicts.Under(plan.RoutePrefix) {
		if v.Route != nil {
			for _, rule := range v.Route.Rules(v.Route) {
				trie.Insert(rule)
			}
		}
	}
	return trie.Done()
}

// touches reports whether a verdict changes whose key begins with one of the prefixes.
func (c *Change) touches(prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return slices.ContainsFunc(c.changes, func(change plan.Change) bool { return strings.HasPrefix(change.Key, prefix) })
	})
}
