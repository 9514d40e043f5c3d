package routing

// AppendMatching appends all rules that match r, those with the most specific hosts first. A rule with ambiguous conditions counts only
// if it is restricted.
func (t *Trie) AppendMatching(rules []*Rule, r *Request) []*Rule {
	all := takeCandidates()
	t.collectPossible(r, all)
	for _, c := range *all {
		if v := c.conditions.evaluate(r); v.failed == holds || (v.err != nil && c.rule.Restricted) {
			rules = append(rules, c.rule)
		}
	}
	releaseCandidates(all)
	return rules
}

// IsOnListener reports whether the rule exists on the listener of a request.
func (r *Rule) IsOnListener(q *Request) bool { return r.Conditions.serves(q.Listener) }

// HostRank says how exactly the rule names a host: 0 without hosts, more for a longer wildcard, and most for the host itself.
func (r *Rule) HostRank(name []byte) int { return len(r.patternFor(name)) }

// Depth returns the number of literal segments in the rule's path. It is 0 for a rule that names no path.
func (r *Rule) Depth() int {
	if r.Regex != nil && !r.isRegexForAll() {
		return max(1, r.Outline().Literals())
	}
	return r.Path.Literals()
}
