package routing

import (
	"slices"
	"sync"
)

// This file finds guards. A guard is a configured rule that restricts access (Rule.Restricted), and whose restrictions also apply to a
// request that another rule serves. For example, an operator requires a token for everything below /admin, and a service announces
// /admin/stats. The announced rule is more specific and gets the request, but the operator's rule guards it. So an announcement can't
// open a protected path.
//
// A rule "inherits" if it is subject to guards: it is announced, or has InheritAccess. The functions here share two arguments. taken
// is the rule that Match has returned for the request. replaced has the configured rules that are not in the trie because announced
// rules are served in their place; it may be nil.

var candidateLists = sync.Pool{New: func() any { return new([]*candidate) }}

// takeCandidates returns an empty slice from a pool. The caller gives it back with releaseCandidates.
func takeCandidates() *[]*candidate { return candidateLists.Get().(*[]*candidate) }

func releaseCandidates(list *[]*candidate) {
	clear(*list)
	*list = (*list)[:0]
	candidateLists.Put(list)
}

// Guard returns the restricted rule that would get r if no inheriting rule existed. Match.Rule is nil if there is no such guard, and
// Match.Err is set if the guard's conditions are ambiguous. taken is the rule that Match has returned. replaced has the rules that are
// not in t because announced rules are served in their place.
//
// A restricted rule whose conditions fail still guards its paths, unless the rule that matches instead has a path that is as specific.
// So a request doesn't escape from /admin to a catch-all by using another method.
func (t *Trie) Guard(r *Request, taken *Rule, replaced *Trie) Match {
	all := takeCandidates()
	defer releaseCandidates(all)
	replaced.collect(r, all)
	if !taken.Inherits() {
		return firstBefore(r, taken, *all)
	}
	t.collectBehind(r, taken, all)
	return guardAmong(r, *all, nil)
}

// InheritingGuards calls add for each rule with InheritAccess that Guard would return if it lacked that field. taken must
// inherit. The other arguments and the error are the same as for Guard.
func (t *Trie) InheritingGuards(r *Request, taken *Rule, replaced *Trie, add func(*Rule)) error {
	all := takeCandidates()
	defer releaseCandidates(all)
	replaced.collect(r, all)
	t.collectBehind(r, taken, all)
	for _, c := range *all {
		if !c.rule.InheritAccess || !c.rule.Restricted || c != firstOfRule(c.rule, *all) {
			continue
		}
		found := guardAmong(r, *all, c.rule)
		if found.Err != nil {
			return found.Err
		}
		if found.Rule == c.rule {
			add(c.rule)
		}
	}
	return nil
}

// collectBehind appends the configured candidates that have r's host and path and come after taken, and sorts all. The candidates
// before taken don't matter, because Match has already found that they fail. If taken doesn't have r's host and path, all is emptied.
func (t *Trie) collectBehind(r *Request, taken *Rule, all *[]*candidate) {
	hidden := len(*all)
	t.collect(r, all)
	own := firstOfRule(taken, (*all)[hidden:])
	if own == nil { // r is only an example, which taken doesn't match
		*all = (*all)[:0]
		return
	}
	isDelayed := taken.Announced && taken.Order > 0 // the order in a service's settings doesn't move it past its guards
	later := slices.DeleteFunc((*all)[hidden:], func(c *candidate) bool {
		return c.rule.Announced || c.rule == taken || (c.compare(own) < 0 && !isDelayed)
	})
	*all = (*all)[:hidden+len(later)]
	slices.SortFunc(*all, (*candidate).compare)
}

// Hidden returns the configured rule that r would match without announcements, or nil. taken must inherit. The
// arguments are the same as for Guard.
func (t *Trie) Hidden(r *Request, taken *Rule, replaced *Trie) *Rule {
	return t.HiddenFunc(r, taken, replaced, func(*Rule) bool { return true })
}

