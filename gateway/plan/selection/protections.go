package selection

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sortedmap"
	"grapevine/internal/base/xslices"
)

// Protections indexes the configured routes that protect their paths or are public on purpose. It is immutable, and nil is empty.
type Protections struct {
	guards int                        // how many routes protect their paths
	routes sortedmap.Map[*protection] // by key
	sent   *routing.Trie              // by the hosts and paths that clients send
	groups sortedmap.Map[*group]      // by their BackendSet
	// unexposed is the exposure of all routes that meet no guard. Each version of the index has another.
	unexposed *exposure
}

// group indexes the routes that have the same result of plan.Route.BackendSet.
type group struct {
	size    int           // the number of routes
	onHosts *routing.Trie // by their hosts, and the paths that the backends receive
	// hosted has the guards with hosts, by "SHAPE KEY". anyHost has the first one of each shape without its hosts, so that a thousand
	// sites that all protect /admin cost as much as one.
	hosted  sortedmap.Map[*protection]
	anyHost *routing.Trie
	headers sortedmap.Map[int] // how many routes let forwardAuth set each header
}

// access describes what a route says about its callers.
type access struct {
	route *plan.Route
	rule  *routing.Rule
	// checks is set if the route turns strangers away, and states if its own fields do so or admit them on purpose.
	checks, states, private bool
	// sent and forwarded are the depths of its path, as clients send it and as the backend receives it.
	sent, forwarded int
}

func accessOf(r *plan.Route) access {
	a := access{route: r, rule: routing.NewRule(r.ID, r.Spec, nil), checks: r.HasCheck(), states: r.StatesAccess(), private: !r.Spec.OnDefaultListener()}
	a.rule.Hosts = xslices.Except(a.rule.Hosts, "") // an invalid route may have unreadable ones
	a.sent = a.rule.Depth()
	a.forwarded = a.sent
	if r.ChangesPath() && r.Spec.PathRegex == "" {
		a.forwarded = r.ForwardedPath().Literals()
	}
	return a
}

// protection is a route in the index, and the Value of its rules there.
type protection struct {
	access
	key              string // see entryKey
	guards, disabled bool
	// byDefault is set if only the mode of the default provider makes it need a token.
	byDefault bool
	group     string // its BackendSet; "" if it has no backends
	shape     string // equal for guards that differ only in their hosts and checks; "" unless anyHost is set
	// asSent is its rule in Protections.sent. The others are for its group, and are nil if it names no path of a backend.
	asSent, onHosts, anyHost *routing.Rule
}

func (p *protection) Planned() *plan.Route  { return p.route }
func (p *protection) Replaced() *plan.Route { return nil }
func (p *protection) Memo() *Memo           { return nil }

// needsEntry reports whether a route protects or publishes a path, and has something to serve there.
func needsEntry(r *plan.Route) bool {
	return r.DecidesAccess() && (r.Spec.Static != nil || r.BackendSet() != "")
}

// newProtection returns the entry for a route that needs one. It returns nil for nil.
func newProtection(r *plan.Route) *protection {
	if r == nil {
		return nil
	}
	p := &protection{access: accessOf(r), guards: r.Protects(), disabled: !r.Spec.IsEnabled(), group: r.BackendSet()}
	p.byDefault = p.guards && !p.checks && !p.private
	p.asSent = r.FoldedRule(false)
	p.asSent.Value = p
	if p.group == "" {
		return p
	}
	onHosts := r.FoldedRule(true)
	if onHosts.Depth() == 0 {
		return p
	}
	p.onHosts, onHosts.Value = onHosts, p
	if p.private { // clients of the default listeners use other hosts
		onHosts.Hosts = nil
	}
	if p.guards && len(onHosts.Hosts) > 0 {
		p.anyHost = new(*onHosts)
		p.anyHost.Hosts = nil
		s := r.Spec
		conditions := spec.Encode(&spec.Route{PathRegex: s.PathRegex, Methods: s.Methods, Headers: s.Headers, Query: s.Query, Order: s.Order})
		p.shape = digest(fmt.Sprintln(onHosts.Path.Shape(), string(conditions), len(s.Clients) > 0, p.byDefault))
	}
	return p
}

