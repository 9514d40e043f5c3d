// Package requirement verifies that requests have proven what gateway/requirements/ demands, whichever route serves
// them. See docs/design/security.md#requirements.
package requirement

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"grapevine/gateway/auth/ipfilter"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Set has the requirements of one plan. It is safe for concurrent use, and nil if there are none.
type Set struct {
	*index
	plan      *plan.Plan
	version   uint64   // identifies the set, which an idle route must not keep in memory
	protected sync.Map // from *plan.Cluster to the result of ProtectedAs
}

// index is immutable. Plans share it until one of its keys changes.
type index struct {
	rules []*Rule
	// Each rule is listed for the values of one of its selectors, so that a request only meets those that may select it.
	byCluster, byHost, byTenant, bySegment rulesBy
	everywhere                             []*Rule

	clusters map[string]bool // the ids that rules select
	// listed and announced have these ids by the addresses of their destinations.
	listed, announced map[string][]string
	onAnyHost         map[string][]string // like announced, without the hosts of loopback addresses
	services          map[string]bool     // the forwardAuth services that the rules name
	keys              map[string]bool     // the other keys that the index was built from

	hasHosts, hasWildcards bool
}

type rulesBy map[string][]*Rule

// Rule is a requirement that is ready for use.
type Rule struct {
	*plan.Requirement
	ID string

	hosts              []string // a wildcard without its *
	paths, exceptPaths []pattern
	clients            ipfilter.Filter
	ways               []way
}

// Enforced reports whether the rule rejects requests.
func (r *Rule) Enforced() bool { return r.Mode != spec.ModeObserve }

// Verifier returns a function that reports whether one of the authorities in a PEM file has issued a client's chain.
type Verifier func(authorities []byte) func(chain []*x509.Certificate) bool

// New returns the set of a plan. verifier may be nil if no request is checked.
func New(p *plan.Plan, verifier Verifier) *Set {
	all := p.Requirements()
	if len(all) == 0 {
		return nil
	}
	s := &Set{plan: p, version: versions.Add(1), index: &index{
		byCluster: rulesBy{}, byHost: rulesBy{}, byTenant: rulesBy{}, bySegment: rulesBy{},
		clusters: map[string]bool{}, listed: map[string][]string{}, announced: map[string][]string{}, onAnyHost: map[string][]string{},
		services: map[string]bool{}, keys: map[string]bool{},
	}}
	for _, planned := range all {
		r := newRule(planned)
		for _, a := range r.AuthenticatedBy {
			w := way{forBackend: r.Clusters != nil}
			w.kind, w.name = a.Split()
			if w.kind == "certificate" && verifier != nil {
				w.verifies = verifier(p.Material(spec.TLSRef(w.name)))
				s.keys[spec.TLSRef(w.name).Key()] = true
			}
			if w.kind == "forwardAuth" {
				s.services[w.name] = true
			}
			r.ways = append(r.ways, w)
		}
		for _, id := range r.Clusters {
			s.protect(p, string(id))
		}
		s.add(r)
	}
	return s
}

// Next is like New for a plan that follows before, which is the plan of s.
func (s *Set) Next(before, p *plan.Plan, verifier Verifier) *Set {
	if s == nil || p.Base != before.ID || slices.ContainsFunc(p.Changes, s.DependsOn) {
		return New(p, verifier)
	}
	return &Set{index: s.index, plan: p, version: versions.Add(1)}
}

// Rules returns the rules, which the caller must not change.
func (s *Set) Rules() []*Rule {
	if s == nil {
		return nil
	}
	return s.rules
}

// DependsOn reports whether a change may alter what the set selects or demands.
func (s *Set) DependsOn(c plan.Change) bool {
	return s.keys[c.Key] || strings.HasPrefix(c.Key, plan.RequirementPrefix)
}

func newRule(planned *plan.Requirement) *Rule {
	r := &Rule{Requirement: planned, ID: plan.IDOf(planned.Key)}
	for _, host := range r.Hosts {
		r.hosts = append(r.hosts, strings.TrimPrefix(string(host), "*"))
	}
	for _, text := range r.Paths {
		t, _ := text.Template() // the plan has only valid ones
		selected := newPattern(t).fold()
		selected.below = true
		r.paths = append(r.paths, selected)
	}
	for _, text := range r.ExceptPaths {
		t, _ := text.Template()
		r.exceptPaths = append(r.exceptPaths, newPattern(t))
	}
	r.clients.Add(r.IPAllowList, nil)
	return r
}

