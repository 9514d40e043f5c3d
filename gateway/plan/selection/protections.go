package selection

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/internal/base/sortedmap"
	"grapevine/internal/base/xslices"
)

// Protections indexes the configured routes that protect their paths or are public on purpose. It is immutable, and nil is empty.
type Protections struct {
	guards   int                        // how many entries protect their paths
	hostless int                        // how many entries have no hosts
	routes   sortedmap.Map[*protection] // by key
	sent     *routing.Trie              // by the hosts and paths that clients send
	logins   *routing.Trie              // those rules of sent whose forwardAuth sets headers
	groups   sortedmap.Map[*group]      // by their BackendSet, or filesGroup
	// unexposed is the exposure of all routes that meet no guard. Each version of the index has another.
	unexposed *exposure

	findStandIns sync.Once
	standIns     map[string][]string // by the id of a cluster, the groups at the clusters that tenants have in its place
}

// filesGroup is the id of the group of all routes that serve files.
const filesGroup = "files"

// group indexes the routes that have the same result of plan.Route.BackendSet.
type group struct {
	size   int         // the number of routes
	sample *plan.Route // one that it has had
	// rules has the routes by their hosts, and the paths that the backends receive. hosted has the guards with hosts, by "SHAPE KEY".
	// The first one of each shape is also in rules without its hosts, so that a thousand sites that all protect /admin cost as much as one.
	rules   *routing.Trie
	hosted  sortedmap.Map[*protection]
	headers sortedmap.Map[int] // how many routes let forwardAuth set each header
}

// Any reports whether a route protects its path.
func (x *Protections) Any() bool { return x != nil && x.guards > 0 }

// AnyWithHosts reports whether a route protects a path of its backends only on some hosts.
func (x *Protections) AnyWithHosts() bool {
	for _, g := range cmp.Or(x, new(Protections)).groups.Under("") {
		if g.hosted.Len() > 0 {
			return true
		}
	}
	return false
}

// groupsOf returns the sorted ids of the groups that have a backend of r. p is the plan of r.
func (t *Table) groupsOf(p *plan.Plan, r *plan.Route) []string {
	x, deliveries := t.Protections, p.Deliveries(r, plan.Direct)
	ids := setsAt(t.Plan, deliveries.Reached())
	if t.Plan.Settings.Tenancy != nil {
		x.findStandIns.Do(func() { x.standIns = x.standInsOf(t.Plan) })
		for _, d := range deliveries {
			ids = append(ids, x.standIns[d.ID]...)
		}
	}
	return xslices.Without(xslices.Distinct(ids), func(id string) bool { return x.groups.Get(id) == nil })
}

// setsAt returns the BackendSets that have one of the backends, or one in whose place tenants have it.
func setsAt(p *plan.Plan, backends []string) []string {
	return p.BackendSetsAt(append(backends, p.Replaced(backends)...))
}

// standInsOf returns the field standIns. It visits the groups, because a cluster may have far more tenants.
func (x *Protections) standInsOf(p *plan.Plan) map[string][]string {
	standIns := map[string][]string{}
	for id, g := range x.groups.Under("") {
		if id == filesGroup {
			continue
		}
		for _, backend := range p.Replaced(p.Deliveries(g.sample, plan.Configured).Listed()) {
			standIns[backend] = append(standIns[backend], id)
		}
	}
	return standIns
}

// Next returns the index of p, given the index x of the previous plan. Both x and that plan may be nil. Its time depends only on the
// changes, and it returns x if they don't affect it.
func (x *Protections) Next(before, p *plan.Plan) *Protections {
	e := protectionsEdit{base: cmp.Or(x, new(Protections)), plan: p}
	for c := range p.Since(before) {
		if strings.HasPrefix(c.Key, plan.RoutePrefix) && c.Old != c.Now {
			e.update(c.Key)
		}
		if e.groups == nil && e.base.groups.Len() > 0 && e.base.isOutdatedBy(c, p) {
			e.begin()
		}
	}
	if e.groups == nil {
		return x
	}
	return e.done()
}

// Only returns a table for Around, whose Protections have only the routes with these keys.
func (t *Table) Only(keys []string) *Table {
	e := protectionsEdit{base: new(Protections), plan: t.Plan}
	e.begin()
	for _, key := range keys {
		e.update(key)
	}
	return &Table{Plan: t.Plan, Served: t.Served, Protections: e.done()}
}

// Routes yields the indexed routes.
func (x *Protections) Routes() iter.Seq[*plan.Route] {
	return func(yield func(*plan.Route) bool) {
		for _, p := range cmp.Or(x, new(Protections)).routes.Under("") {
			if p.asSent != nil && !yield(p.route) {
				return
			}
		}
	}
}

// protectionsEdit builds the next version of an index. Its fields for edits are nil until the first change.
type protectionsEdit struct {
	base *Protections
	plan *plan.Plan

	guards, hostless int
	routes           *sortedmap.Edit[*protection]
	sent, logins     *routing.Edit
	groups           map[string]*groupEdit
}

