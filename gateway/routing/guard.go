package routing

import (
	"slices"
	"sync"
)

var candidateLists = sync.Pool{New: func() any { return new([]*candidate) }}

func takeCandidates() *[]*candidate { return candidateLists.Get().(*[]*candidate) }

func releaseCandidates(list *[]*candidate) {
	clear(*list)
	*list = (*list)[:0]
	candidateLists.Put(list)
}

// Guard returns the restricted rule that r belongs to if the rules that inherit are left aside, or no rule. taken is the
// result of Match. replaced has the rules that are not in t because announced ones are served in their place.
//
// A restricted rule whose conditions fail still guards its paths, unless the rule that matches instead has a path that
// is as specific. So a request doesn't escape from /admin to a catch-all by using another method.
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

// collectBehind adds the configured rules that come after taken to all, and sorts it. The rules before it have
// failed, and would have failed without it.
func (t *Trie) collectBehind(r *Request, taken *Rule, all *[]*candidate) {
	hidden := len(*all)
	t.collect(r, all)
	own := firstOfRule(taken, (*all)[hidden:])
	if own == nil { // r is only an example, which taken doesn't match
		*all = (*all)[:0]
		return
	}
	later := slices.DeleteFunc((*all)[hidden:], func(c *candidate) bool { return c.rule.Announced || c.rule == taken || c.compare(own) < 0 })
	*all = (*all)[:hidden+len(later)]
	slices.SortFunc(*all, (*candidate).compare)
}

// Hidden returns the configured rule that r would match without announcements, or nil. taken must inherit. The
// arguments are the same as for Guard.
func (t *Trie) Hidden(r *Request, taken *Rule, replaced *Trie) *Rule {
	return t.HiddenFunc(r, taken, replaced, func(*Rule) bool { return true })
}

// HiddenFunc is like Hidden, but passes over the rules for which counts returns false.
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

// Claim returns the first configured rule with the host and path of r for which guards returns true, whatever its conditions.
// Otherwise, it returns the result of Reserved. replaced is as for Guard.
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

func firstOfRule(rule *Rule, all []*candidate) (first *candidate) {
	for _, c := range all {
		if c.rule == rule && (first == nil || c.compare(first) < 0) {
			first = c
		}
	}
	return first
}

// firstBefore returns the first of the candidates that matches r before taken, if it is restricted.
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

// patternFor returns the rule's best host pattern for a name that it matches.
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

// guardAmong returns the guard among sorted candidates. It skips the rules with InheritAccess except included, which may be nil.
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

// specificity is the number of literal segments. A regular expression counts as one.
func (r *Rule) specificity() int {
	if r.Regex != nil {
		return 1
	}
	return r.Path.Literals()
}
