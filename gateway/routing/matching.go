package routing

import (
	"slices"
)

// AppendMatching appends all rules that match r, in order of precedence. A rule with ambiguous conditions counts only if it is
// restricted.
func (t *Trie) AppendMatching(rules []*Rule, r *Request) []*Rule {
	all := takeCandidates()
	t.collectPossible(r, all)
	if len(*all) > 1 {
		slices.SortFunc(*all, (*candidate).compare)
	}
	for _, c := range *all {
		if v := c.conditions.evaluate(r); v.failed == holds || (v.err != nil && c.rule.Restricted) {
			rules = append(rules, c.rule)
		}
	}
	releaseCandidates(all)
	return rules
}

// ExistsFor reports whether the rule exists on the listener of a request, and for its client.
func (r *Rule) ExistsFor(q *Request) bool {
	return r.Conditions.serves(q.Listener) && r.Conditions.AdmitsClient(q)
}

// SharesPattern reports whether two rules match a host by the same pattern, or both have no hosts.
func (r *Rule) SharesPattern(other *Rule, host []byte) bool {
	return r.patternFor(host) == other.patternFor(host)
}

// NamesHost reports whether the rule has a host itself, and not only by a wildcard.
func (r *Rule) NamesHost(name []byte) bool {
	return len(name) > 0 && string(r.patternFor(name)) == string(name)
}

// Depth returns the number of literal segments in the rule's path. It is 0 for a rule that names no path.
func (r *Rule) Depth() int {
	if r.Regex != nil && !r.isRegexForAll() {
		return max(1, r.Outline().Literals())
	}
	return r.Path.Literals()
}
