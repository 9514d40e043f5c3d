package selection

import (
	"iter"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// guardList is an immutable list of routes. A table has each list only once, so that decisions can be compared.
type guardList struct {
	route *plan.Route
	next  *guardList
}

// Guards yields all routes whose access rules apply beside the rules of Route. Guard is the last.
func (d Decision) Guards() iter.Seq[*plan.Route] {
	return func(yield func(*plan.Route) bool) {
		for l := d.further; l != nil; l = l.next {
			if !yield(l.route) {
				return
			}
		}
		if d.Guard != nil {
			yield(d.Guard)
		}
	}
}

// addInheritingGuards adds the restricted routes with inheritAccess that guard a request. Such a route is no exception from
// the guard behind it, so both apply.
func (t *Table) addInheritingGuards(q *routing.Request, r *Result) {
	if t.Plan.Counts.RestrictedInheriting == 0 || r.Err != nil {
		return
	}
	r.Err = t.Served.InheritingGuards(q, r.Rule, t.Replaced, func(rule *routing.Rule) {
		if r.Guard == nil {
			r.Guard = RouteOf(rule)
		} else {
			r.further = t.Cache.listOf(guardList{RouteOf(rule), r.further})
		}
	})
}

func (c *Cache) listOf(l guardList) *guardList {
	known, ok := c.guardLists.Load(l)
	if !ok {
		known, _ = c.guardLists.LoadOrStore(l, new(l))
	}
	return known.(*guardList)
}
