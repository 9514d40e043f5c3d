package selection

import (
	"iter"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// guardList is an immutable linked list of routes. Equal lists are the same pointer within a table, so that decisions can be
// compared with ==.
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

// addInheritingGuards adds to r the guards that have inheritAccess themselves. Such a guard adds its restrictions to those of the
// next guard, instead of replacing them, so a request can have several.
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

// listOf returns the table's only pointer to a list that equals l.
func (c *Cache) listOf(l guardList) *guardList {
	known, ok := c.guardLists.Load(l)
	if !ok {
		known, _ = c.guardLists.LoadOrStore(l, new(l))
	}
	return known.(*guardList)
}
