package selection

import (
	"iter"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// guardList is an immutable linked list of routes. Equal lists are the same pointer within a table, so that decisions can be
// compared with ==.
type guardList struct {
	route     *plan.Route
	next      *guardList
	overruled plan.Kinds // the kinds of its checks that inner routes replace
}

// Guards yields all routes whose access rules apply beside the rules of Route. Guard is the last.
func (d Decision) Guards() iter.Seq[*plan.Route] {
	return func(yield func(*plan.Route) bool) {
		for guard := range d.GuardsWithKinds() {
			if !yield(guard) {
				return
			}
		}
	}
}

// GuardsWithKinds is like Guards, and also yields the kinds of each guard's checks that don't apply, because inner routes replace them.
func (d Decision) GuardsWithKinds() iter.Seq2[*plan.Route, plan.Kinds] {
	return func(yield func(*plan.Route, plan.Kinds) bool) {
		for l := d.further; l != nil; l = l.next {
			if !yield(l.route, l.overruled) {
				return
			}
		}
		if d.Guard != nil {
			yield(d.Guard, d.guardOverruled)
		}
	}
}

func (d *Decision) hasGuard(r *plan.Route) bool {
	for l := d.further; l != nil; l = l.next {
		if l.route.Key == r.Key {
			return true
		}
	}
	return d.Guard != nil && d.Guard.Key == r.Key
}

// addGuard gives d a further guard, without its checks of the overruled kinds.
func (t *Table) addGuard(d *Decision, guard *plan.Route, overruled plan.Kinds) {
	if d.Guard == nil {
		d.Guard, d.guardOverruled = guard, overruled
	} else {
		d.further = t.Cache.listOf(guardList{guard, d.further, overruled})
	}
}

// overrule drops the checks of some kinds from one of the guards of d.
func (t *Table) overrule(d *Decision, guard *plan.Route, kinds plan.Kinds) {
	switch {
	case kinds == 0:
	case d.Guard.Key == guard.Key:
		d.guardOverruled = kinds
	default:
		d.further = t.Cache.overrule(d.further, guard, kinds)
	}
}

func (c *Cache) overrule(l *guardList, guard *plan.Route, kinds plan.Kinds) *guardList {
	if l.route.Key == guard.Key {
		return c.listOf(guardList{l.route, l.next, kinds})
	}
	return c.listOf(guardList{l.route, c.overrule(l.next, guard, kinds), l.overruled})
}

// addInheritingGuards adds to r the guards that have inheritAccess themselves. Such a guard adds its restrictions to those of the
// next guard, instead of replacing them, so a request can have several.
func (t *Table) addInheritingGuards(q *routing.Request, r *Result) {
	if t.Plan.Counts.RestrictedInheriting == 0 || r.Err != nil {
		return
	}
	r.Err = t.Served.InheritingGuards(q, r.Rule, t.Replaced, func(rule *routing.Rule) { t.addGuard(&r.Decision, RouteOf(rule), 0) })
}

// listOf returns the table's only pointer to a list that equals l.
func (c *Cache) listOf(l guardList) *guardList {
	known, ok := c.guardLists.Load(l)
	if !ok {
		known, _ = c.guardLists.LoadOrStore(l, new(l))
	}
	return known.(*guardList)
}