// digest returns a short text that identifies a long one. It has no spaces.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:16])
}

// Any reports whether a route protects its path.
func (x *Protections) Any() bool { return x != nil && x.guards > 0 }

// groupsAt returns the sorted ids of the groups that have one of the backends.
func (t *Table) groupsAt(backends []string) []string {
	return slices.DeleteFunc(t.Plan.BackendSetsAt(backends), func(id string) bool { return t.Protections.groups.Get(id) == nil })
}

// Next returns the index of p, given the index x of the previous plan. Both x and that plan may be nil. Its time depends only on the
// changes, and it returns x if they don't affect it.
func (x *Protections) Next(before, p *plan.Plan) *Protections {
	e := protectionsEdit{base: cmp.Or(x, new(Protections)), plan: p}
	for c := range p.Since(before) {
		if strings.HasPrefix(c.Key, plan.RoutePrefix) && c.Old != c.Now {
			e.update(c.Key)
		} else if strings.HasPrefix(c.Key, plan.ClusterPrefix) && e.base.groups.Len() > 0 && movesGroups(p, c) {
			e.begin()
		}
	}
	if e.groups == nil {
		return x
	}
	return e.done()
}

// Only returns a table that serves nothing, and whose Protections have only the routes with these keys.
func (t *Table) Only(keys []string) *Table {
	e := protectionsEdit{base: new(Protections), plan: t.Plan}
	e.begin()
	for _, key := range keys {
		e.update(key)
	}
	return &Table{Plan: t.Plan, Protections: e.done()}
}

// Routes yields the indexed routes.
func (x *Protections) Routes() iter.Seq[*plan.Route] {
	return func(yield func(*plan.Route) bool) {
		for _, p := range cmp.Or(x, new(Protections)).routes.Under("") {
			if !yield(p.route) {
				return
			}
		}
	}
}

// HostedBackends returns the backends at which a route protects a path only on certain hosts.
func (t *Table) HostedBackends() (backends []string) {
	for _, g := range cmp.Or(t.Protections, new(Protections)).groups.Under("") {
		for _, p := range g.hosted.Under("") {
			backends = append(backends, t.Plan.Deliveries(p.route, plan.Configured).Listed()...)
			break // all have the same
		}
	}
	return xslices.Distinct(backends)
}

// protectionsEdit builds the next version of an index. Its fields for edits are nil until the first change.
type protectionsEdit struct {
	base *Protections
	plan *plan.Plan

	guards int
	routes *sortedmap.Edit[*protection]
	sent   *routing.Edit
	groups map[string]*groupEdit
}

type groupEdit struct {
	size             int
	hosted           *sortedmap.Edit[*protection]
	onHosts, anyHost *routing.Edit
	headers          *sortedmap.Edit[int]
	shapes           map[string]bool // the shapes whose guards have changed
}

func (e *protectionsEdit) begin() {
	if e.groups == nil {
		e.guards, e.routes, e.sent = e.base.guards, e.base.routes.Edit(), e.base.sent.Edit()
		e.groups = map[string]*groupEdit{}
	}
}

// movesGroups reports whether the change of a cluster to the plan p lets routes meet other groups than before, so that their exposures
// are outdated. That is so if it reaches other groups, or if its own groups have other endpoints.
func movesGroups(p *plan.Plan, c plan.Change) bool {
	old, now := c.Old.GetCluster(), c.Now.GetCluster()
	hasGroups := len(p.BackendSetsAt([]string{plan.IDOf(c.Key)})) > 0
	if hasGroups && !slices.Equal(old.ListedEndpoints(), now.ListedEndpoints()) {
		return true
	}
	return !slices.Equal(p.BackendSetsAt(old.Endpoints()), p.BackendSetsAt(now.Endpoints()))
}

