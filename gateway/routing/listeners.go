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
// request's own listener lifts that while it is active, if it is as specific and no fixed error.
func (t *Trie) Reserved(r *Request) *Rule {
	private, _ := t.Reservation(r, nil, func() *Trie { return nil })
	return private
}

// Reservation is like Reserved, but where a fixed error matches r, a private path is reserved in any letter case. folded is only
// called then, and returns the rules with listeners as if they ignored case. byError is set if an open route in the place of
// the fixed error would leave r unreserved. replaced is as for Guard.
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

// collectEverywhere is like collect, but includes the rules of other listeners.
func (t *Trie) collectEverywhere(r *Request, all *[]*candidate) {
	s := search{all: all, everywhere: true}
	s.begin(r)
	t.visit(&s)
}

// reservedAmong returns the rule with the lowest id whose reservation no active rival ends, or nil.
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

// standsInFor reports whether c is configured for a listener, and as specific as a rule of another one.
func (c *candidate) standsInFor(reserving *candidate, listener spec.ListenerName) bool {
	isAsSpecific := c.host.compare(reserving.host) <= 0 && c.rule.specificity() >= reserving.rule.specificity()
	return isAsSpecific && !c.rule.Inherits() && c.conditions.serves(listener)
}

// Lifts reports whether r may end a part of the reservation of private that none of the existing rules has ended. See
// Trie.Reserved.
func (r *Rule) Lifts(private *Rule, existing []*Rule) bool {
	// sharesPath is last, because it may compile two regular expressions.
	if !private.reserves() || !r.liftsBeside(private, nil) || !r.sharesPath(private) {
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

// liftsBeside is Lifts for a path that both rules and all the covering candidates match.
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

// places returns the candidates of a rule without rank and pattern, for which a regular expression would have to be parsed.
func places(r *Rule) []*candidate { return forEachHost(candidate{conditions: r.Conditions, rule: r}) }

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