type groupEdit struct {
	size    int
	sample  *plan.Route
	rules   *routing.Edit
	hosted  *sortedmap.Edit[*protection]
	headers *sortedmap.Edit[int]
	shapes  map[string]bool // the shapes whose guards have changed
}

func (e *protectionsEdit) begin() {
	if e.groups == nil {
		e.guards, e.hostless, e.routes = e.base.guards, e.base.hostless, e.base.routes.Edit()
		e.sent, e.logins = e.base.sent.Edit(), e.base.logins.Edit()
		e.groups = map[string]*groupEdit{}
	}
}

// isOutdatedBy reports whether a change to the plan p lets routes meet other groups than before, so that they need new exposures.
func (x *Protections) isOutdatedBy(c plan.Change, p *plan.Plan) bool {
	id := plan.IDOf(c.Key)
	switch strings.TrimSuffix(c.Key, id) {
	case plan.RoutePrefix:
		r := c.Now.GetRoute()
		mayJoinSite := x.hostless > 0 && r != nil && len(r.Spec.Hosts) > 0 && r.Layer != plan.LayerAnnounced // see Table.mayBind
		return c.Old != c.Now && (mayJoinSite || p.ConcernsTenants(id))
	case plan.TenantPrefix:
		return !maps.Equal(c.Old.Replacements(), c.Now.Replacements())
	case plan.ClusterPrefix:
		old, now := c.Old.GetCluster(), c.Now.GetCluster()
		isNamed := len(p.BackendSetsAt([]string{id})) > 0 || p.ConcernsTenants(id)
		if isNamed && !slices.Equal(old.ListedEndpoints(), now.ListedEndpoints()) {
			return true
		}
		return !slices.Equal(setsAt(p, old.Endpoints()), setsAt(p, now.Endpoints()))
	}
	return c.Key == plan.TenancyKey
}

// update replaces the entries of a route's key.
func (e *protectionsEdit) update(key string) {
	var entries []*protection
	for _, r := range e.plan.Results.Get(key).ProtectingRoutes() {
		entries = appendProtections(entries, r)
	}
	for i, p := range entries {
		e.replace(entryKey(key, i), p)
	}
	for i := len(entries); e.base.routes.Get(entryKey(key, i)) != nil; i++ { // they are numbered without gaps
		e.replace(entryKey(key, i), nil)
	}
}

// entryKey returns the key in the index for one of the entries of a route's key.
func entryKey(key string, i int) string {
	if i == 0 {
		return key
	}
	return key + "/" + strconv.Itoa(i)
}

// replace gives a key of the index another entry, which may be nil.
func (e *protectionsEdit) replace(key string, now *protection) {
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
	headers := p.route.TrustedHeaders()
	if p.asSent != nil {
		change(e.sent, p.asSent)
	}
	if p.asSent != nil && headers != nil {
		change(e.logins, p.asSent)
	}
	if p.guards {
		e.guards += n
	}
	if len(p.rule.Hosts) == 0 {
		e.hostless += n
	}
	if p.group == "" {
		return
	}
	g := e.group(p.group)
	g.size += n
	g.sample = p.route
	if p.onHosts != nil {
		change(g.rules, p.onHosts)
	}
	if p.anyHost != nil {
		setIf(n > 0, g.hosted, p.shape+" "+p.key, p)
		g.shapes[p.shape] = true
	}
	for _, header := range headers {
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
		e.groups[id] = &groupEdit{size: old.size, rules: old.rules.Edit(), hosted: old.hosted.Edit(), headers: old.headers.Edit(), shapes: map[string]bool{}}
	}
	return e.groups[id]
}

func (e *protectionsEdit) done() *Protections {
	groups := e.base.groups.Edit()
	for id, edit := range e.groups {
		g := edit.done(cmp.Or(e.base.groups.Get(id), new(group)))
		setIf(g.size > 0, groups, id, g)
	}
	x := &Protections{guards: e.guards, hostless: e.hostless, routes: e.routes.Now(), sent: e.sent.Done(), logins: e.logins.Done(), groups: groups.Now()}
	x.unexposed = new(exposure)
	x.unexposed.version = x.unexposed
	return x
}

func (e *groupEdit) done(old *group) *group {
	g := &group{size: e.size, sample: e.sample, hosted: e.hosted.Now(), headers: e.headers.Now()}
	for shape := range e.shapes {
		if first := old.firstOf(shape); first != nil {
			e.rules.Remove(first.anyHost)
		}
	}
	for shape := range e.shapes {
		if first := g.firstOf(shape); first != nil {
			e.rules.Insert(first.anyHost)
		}
	}
	g.rules = e.rules.Done()
	return g
}

// firstOf returns the guard that stands for a shape, or nil.
func (g *group) firstOf(shape string) *protection {
	for _, p := range g.hosted.Under(shape + " ") {
		return p
	}
	return nil
}