// update replaces the entries of a route's key.
func (e *protectionsEdit) update(key string) {
	// A key's entries are numbered without gaps.
	routes := xslices.Without(e.plan.Results.Get(key).ProtectingRoutes(), func(r *plan.Route) bool { return !needsEntry(r) })
	for i := 0; i < len(routes) || e.base.routes.Get(entryKey(key, i)) != nil; i++ {
		var r *plan.Route
		if i < len(routes) {
			r = routes[i]
		}
		e.replace(entryKey(key, i), r)
	}
}

// entryKey returns the key in the index for one of the routes that have the same key.
func entryKey(key string, i int) string {
	if i == 0 {
		return key
	}
	return key + "/" + strconv.Itoa(i)
}

// replace gives a key of the index the entry for a route, which may be nil.
func (e *protectionsEdit) replace(key string, r *plan.Route) {
	now := newProtection(r)
	if now == nil && e.base.routes.Get(key) == nil {
		return
	}
	e.begin()
	if old := e.routes.Get(key); old != nil {
		e.routes.Del(key)
		e.count(old, -1, (*routing.Edit).Remove)
	}
	if now != nil {
		now.key = key
		e.routes.Set(key, now)
		e.count(now, 1, (*routing.Edit).Insert)
	}
}

// count adds an entry to the tries and its group (n is 1), or removes it (n is -1).
func (e *protectionsEdit) count(p *protection, n int, change func(*routing.Edit, *routing.Rule)) {
	change(e.sent, p.asSent)
	if p.guards {
		e.guards += n
	}
	if p.group == "" {
		return
	}
	g := e.group(p.group)
	g.size += n
	if p.onHosts != nil {
		change(g.onHosts, p.onHosts)
	}
	if p.anyHost != nil {
		setIf(n > 0, g.hosted, p.shape+" "+p.key, p)
		g.shapes[p.shape] = true
	}
	for _, header := range p.route.TrustedHeaders() {
		users := g.headers.Get(header) + n
		setIf(users > 0, g.headers, header, users)
	}
}

// setIf sets a key if keep is true, and otherwise deletes it.
func setIf[T any](keep bool, e *sortedmap.Edit[T], key string, value T) {
	if keep {
		e.Set(key, value)
	} else {
		e.Del(key)
	}
}

func (e *protectionsEdit) group(id string) *groupEdit {
	if e.groups[id] == nil {
		old := cmp.Or(e.base.groups.Get(id), new(group))
		e.groups[id] = &groupEdit{
			size: old.size, hosted: old.hosted.Edit(), onHosts: old.onHosts.Edit(),
			anyHost: old.anyHost.Edit(), headers: old.headers.Edit(), shapes: map[string]bool{},
		}
	}
	return e.groups[id]
}

func (e *protectionsEdit) done() *Protections {
	groups := e.base.groups.Edit()
	for id, edit := range e.groups {
		g := edit.done(cmp.Or(e.base.groups.Get(id), new(group)))
		setIf(g.size > 0, groups, id, g)
	}
	x := &Protections{guards: e.guards, routes: e.routes.Now(), sent: e.sent.Done(), groups: groups.Now()}
	x.unexposed = new(exposure)
	x.unexposed.version = x.unexposed
	return x
}

func (e *groupEdit) done(old *group) *group {
	g := &group{size: e.size, hosted: e.hosted.Now(), onHosts: e.onHosts.Done(), headers: e.headers.Now()}
	for shape := range e.shapes {
		if first := old.firstOf(shape); first != nil {
			e.anyHost.Remove(first.anyHost)
		}
	}
	for shape := range e.shapes {
		if first := g.firstOf(shape); first != nil {
			e.anyHost.Insert(first.anyHost)
		}
	}
	g.anyHost = e.anyHost.Done()
	return g
}

// firstOf returns the guard that stands for a shape in anyHost, or nil.
func (g *group) firstOf(shape string) *protection {
	for _, p := range g.hosted.Under(shape + " ") {
		return p
	}
	return nil
}
