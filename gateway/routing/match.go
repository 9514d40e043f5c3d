package routing

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

// Match is the result of Trie.Match.
type Match struct {
	// Rule is the rule that matches the request, or nil.
	Rule *Rule
	// Allow is set if a rule would match the request with another method. It contains these methods, sorted.
	Allow []string
	// Other is set together with Allow. It is the first rule that fails only because of the method. For a CORS
	// preflight (OPTIONS), it is the rule for the request that the client announces.
	Other *Rule
	// Err wraps ErrAmbiguousQuery or ErrAmbiguousHeader if servers may interpret the request differently and a
	// condition of Rule depends on it.
	Err error
}

// Match returns the first rule that matches r. If a rule's conditions fail, the next one is tried.
func (t *Trie) Match(r *Request) Match {
	s := search{narrow: true}
	s.begin(r)
	t.visit(&s)
	switch {
	case s.best != nil:
		return Match{Rule: s.best.rule, Err: s.err}
	case s.tried:
		return t.otherMethods(r)
	default:
		return Match{}
	}
}

// search is the state of one walk through a Trie for a request. It either finds the best candidate, or collects all candidates with
// the request's host and path.
type search struct {
	*Request
	path []byte // without a trailing slash
	// host and compared are what candidates are compared with. host is the part of the request's host that the current group's pattern
	// spells out, such as ".example.com" for *.example.com. compared is the path, in lower case in the tree group.folded.
	host, compared []byte

	tried bool       // a candidate failed only because of its conditions
	best  *candidate // the first in precedence of the candidates accepted so far, or nil
	err   error      // set if best's conditions are ambiguous
	bound rank       // candidates with this rank or a higher one can't win

	// all, if set, collects all candidates whose host and path match, and the search never ends early.
	all *[]*candidate
	// narrow allows the search to skip candidates that certainly fail, see list.possible.
	narrow bool
	// everywhere includes the candidates of other listeners.
	everywhere bool
}

func (s *search) begin(r *Request) {
	s.Request, s.bound = r, math.MaxUint64
	s.path = bytes.TrimSuffix(r.Path, []byte("/"))
}

// visit searches the groups of all patterns that match the host, in order of precedence.
func (t *Trie) visit(s *search) {
	if t == nil {
		return
	}
	if t.hosts != nil {
		s.group(t.hosts.get(hashOf(s.Host)), s.Host)
	}
	if t.wildcards != nil {
		for i, c := range s.Host {
			if c == '.' && i > 0 {
				s.group(t.wildcards.get(hashOf(s.Host[i:])), s.Host[i:])
			}
		}
	}
	s.group(t.any, nil)
}

// HostPattern returns the most specific pattern that matches a host, without a star, or "". Hosts with the same
// result match the same rules.
func (t *Trie) HostPattern(host []byte) string {
	if t == nil {
		return ""
	}
	if t.hosts.get(hashOf(host)) != nil {
		return string(host)
	}
	for i, c := range host {
		if c == '.' && i > 0 && t.wildcards.get(hashOf(host[i:])) != nil {
			return string(host[i:])
		}
	}
	return ""
}

// group searches the rules of one host pattern for a better candidate. A candidate of an earlier group can only
// be replaced by one with a lower order.
func (s *search) group(g *group, pattern []byte) {
	if g == nil {
		return
	}
	if s.best != nil {
		s.bound = firstOf(s.best.rule.Order)
	}
	s.host, s.compared = pattern, s.path
	s.node(g.exact, s.path)
	if g.expressions != nil {
		s.expressions(g)
	}
	if g.folded != nil {
		var buffer [256]byte
		s.compared = lower(s.path, buffer[:0])
		s.node(g.folded, s.compared)
	}
}

// expressions searches the rules with pathRegex whose literal prefix the path begins with.
func (s *search) expressions(g *group) {
	var hash uint64
	s.list(g.expressions.get(hash))
	for _, b := range s.Path[:min(len(s.Path), g.longest)] {
		hash = extendHash(hash, b)
		s.list(g.expressions.get(hash))
	}
}

