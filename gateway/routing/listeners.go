package routing

import (
	"slices"

	"grapevine/gateway/spec"
)

// This file decides on which listeners a rule exists, and handles reservations. A rule that names its listeners (a "private" rule)
// reserves its hosts and paths on all other listeners: less privileged rules, such as announced ones, must not serve them there. For
// example, if /admin is configured only for the listener internal, an announced catch-all doesn't get /admin on https.
//
// An operator lifts, that is, ends, the reservation on a listener by configuring a rule there whose host and path are at least as
// specific. A rule that responds with a fixed error (Rule.FixedError) is a special case, which Trie.Reservation describes.

// AnyListener in the listeners of a route makes its rule match on all listeners. No listener has this name.
const AnyListener spec.ListenerName = "*"

// serves reports whether the rule with these conditions exists on a listener. If it doesn't, a search ignores the rule completely,
// whereas a rule with a failed condition can still be a guard. The name "" stands for either default listener.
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

// listeners returns the listeners on which the rule exists, which are the default listeners if it names none. c may be nil.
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

// Reserved returns the rule of another listener that reserves the host and path of r, or nil. The reservation is lifted by an active,
// configured rule on r's listener that is at least as specific and is not a fixed error.
func (t *Trie) Reserved(r *Request) *Rule {
	private, _ := t.Reservation(r, nil, func() *Trie { return nil })
	return private
}

// Reservation returns the rule of another listener that reserves the host and path of r, or nil. It extends Reserved: if a fixed error
// on r's listener has r's host and path, private paths are reserved in any letter case.
//
// folded is called only in that case. It returns a trie in which the rules that name listeners ignore case. byError is true if r would
// not be reserved with an ordinary route in place of the fixed error. replaced has the configured rules that are not in t because
// announced rules are served in their place.
func (t *Trie) Reservation(r *Request, replaced *Trie, folded func() *Trie) (private *Rule, byError bool) {
	all := takeCandidates()
	defer releaseCandidates(all)
	t.collectEverywhere(r, all)
	served := *all
	if private := reservedAmong(r, served, served, (*candidate).standsInFor); private != nil {
		return private, false
	}
	replaced.collect(r, all)
	closes := func(c *candidate) bool { return c.rule.FixedError && c.conditions.serves(r.Listener) && c.isActive(r) }
	if !slices.ContainsFunc(*all, closes) {
		return nil, false
	}
	folded().collectEverywhere(r, all)
	private = reservedAmong(r, *all, served, (*candidate).lifts)
	return private, private != nil
}

// collectEverywhere appends the candidates whose host and path match r, on whichever listener they exist.
func (t *Trie) collectEverywhere(r *Request, all *[]*candidate) {
	s := search{all: all, everywhere: true}
	s.begin(r)
	t.visit(&s)
}

// reservedAmong returns the rule in all that reserves r from another listener, or nil. Of several, it returns the rule with the lowest
// id. A reservation doesn't count if ends returns true for one of the rivals whose schedule is active.
func reservedAmong(r *Request, all, rivals []*candidate, ends func(rival, reserving *candidate, on spec.ListenerName) bool) (reserved *Rule) {
	for _, c := range all {
		isLater := reserved != nil && reserved.ID < c.rule.ID
		if isLater || !c.rule.reserves() || c.conditions.serves(r.Listener) {
			continue
		}
		if !slices.ContainsFunc(rivals, func(d *candidate) bool { return ends(d, c, r.Listener) && d.isActive(r) }) {
			reserved = c.rule
		}
	}
	return reserved
}

func (c *candidate) isActive(r *Request) bool {
	schedule := c.rule.Schedule()
	return schedule == nil || schedule.Active(r.Now())
}

// lifts reports whether c, while it is active, ends a reservation on a listener, for the hosts and paths that both candidates
// match. Its order and its other conditions don't matter.
func (c *candidate) lifts(reserving *candidate, listener spec.ListenerName) bool {
	return !c.rule.FixedError && c.standsInFor(reserving, listener)
}

// standsInFor reports whether c exists on the listener, doesn't inherit, and has a host and a path that are at least as specific as
// those of the reserving candidate.
func (c *candidate) standsInFor(reserving *candidate, listener spec.ListenerName) bool {
	isAsSpecific := c.host.compare(reserving.host) <= 0 && c.rule.specificity() >= reserving.rule.specificity()
	return isAsSpecific && !c.rule.Inherits() && c.conditions.serves(listener)
}

// Lifts reports whether r may lift the reservation of the rule private for some listener, host and path for which none of the existing
// rules has lifted it already.
func (r *Rule) Lifts(private *Rule, existing []*Rule) bool {
	// SharesPath is last, because it may compile two regular expressions.
	if !private.reserves() || !r.liftsBeside(private, nil) || !r.SharesPath(private) {
		return false
	}
	var covering []*candidate
	for _, other := range existing {
		lasts := !other.Managed && r.Schedule().within(other.Schedule())
		if lasts && (other.covers(r) || other.covers(private)) {
			covering = append(covering, places(other)...)
		}
	}
	return r.liftsBeside(private, covering)
}

// liftsBeside reports whether r lifts the reservation of private for a host and a listener for which no covering candidate lifts it.
// It doesn't compare paths: it assumes a path that both rules and all covering candidates match.
func (r *Rule) liftsBeside(private *Rule, covering []*candidate) bool {
	reserving := places(private)
	for _, c := range places(r) {
		for _, d := range reserving {
			if d.host.covers(c.host) && c.liftsAlone(d, covering) {
				return true
			}
		}
	}
	return false
}

// places returns a candidate for each host of a rule, without rank and path pattern. It is cheaper than candidates, for callers that
// don't need the precedence.
func places(r *Rule) []*candidate { return forEachHost(candidate{conditions: r.Conditions, rule: r}) }

// liftsAlone reports whether there is a listener on which c lifts the reservation, and on which none of the others lifts it for c's
// host.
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
