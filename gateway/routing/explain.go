package routing

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// This file explains matches to users: which rules could get a request, and why each of them does or doesn't. It also finds out
// whether a rule is shadowed, which means that an earlier rule matches all of its requests. For example, a catch-all below /api with
// order -1 shadows /api/users with order 0 on the same host.

// Candidate is a rule whose host and path match a request.
type Candidate struct {
	Rule *Rule
	Host string // the pattern that matched the host, or "" for any

	candidate *candidate
}

// Candidates returns all rules whose host and path match r, in the order in which they are tried. It is for
// explanations, and slower than Match.
func (t *Trie) Candidates(r *Request) []Candidate {
	var all []Candidate
	var matching []*candidate
	t.collect(r, &matching)
	slices.SortFunc(matching, (*candidate).compare)
	for _, c := range matching {
		all = append(all, Candidate{c.rule, c.host.String(), c})
	}
	return all
}

// Fails describes the first condition that does not hold for r, or returns "" if all hold. If refused is true,
// the condition is ambiguous, so the request is refused and no later candidate is tried.
func (c Candidate) Fails(r *Request) (why string, refused bool) {
	conditions := c.Rule.Conditions
	v := conditions.evaluate(r)
	if v.failed == holds {
		return "", false
	}
	return conditions.explain(v, r), v.err != nil
}

// Behind returns why c is tried after d.
func (c Candidate) Behind(d Candidate) string { return c.candidate.whyAfter(d.candidate) }

// Shadowing returns a rule that is tried before r and matches all of r's requests, or nil if none is found. If r
// has several hosts, each must be shadowed; the result is the rule for the first one.
func (t *Trie) Shadowing(r *Rule) *Rule {
	var first *Rule
	for _, c := range candidates(r) {
		d := t.shadowing(c)
		if d == nil {
			return nil
		}
		first = cmp.Or(first, d.rule)
	}
	return first
}

// shadowing returns a candidate of t that shadows c, or nil.
func (t *Trie) shadowing(c *candidate) *candidate {
	for _, g := range t.covering(c.host) {
		if g == nil {
			continue
		}
		if d := g.shadowing(c); d != nil {
			return d
		}
	}
	return nil
}

// covering returns the groups of all host patterns that match every host that h matches. Some elements may be nil.
func (t *Trie) covering(h host) []*group {
	groups := []*group{t.any}
	if h.kind() == exactHost {
		groups = append(groups, t.hosts.get(hashOf([]byte(h))))
	}
	for i := range len(h) {
		if h[i] == '.' {
			groups = append(groups, t.wildcards.get(hashOf([]byte(h[i:]))))
		}
	}
	return groups
}

// shadowing returns a candidate of g that shadows c, or nil.
func (g *group) shadowing(c *candidate) *candidate {
	root := spec.Template{Segments: []spec.Segment{{Kind: spec.CatchAll}}}
	templates := []spec.Template{root} // a rule that matches any path shadows a regular expression
	if c.rule.Regex == nil {
		templates = []spec.Template{c.rule.Path, folded(c.rule.Path)}
	}
	for _, template := range templates {
		for _, tree := range []*node{g.exact, g.folded} {
			if d := tree.shadowing(template.Segments, c); d != nil {
				return d
			}
		}
	}
	return shadowing(g.expressions.get(prefixHash(c.rule.prefix)).all(), c)
}

// shadowing returns a candidate in or below n that shadows c, or nil. segments is the part of c's template that remains at n.
func (n *node) shadowing(segments []spec.Segment, c *candidate) *candidate {
	if n == nil {
		return nil
	}
	if n.isLeaf() {
		return shadowing([]*candidate{&n.leaf}, c)
	}
	for _, l := range []*list{n.catchAlls, n.ends} {
		if d := shadowing(l.all(), c); d != nil {
			return d
		}
	}
	if len(segments) == 0 {
		return nil
	}
	if segments[0].Kind == spec.Literal {
		if d := n.literals.get(hashOf([]byte(segments[0].Text))).shadowing(segments[1:], c); d != nil {
			return d
		}
	}
	return n.param.shadowing(segments[1:], c)
}

// maxShadows is the number of candidates that are compared in one list. Without a limit, thousands of routes
// with the same template would take quadratic time.
const maxShadows = 256

// shadowing returns a candidate that is tried before d and matches all of d's requests, or nil.
func shadowing(candidates []*candidate, d *candidate) *candidate {
	for _, c := range candidates[:min(len(candidates), maxShadows)] {
		if c.rule != d.rule && c.compare(d) < 0 && c.host.covers(d.host) && c.rule.covers(d.rule) && d.conditions.implies(c.conditions) {
			return c
		}
	}
	return nil
}

// covers reports whether the pattern h matches every host that the pattern i matches.
func (h host) covers(i host) bool {
	switch h.kind() {
	case anyHost:
		return true
	case wildcardHost:
		return strings.HasSuffix(string(i), string(h)) // *.a.h is within *.h, and within itself
	default:
		return h == i
	}
}

// covers reports whether r matches every path that s matches. It may return false if that is hard to determine.
func (r *Rule) covers(s *Rule) bool {
	if r.Regex != nil {
		return s.Regex != nil && r.Regex.String() == s.Regex.String()
	}
	ours, theirs := r.Path, s.Path
	if s.Regex != nil {
		return len(ours.Segments) == 1 && ours.CatchAll()
	}
	if r.Fold {
		ours, theirs = folded(ours), folded(theirs)
	} else if s.Fold && theirs.Literals() > 0 {
		return false
	}
	for i, segment := range ours.Segments {
		switch {
		case segment.Kind == spec.CatchAll:
			return true
		case i == len(theirs.Segments) || theirs.Segments[i].Kind == spec.CatchAll:
			return false
		case segment.Kind == spec.Literal && segment != theirs.Segments[i]:
			return false
		}
	}
	return len(ours.Segments) == len(theirs.Segments)
}

// folded returns a copy of t in lower case.
func folded(t spec.Template) spec.Template {
	t.Segments = slices.Clone(t.Segments)
	for i := range t.Segments {
		t.Segments[i].Text = string(lower([]byte(t.Segments[i].Text), nil))
	}
	return t
}
