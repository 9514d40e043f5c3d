package selection

import (
	"cmp"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// Cache keeps results that depend only on the plan, such as whether one route is more open than another. It is filled on first
// use, because most pairs of routes never share a request. The zero value is ready for concurrent use.
type Cache struct {
	effective sync.Map // from Decision to *plan.Route
	moreOpen  sync.Map // from [2]*plan.Route to bool
	evades    sync.Map // from [2]Decision to bool

	exposures  sync.Map // from *plan.Route to *exposure
	guardLists sync.Map // from guardList to *guardList

	findHosts sync.Once
	hosts     map[hostAt]*plan.Route

	fold   sync.Once
	folded *routing.Trie
}

// Effective returns the route that serves the requests of a decision: a copy of d.Route with the access rules of its guards and
// standbys, and the quotas that it inherits. If it inherits nothing, that is d.Route itself.
func (t *Table) Effective(d Decision) *plan.Route {
	if d.IsPlain() || d.Closed != Open {
		return d.Route
	}
	if known, ok := t.Cache.effective.Load(d); ok {
		return known.(*plan.Route)
	}
	own := t.Plan.Serving(d.Route, d.Overruled)
	r := own
	// Only the first standby adds its access rules and its prefix. A request that can't reach it moves on to those that fit them.
	for i, s := range t.Plan.Resolve(d.Route.Cluster).Standbys() {
		fits := s.IsCoveredBy(r) && s.HasPrefixOf(r)
		if d.Standbys&(1<<i) != 0 && (r == own || fits) {
			r = t.Plan.WithStandby(r, s)
		}
	}
	for guard, overruled := range d.GuardsWithKinds() {
		r = r.WithRestrictionsOf(guard.Without(overruled))
	}
	if d.Quota != nil {
		r = r.WithQuotasOf(d.Quota)
	}
	known, _ := t.Cache.effective.LoadOrStore(d, r)
	return known.(*plan.Route)
}

// moreOpen reports whether r, which may be nil, admits callers that another route would reject.
func (t *Table) moreOpen(r, other *plan.Route) bool {
	pair := [2]*plan.Route{r, other}
	result, ok := t.Cache.moreOpen.Load(pair)
	if !ok {
		result = t.Plan.MoreOpen(r, other)
		t.Cache.moreOpen.Store(pair, result)
	}
	return result.(bool)
}

// hostAt is a host on a named listener, or on both default listeners if the name is empty.
type hostAt struct {
	host     string
	listener spec.ListenerName
}

// unlessDefault returns the name of a listener, or "" for http and https.
func unlessDefault(listener spec.ListenerName) spec.ListenerName {
	if listener.IsDefault() {
		return ""
	}
	return listener
}

// configuredHosts returns, for each host that a route from the store or a file names, one of these routes.
func (t *Table) configuredHosts() map[hostAt]*plan.Route {
	c := t.Cache
	c.findHosts.Do(func() {
		c.hosts = map[hostAt]*plan.Route{}
		for _, v := range t.Plan.Results.Under(plan.RoutePrefix) {
			r := cmp.Or(v.Replaced, v.Route)
			if v.Route == nil || r.Layer == plan.LayerAnnounced || r.Spec.ManagedBy != "" {
				continue
			}
			for _, host := range r.Spec.Hosts {
				for _, name := range r.Spec.ServedOn() {
					c.hosts[hostAt{string(host), unlessDefault(name)}] = r
				}
			}
		}
	})
	return c.hosts
}

// foldedPrivate returns the rules of the configured routes with listeners, as if they ignored case and trailing slashes.
func (t *Table) foldedPrivate() *routing.Trie {
	c := t.Cache
	c.fold.Do(func() {
		edit := new(routing.Trie).Edit()
		for _, v := range t.Plan.Results.Under(plan.RoutePrefix) {
			r := v.Route
			if r == nil || len(r.Spec.Listeners) == 0 || r.Spec.ManagedBy != "" {
				continue
			}
			folded := *r.Spec
			folded.CaseInsensitive, folded.ExactPath = true, false
			if rule := routing.NewRule(r.ID, &folded, privateEntry{r}); rule != nil {
				edit.Insert(rule)
			}
		}
		c.folded = edit.Done()
	})
	return c.folded
}

// privateEntry is the Entry of a rule of foldedPrivate.
type privateEntry struct{ route *plan.Route }

func (e privateEntry) Planned() *plan.Route  { return e.route }
func (e privateEntry) Replaced() *plan.Route { return nil }
func (e privateEntry) Memo() *Memo           { return nil }