// HiddenFunc returns the first configured rule that r would match without announcements and for which counts returns true, or nil.
// taken must inherit.
func (t *Trie) HiddenFunc(r *Request, taken *Rule, replaced *Trie, counts func(*Rule) bool) *Rule {
	all := takeCandidates()
	defer releaseCandidates(all)
	replaced.collect(r, all)
	t.collectBehind(r, taken, all)
	for _, c := range *all {
		if v := c.conditions.evaluate(r); (v.failed == holds || v.err != nil) && counts(c.rule) {
			return c.rule
		}
	}
	return nil
}

// Claim returns the first configured rule of t or replaced that has the host and path of r and for which guards returns true, even if
// its conditions fail. If there is none, it returns the rule of another listener that reserves r (see Reserved), or nil.
func (t *Trie) Claim(r *Request, replaced *Trie, guards func(*Rule) bool) *Rule {
	all := takeCandidates()
	defer releaseCandidates(all)
	t.collect(r, all)
	replaced.collect(r, all)
	slices.SortFunc(*all, (*candidate).compare)
	for _, c := range *all {
		if !c.rule.Announced && guards(c.rule) {
			return c.rule
		}
	}
	return t.Reserved(r)
}

// firstOfRule returns the rule's candidate with the highest precedence in all, or nil.
func firstOfRule(rule *Rule, all []*candidate) (first *candidate) {
	for _, c := range all {
		if c.rule == rule && (first == nil || c.compare(first) < 0) {
			first = c
		}
	}
	return first
}

// firstBefore finds the first candidate whose conditions hold or are ambiguous for r. It returns that candidate's rule if the rule is
// restricted and has precedence over taken, and otherwise the zero Match.
func firstBefore(r *Request, taken *Rule, all []*candidate) Match {
	if len(all) == 0 {
		return Match{}
	}
	own := candidate{rank: rankOf(taken), rule: taken, host: taken.patternFor(r.Host)}
	slices.SortFunc(all, (*candidate).compare)
	for _, c := range all {
		switch v := c.conditions.evaluate(r); {
		case v.failed != holds && v.err == nil:
		case c.rule.Restricted && c.compare(&own) < 0:
			return Match{Rule: c.rule, Err: v.err}
		default:
			return Match{}
		}
	}
	return Match{}
}

// patternFor returns the rule's most specific host pattern that matches a host name, or "" if the rule has none.
func (r *Rule) patternFor(name []byte) (best host) {
	for _, pattern := range r.Hosts {
		if pattern == string(name) {
			return host(pattern)
		}
		if rest := len(name) - len(pattern) + 1; pattern[0] == '*' && rest > 0 && string(name[rest:]) == pattern[1:] && len(pattern)-1 > len(best) {
			best = host(pattern[1:])
		}
	}
	return best
}

// guardAmong returns the guard of r, as Guard defines it, among candidates in order of precedence. It skips the rules with
// InheritAccess, except for the rule included, which may be nil.
func guardAmong(r *Request, all []*candidate, included *Rule) Match {
	var missed *Rule  // a restricted rule whose conditions fail
	outsider := false // missed fails because of the client's address
	for _, c := range all {
		if c.rule.InheritAccess && c.rule != included {
			continue
		}
		v := c.conditions.evaluate(r)
		switch {
		case v.failed != holds && v.err == nil:
			if c.rule.Restricted && (missed == nil || !outsider && v.failed == clientFailed) {
				missed, outsider = c.rule, v.failed == clientFailed
			}
		case missed != nil && missed.specificity() > c.rule.specificity() && (outsider || !c.rule.Restricted):
			return Match{Rule: missed}
		case c.rule.Restricted:
			return Match{Rule: c.rule, Err: v.err}
		default:
			return Match{}
		}
	}
	return Match{Rule: missed}
}

// specificity returns the number of literal segments in the rule's path, or 1 for a regular expression.
func (r *Rule) specificity() int {
	if r.Regex != nil {
		return 1
	}
	return r.Path.Literals()
}