// node searches n and the nodes below it. rest is the unmatched part of the path.
func (s *search) node(n *node, rest []byte) {
	switch {
	case n == nil:
	case n.isLeaf(): // checked first, because it is in the same cache line
		s.tryOne(&n.leaf)
	case n.least >= s.bound:
	case len(rest) == 0:
		s.list(n.ends)
		s.list(n.catchAlls)
	default:
		segment, rest := firstSegment(rest)
		if n.literals != nil {
			s.node(n.literals.get(hashOf(segment)), rest)
		}
		s.node(n.param, rest)
		s.list(n.catchAlls)
	}
}

// list tries the candidates of l. If s.narrow is set and the list is long, it skips those that certainly fail.
func (s *search) list(l *list) {
	some, others := l.all(), []*candidate(nil)
	if s.narrow && len(some) >= minDivided {
		some, others = l.possible(s.Request)
	}
	s.ranked(some)
	s.ranked(others)
}

// ranked tries candidates, which are in order of precedence, until a candidate is accepted or the rest can't win.
func (s *search) ranked(all []*candidate) {
	for _, c := range all {
		s.Steps++
		if s.tryOne(c) {
			return
		}
	}
}

// tryOne tries a candidate. It returns true if no later candidate of the list can win.
func (s *search) tryOne(c *candidate) bool {
	return s.cannotWin(c) || s.matches(c) && s.try(c)
}

func (s *search) cannotWin(c *candidate) bool {
	return c.rank >= s.bound || s.best != nil && c.compareWithin(s.best) > 0
}

// matches compares the candidate with the host and the path. This is necessary because the search has compared
// only hashes.
func (s *search) matches(c *candidate) bool {
	if string(c.host) != string(s.host) || (!c.conditions.serves(s.Listener) && !s.everywhere) ||
		(s.WithoutManaged && c.rule.Managed) || (s.WithoutAnnounced && (c.rule.Announced || c.rule.ID == s.Service)) {
		return false
	}
	if c.rule.Regex != nil {
		return c.rule.MatchesRegex(s.Path)
	}
	return c.matches(s.compared)
}

// try makes c the best candidate and returns true if c's conditions hold or are ambiguous. A collecting search only appends c to
// s.all, and returns false.
func (s *search) try(c *candidate) bool {
	s.tried = true
	if s.all != nil {
		*s.all = append(*s.all, c)
		return false
	}
	v := c.conditions.evaluate(s.Request)
	if v.failed != holds && v.err == nil {
		return false
	}
	// Plus one, because another candidate with the same rank may still come first by its id.
	s.best, s.err, s.bound = c, v.err, c.rank+1
	return true
}

// collect appends the candidates whose host and path match r.
func (t *Trie) collect(r *Request, all *[]*candidate) {
	s := search{all: all}
	s.begin(r)
	t.visit(&s)
}

// collectPossible appends the candidates whose host and path match r. It may leave out those whose conditions r certainly fails.
func (t *Trie) collectPossible(r *Request, all *[]*candidate) {
	s := search{all: all, narrow: true}
	s.begin(r)
	t.visit(&s)
}

// Possible returns the rules whose host and path match r, in order. It may leave out those whose conditions r certainly fails.
func (t *Trie) Possible(r *Request) (rules []*Rule) {
	all := takeCandidates()
	defer releaseCandidates(all)
	t.collectPossible(r, all)
	slices.SortFunc(*all, (*candidate).compare)
	for _, c := range *all {
		rules = append(rules, c.rule)
	}
	return rules
}

// otherMethods returns a Match whose Allow and Other describe the rules that r fails only because of its method.
func (t *Trie) otherMethods(r *Request) (m Match) {
	for _, rule := range t.Possible(r) {
		c := rule.Conditions
		if c.evaluate(r).failed != methodFailed || c.evaluateRest(r) != (conditionResult{}) {
			continue
		}
		m.Allow = append(m.Allow, c.Methods...)
		m.Other = cmp.Or(m.Other, rule)
	}
	slices.Sort(m.Allow)
	m.Allow = slices.Compact(m.Allow)
	return m
}
