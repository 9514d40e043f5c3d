package routing

import "grapevine/gateway/spec"

// ShadowedBy returns up to limit rules that are shadowed, which means that earlier rules match all their requests. For at least one
// host of each result, the earlier rule is among the given rules, which must be in t. It searches only the parts of the trie that the
// given rules cover.
func (t *Trie) ShadowedBy(rules []*Rule, limit int) []*Rule {
	v := &victims{trie: t, limit: limit, seen: map[*Rule]bool{}}
	for _, r := range rules {
		for _, c := range candidates(r) {
			v.covers = func(d *candidate) bool { return shadowing([]*candidate{c}, d) != nil }
			v.search(c)
		}
		if v.visited > walkPerRule*t.size { // the searches for single rules could take quadratic time together
			v.searchOnce(rules)
			break
		}
	}
	return v.found
}

// victims is a walk through the parts of a trie that a path template covers. ShadowedBy uses it to find shadowed rules, the "victims".
// Neighbors uses it to visit the candidates near a rule.
type victims struct {
	trie   *Trie
	limit  int                   // the maximum length of found
	covers func(*candidate) bool // is called for each visited candidate, and reports whether it is shadowed
	// wide includes the candidates that are more specific than the template. Only a rule with a lower order can shadow them.
	wide    bool
	wider   bool // includes the candidates that are less specific than the template
	fold    bool // the template ignores case
	found   []*Rule
	seen    map[*Rule]bool // the rules that have been checked with Trie.Shadowing
	visited int            // the cost so far: the number of groups, nodes and candidates visited
}

// everyPath is the segments of a template that matches all paths.
var everyPath = []spec.Segment{{Kind: spec.CatchAll}}

// search visits the candidates that c may shadow.
func (v *victims) search(c *candidate) {
	t := v.trie
	v.wide, v.fold = c.rule.Order < t.lastOrder, c.rule.Fold
	within := func(g *group) {
		if v.visited++; g == nil || !c.host.covers(g.host) {
			return
		}
		if c.rule.Regex == nil {
			v.node(g.exact, c.rule.Path.Segments, false)
			v.node(g.folded, c.rule.Path.Segments, true)
		}
		if c.rule.Regex != nil {
			v.list(g.expressions.get(prefixHash(c.rule.prefix)))
		} else if c.rule.Path.Literals() == 0 {
			g.expressions.each(v.list)
		}
	}
	switch kind := c.host.kind(); {
	case v.wide && kind != exactHost:
		t.eachGroup(within)
	case kind == exactHost:
		within(t.hosts.get(hashOf([]byte(c.host))))
	case kind == wildcardHost:
		within(t.wildcards.get(hashOf([]byte(c.host))))
	default:
		within(t.any)
	}
}

// searchOnce finds the rules that the given rules shadow in a single pass: it builds a trie of the given rules, and looks up every
// candidate of v.trie in it.
func (v *victims) searchOnce(rules []*Rule) {
	edit := new(Trie).Edit()
	for _, r := range rules {
		edit.Insert(r)
	}
	first := edit.Done()
	v.wide, v.covers = true, func(d *candidate) bool { return first.shadowing(d) != nil }
	v.trie.eachGroup(func(g *group) {
		v.node(g.exact, everyPath, false)
		v.node(g.folded, everyPath, true)
		g.expressions.each(v.list)
	})
}

func (t *Trie) eachGroup(visit func(*group)) {
	if t.any != nil {
		visit(t.any)
	}
	t.hosts.each(visit)
	t.wildcards.each(visit)
}

// node searches the templates whose paths the segments may match. folded is true in the tree for paths in lower case.
func (v *victims) node(n *node, segments []spec.Segment, folded bool) {
	if v.wider && n != nil {
		v.list(n.catchAlls)
		if len(segments) > 0 && segments[0].Kind == spec.Literal {
			v.node(n.param, segments[1:], folded)
		}
	}
	switch v.visited++; {
	case n == nil || len(v.found) == v.limit:
	case n.isLeaf():
		v.try(&n.leaf)
	case len(segments) == 0:
		v.list(n.ends)
	case segments[0].Kind == spec.CatchAll:
		if v.list(n.catchAlls); v.wide {
			v.list(n.ends)
			v.node(n.param, segments, folded)
			v.literals(n, segments, folded)
		}
	case segments[0].Kind == spec.Parameter:
		if v.node(n.param, segments[1:], folded); v.wide {
			v.literals(n, segments[1:], folded)
		}
	case folded:
		v.node(n.literals.get(hashOf(lower([]byte(segments[0].Text), nil))), segments[1:], folded)
	case v.fold: // the tree has the hashes of other spellings too
		v.literals(n, segments[1:], folded)
	default:
		v.node(n.literals.get(hashOf([]byte(segments[0].Text))), segments[1:], folded)
	}
}

func (v *victims) literals(n *node, segments []spec.Segment, folded bool) {
	n.literals.each(func(child *node) { v.node(child, segments, folded) })
}

func (v *victims) list(l *list) {
	for _, d := range l.all() {
		v.try(d)
	}
}

// try adds d's rule to v.found if v.covers accepts d, and the rule is shadowed for all of its hosts.
func (v *victims) try(d *candidate) {
	if v.visited++; len(v.found) == v.limit || !v.covers(d) || v.seen[d.rule] {
		return
	}
	if v.seen[d.rule] = true; v.trie.Shadowing(d.rule) != nil {
		v.found = append(v.found, d.rule)
	}
}
