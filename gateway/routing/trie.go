package routing

import "grapevine/gateway/spec"

// Trie finds the rule for a request. It is immutable: an Edit creates a new Trie that shares the unchanged parts. A nil *Trie is
// empty.
//
// There is a tree of path segments for each host pattern. A search compares only the hashes of segments, and then compares each
// candidate that it finds (a rule with one of its hosts) with the whole request. So a match reads a few cache lines, regardless of the
// number of rules, and a hash collision only costs time. Each node stores the lowest rank, that is, the best precedence, of the
// candidates below it. A search skips the nodes that can't contain a better candidate than it has found.
type Trie struct {
	hosts, wildcards *branch[*group] // the groups of exact hosts and of wildcard hosts, by the hash of the pattern
	any              *group          // the rules without hosts
	lastOrder        int             // no rule has a higher order
	size             int             // the number of rules
}

// group holds the candidates of one host pattern.
type group struct {
	host   host  // shared by all candidates, so that it stays in the cache
	exact  *node // tree for case-sensitive paths
	folded *node // tree for paths in lower case
	// expressions has the rules with pathRegex, by the prefixHash of their literal prefixes. No prefix is longer than longest.
	expressions *branch[*list]
	longest     int
	edit        *edit
}

func (g *group) lowest() rank {
	if g == nil {
		return lastRank
	}
	return min(g.exact.lowest(), g.folded.lowest(), g.expressions.lowest())
}

// node represents the position in a path after some segments.
type node struct {
	// leaf is the only candidate of this subtree, if leaf.rule is set. Then the node has no children and no lists. They are created
	// when a second candidate is inserted.
	leaf      candidate
	literals  *branch[*node] // by the next segment
	param     *node          // for a parameter as the next segment
	ends      *list          // templates that end here
	catchAlls *list          // templates with a catch-all here
	least     rank           // the lowest rank in this subtree
	edit      *edit
	_         [3]uint64 // makes the node 128 bytes long, so that a leaf's candidate is in one cache line
}

func (n *node) isLeaf() bool { return n.leaf.rule != nil }

func (n *node) lowest() rank {
	if n == nil {
		return lastRank
	}
	return n.least
}

// Edit is a series of changes to a trie. It must be used by one goroutine.
type Edit struct {
	trie Trie
	edit *edit
}

// Edit begins changes. t itself is not modified.
func (t *Trie) Edit() *Edit {
	e := &Edit{edit: new(edit)}
	if t != nil {
		e.trie = *t
	}
	return e
}

// Done returns the changed trie. The edit must not be used after that.
func (e *Edit) Done() *Trie { return &e.trie }

// Insert adds a rule. The trie must not contain its id yet.
func (e *Edit) Insert(r *Rule) {
	e.trie.lastOrder = max(e.trie.lastOrder, r.Order)
	e.trie.size++
	for _, c := range candidates(r) {
		e.change(c, (*group).insert)
	}
}

// Remove removes a rule that was inserted.
func (e *Edit) Remove(r *Rule) {
	e.trie.size--
	for _, c := range candidates(r) {
		e.change(c, (*group).remove)
	}
}

// change applies do to a copy of the candidate's group, and replaces the group.
func (e *Edit) change(c *candidate, do func(*group, *edit, *candidate)) {
	switch c.host.kind() {
	case exactHost:
		e.trie.hosts = e.changeIn(e.trie.hosts, c, do)
	case wildcardHost:
		e.trie.wildcards = e.changeIn(e.trie.wildcards, c, do)
	default:
		e.trie.any = e.changed(e.trie.any, c, do)
	}
}

// changeIn applies do to c's group in a table of groups, and returns the changed table.
func (e *Edit) changeIn(groups *branch[*group], c *candidate, do func(*group, *edit, *candidate)) *branch[*group] {
	hash := hashOf([]byte(c.host))
	if g := e.changed(groups.get(hash), c, do); g != nil {
		return setValue(groups, e.edit, hash, g)
	}
	return deleteValue(groups, e.edit, hash)
}