// add lists a rule for the selector whose values have the fewest rules so far.
func (x *index) add(r *Rule) {
	x.rules = append(x.rules, r)
	for _, host := range r.hosts {
		x.hasHosts = true
		x.hasWildcards = x.hasWildcards || host[0] == '.'
	}
	var best rulesBy
	var values []string
	consider := func(by rulesBy, own []string) {
		if own != nil && !slices.Contains(own, "") && (best == nil || by.most(own) < best.most(values)) {
			best, values = by, own
		}
	}
	var segments []string
	for _, p := range r.paths {
		segments = append(segments, x.bySegment.rarest(p.segments))
	}
	consider(x.byCluster, xslices.Strings(r.Clusters))
	consider(x.byTenant, xslices.Strings(r.Tenants))
	consider(x.byHost, r.hosts)
	consider(x.bySegment, segments)
	for _, value := range values {
		best[value] = append(best[value], r)
	}
	if best == nil {
		x.everywhere = append(x.everywhere, r)
	}
}

func (by rulesBy) most(values []string) (n int) {
	for _, value := range values {
		n = max(n, len(by[value]))
	}
	return n
}

// rarest returns the value with the fewest rules. It returns "" only if there is no other value.
func (by rulesBy) rarest(values []string) (rarest string) {
	for _, value := range values {
		if rarest == "" || (value != "" && len(by[value]) < len(by[rarest])) {
			rarest = value
		}
	}
	return rarest
}

// protect records the addresses of a cluster that a rule selects.
func (x *index) protect(p *plan.Plan, id string) {
	if x.clusters[id] {
		return
	}
	x.clusters[id] = true
	x.keys[plan.ClusterPrefix+id], x.keys[plan.RoutePrefix+id] = true, true
	x.keys[plan.InstancePrefix+id] = true
	note := func(in map[string][]string, endpoint string) { in[endpoint] = append(in[endpoint], id) }
	for _, address := range p.ListedAddresses(id) {
		note(x.listed, address.Endpoint())
	}
	for _, d := range cmp.Or(p.Results.Get(plan.ClusterPrefix+id).GetCluster(), new(plan.Cluster)).Destinations {
		if d.Instance == nil {
			note(x.listed, d.Address.Endpoint())
		}
	}
	// An instance that gets no requests still listens, and another route id may have displaced it.
	for _, m := range cmp.Or(p.Results.Get(plan.InstancePrefix+id).GetService(), new(plan.Service)).Members {
		if m.Address() != "" {
			note(x.announced, announcedEndpoint(m.Instance))
			note(x.onAnyHost, m.Address().Endpoint())
		}
	}
}

func announcedEndpoint(i *plan.Instance) string { return i.Host.Qualify(i.Address().Endpoint()) }

// ProtectedAs returns the sorted ids of the selected clusters that c is, or shares an address with. The caller must not modify them.
func (s *Set) ProtectedAs(c *plan.Cluster) (ids []string) {
	if s == nil || c == nil || len(s.clusters) == 0 {
		return nil
	}
	if known, ok := s.protected.Load(c); ok {
		return known.([]string)
	}
	if s.clusters[c.ID] {
		ids = append(ids, c.ID)
	}
	for _, d := range c.Destinations {
		ids = append(ids, s.listed[d.Address.Endpoint()]...)
		if d.Instance != nil { // an announcer could otherwise close any backend, by announcing its address
			ids = append(ids, s.announced[announcedEndpoint(d.Instance)]...)
		}
	}
	ids = xslices.Distinct(ids)
	s.protected.Store(c, ids)
	return ids
}

// Memo remembers the first result of Set.ProtectedAs for each Set. Most routes have one cluster.
type Memo struct{ last atomic.Pointer[memo] }

type memo struct {
	version uint64 // of the set
	cluster *plan.ClusterRef
	ids     []string
}

var versions atomic.Uint64

// ProtectedAs is Set.ProtectedAs.
func (m *Memo) ProtectedAs(s *Set, c *plan.Cluster) []string {
	last := m.last.Load()
	if last == nil || last.version != s.version {
		last = &memo{s.version, c.Ref, s.ProtectedAs(c)}
		m.last.Store(last)
	}
	if last.cluster != c.Ref {
		return s.ProtectedAs(c)
	}
	return last.ids
}
