package routing

import (
	"slices"

	"grapevine/gateway/spec"
)

// AnyListener in the listeners of a route makes its rule match on all listeners. No listener has this name.
const AnyListener spec.ListenerName = "*"

// serves reports whether a rule exists on a listener. Unlike a failed condition, another listener hides the rule
// completely. The name "" stands for either default listener.
func (c *Conditions) serves(listener spec.ListenerName) bool {
	if c == nil || len(c.Listeners) == 0 {
		return listener == "" || listener.IsDefault()
	}
	for _, own := range c.Listeners {
		if own == listener || own == AnyListener || listener == "" && own.IsDefault() {
			return true
		}
	}
	return false
}

func (c *Conditions) listeners() []spec.ListenerName {
	if c == nil {
		return new(spec.Route).ServedOn()
	}
	return (&spec.Route{Listeners: c.Listeners}).ServedOn()
}

// withinListeners reports whether d serves all listeners of c.
func (c *Conditions) withinListeners(d *Conditions) bool {
	return !slices.ContainsFunc(c.listeners(), func(name spec.ListenerName) bool { return !d.serves(name) })
}

func (c *Conditions) sharesListener(d *Conditions) bool {
	return slices.ContainsFunc(c.listeners(), d.serves) || slices.ContainsFunc(d.listeners(), c.serves)
}

// reserves reports whether a rule keeps less privileged parties from serving its requests on other listeners. A rule for
// all hosts and paths doesn't: it is only the default of its own listeners.
func (r *Rule) reserves() bool {
	return !r.Managed && r.Conditions != nil && len(r.Conditions.Listeners) > 0 && (len(r.Hosts) > 0 || r.specificity() > 0)
}

// Reserved returns the rule of another listener that reserves the host and path of r, or nil. A configured rule on the
// request's own listener lifts that while it is active, if it is as specific.
func (t *Trie) Reserved(r *Request) *Rule {
	all := candidateLists.Get().(*[]*candidate)
	defer func() {
		clear(*all)
		*all = (*all)[:0]
		candidateLists.Put(all)
	}()
	s := search{all: all, everywhere: true}
	s.begin(r)
	t.visit(&s)
	var reserved *Rule
	for _, c := range *all {
		if !c.rule.reserves() || c.conditions.serves(r.Listener) || reserved != nil && reserved.ID < c.rule.ID {
			continue
		}
		if !slices.ContainsFunc(*all, func(d *candidate) bool {
			schedule := d.rule.Schedule()
			return d.lifts(c, r.Listener) && (schedule == nil || schedule.Active(r.Now()))
		}) {
			reserved = c.rule
		}
	}
	return reserved
}

// lifts reports whether c, while it is active, ends a reservation on a listener, for the hosts and paths that both candidates
// match. Its order and its other conditions don't matter.
func (c *candidate) lifts(reserving *candidate, listener spec.ListenerName) bool {
	isAsSpecific := c.host.compare(reserving.host) <= 0 && c.rule.specificity() >= reserving.rule.specificity()
	return isAsSpecific && !c.rule.Inherits() && c.conditions.serves(listener)
}

// Lifts reports whether r may end a part of the reservation of private that none of the existing rules has ended. See
// Trie.Reserved.
func (r *Rule) Lifts(private *Rule, existing []*Rule) bool {
	if !private.reserves() || !r.sharesPath(private) {
		return false
	}
	var covering []*candidate
	for _, other := range existing {
		lasts := !other.Managed && r.Schedule().within(other.Schedule())
		if lasts && (other.covers(r) || other.covers(private)) {
			covering = append(covering, candidates(other)...)
		}
	}
	reserving := candidates(private)
	for _, c := range candidates(r) {
		for _, d := range reserving {
			if d.host.covers(c.host) && c.liftsAlone(d, covering) {
				return true
			}
		}
	}
	return false
}

// liftsAlone reports whether c ends a reservation on a listener on which none of the others ends it for the host of c.
func (c *candidate) liftsAlone(reserving *candidate, others []*candidate) bool {
	return slices.ContainsFunc(c.conditions.listeners(), func(listener spec.ListenerName) bool {
		if reserving.conditions.serves(listener) || !c.lifts(reserving, listener) {
			return false
		}
		return !slices.ContainsFunc(others, func(other *candidate) bool {
			return other.host.covers(c.host) && other.lifts(reserving, listener)
		})
	})
}