// changed applies do to g, and returns the resulting group, or nil if it is empty. It first creates the group if g is nil, and copies
// it if an earlier edit has created it.
func (e *Edit) changed(g *group, c *candidate, do func(*group, *edit, *candidate)) *group {
	now := g
	if g == nil {
		now = &group{host: c.host, edit: e.edit}
	} else if g.edit != e.edit {
		now = new(*g)
		now.edit = e.edit
	}
	if c.host == now.host {
		c.host = now.host
	}
	do(now, e.edit, c)
	if now.exact == nil && now.folded == nil && now.expressions == nil {
		return nil
	}
	return now
}

func (g *group) insert(e *edit, c *candidate) {
	switch {
	case c.rule.Regex != nil:
		hash := prefixHash(c.rule.prefix)
		g.expressions = setValue(g.expressions, e, hash, g.expressions.get(hash).with(e, c))
		g.longest = max(g.longest, len(c.rule.prefix))
	case c.rule.Fold:
		g.folded = g.folded.insert(e, 0, c)
	default:
		g.exact = g.exact.insert(e, 0, c)
	}
}

func (g *group) remove(e *edit, c *candidate) {
	switch {
	case c.rule.Regex != nil:
		hash := prefixHash(c.rule.prefix)
		if rest := g.expressions.get(hash).without(e, c); rest != nil {
			g.expressions = setValue(g.expressions, e, hash, rest)
		} else {
			g.expressions = deleteValue(g.expressions, e, hash)
		}
	case c.rule.Fold:
		g.folded = g.folded.remove(e, 0, c)
	default:
		g.exact = g.exact.remove(e, 0, c)
	}
}

// insert returns the node including c. depth is the number of segments above it.
func (n *node) insert(e *edit, depth int, c *candidate) *node {
	if n == nil {
		return &node{leaf: *c, least: c.rank, edit: e}
	}
	n = n.writable(e)
	if n.isLeaf() {
		first := n.leaf
		n.leaf = candidate{}
		n.add(e, depth, &first)
	}
	n.add(e, depth, c)
	n.updateLeast()
	return n
}

// add puts c into the list or the child of n that c's segment at depth selects. n must be writable, and not a leaf.
func (n *node) add(e *edit, depth int, c *candidate) {
	switch segment, ended := c.segment(depth); {
	case ended:
		n.ends = n.ends.with(e, c)
	case segment.Kind == spec.CatchAll:
		n.catchAlls = n.catchAlls.with(e, c)
	case segment.Kind == spec.Parameter:
		n.param = n.param.insert(e, depth+1, c)
	default:
		hash := c.hash(segment)
		n.literals = setValue(n.literals, e, hash, n.literals.get(hash).insert(e, depth+1, c))
	}
}

// remove returns the node without c, or nil if it is empty.
func (n *node) remove(e *edit, depth int, c *candidate) *node {
	if n == nil || n.isLeaf() {
		return nil // the leaf is c's, because c was inserted
	}
	n = n.writable(e)
	switch segment, ended := c.segment(depth); {
	case ended:
		n.ends = n.ends.without(e, c)
	case segment.Kind == spec.CatchAll:
		n.catchAlls = n.catchAlls.without(e, c)
	case segment.Kind == spec.Parameter:
		n.param = n.param.remove(e, depth+1, c)
	default:
		n.removeLiteral(e, depth, c.hash(segment), c)
	}
	if n.literals == nil && n.param == nil && n.ends == nil && n.catchAlls == nil {
		return nil
	}
	n.updateLeast()
	return n
}

func (n *node) removeLiteral(e *edit, depth int, hash uint64, c *candidate) {
	child := n.literals.get(hash)
	if child == nil {
		return
	}
	if child = child.remove(e, depth+1, c); child != nil {
		n.literals = setValue(n.literals, e, hash, child)
		return
	}
	n.literals = deleteValue(n.literals, e, hash)
}

// writable returns n itself if the edit e has created it, and otherwise a copy that e may change.
func (n *node) writable(e *edit) *node {
	if n.edit == e {
		return n
	}
	now := *n
	now.edit = e
	return &now
}

func (n *node) updateLeast() {
	n.least = min(n.literals.lowest(), n.param.lowest(), n.ends.lowest(), n.catchAlls.lowest())
}
