package routing

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"sort"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Neighbors finds the rules of a trie that may share requests with other rules. It must be used by one goroutine.
//
// It searches sorted keys, see keyOf. At first, these are of the rules that a walk in the trie finds, so that a small change
// costs little in a large table. But the trie has only hashes, and a walk for a wildcard, a parameter or another case tries
// all hosts or segments. So when the walks have cost as much as that will, the keys of all rules are sorted once.
type Neighbors struct {
	trie    *Trie
	steps   int // nodes, candidates and keys that all searches have read
	sorted  []keyed
	hasAll  bool                 // sorted has all rules of the trie
	skipped map[position][]keyed // see skipSegment
	divider field                // see dividerOf
}

// walkPerRule is about how many steps of a walk cost as much as one rule in a pass over all. It is a variable for tests.
var walkPerRule = 8

// keyed is a rule with the key of one of its hosts, or with the rest of that key. See keyOf.
type keyed struct {
	key  string
	rule *Rule
}

// position identifies the sorted keys that have the same first depth bytes.
type position struct {
	first *keyed
	depth int
}

// Neighbors returns a search in t.
func (t *Trie) Neighbors() *Neighbors { return &Neighbors{trie: t} }

// Near returns the rules that may share a host and a path with r, which need not be in the trie. It may return further rules.
// It may leave out those that ask for other values of a field than r, see valueSegments.
func (n *Neighbors) Near(r *Rule) []*Rule {
	switch {
	case n.hasAll:
	case n.steps < walkPerRule*n.trie.size:
		n.sort(n.walk(r))
	default:
		n.sort(n.walk(&Rule{Path: spec.Template{Segments: everyPath}}))
		n.hasAll = true
	}
	near := ruleSet{}
	for _, c := range places(r) {
		for _, value := range n.valueSegments(r) {
			n.search(n.sorted, 0, keyOf(c.host, value, r), near)
		}
	}
	return near.byID()
}

type ruleSet map[*Rule]bool

func (s ruleSet) byID() []*Rule {
	return slices.SortedFunc(maps.Keys(s), func(a, b *Rule) int { return cmp.Compare(a.ID, b.ID) })
}

// walk returns the rules that the trie has near the hosts and the outline of r.
func (n *Neighbors) walk(r *Rule) []*Rule {
	found := ruleSet{}
	v := &victims{limit: 1, wide: true, wider: true, fold: r.Fold || r.Regex != nil}
	v.covers = func(d *candidate) bool {
		found[d.rule] = true
		return false
	}
	segments := r.Outline().Segments
	visit := func(g *group) {
		if g != nil {
			v.node(g.exact, segments, false)
			v.node(g.folded, segments, true)
			g.expressions.each(v.list)
		}
	}
	for _, c := range places(r) {
		if c.host.kind() != exactHost {
			n.trie.eachGroup(func(g *group) {
				v.visited++
				if c.host.covers(g.host) || g.host.covers(c.host) {
					visit(g)
				}
			})
			continue
		}
		for _, g := range n.trie.covering(c.host) {
			visit(g)
		}
	}
	n.steps += v.visited
	return found.byID()
}

// sort makes rules the ones that search looks at.
func (n *Neighbors) sort(rules []*Rule) {
	var all []*candidate
	for _, r := range rules {
		all = append(all, places(r)...)
	}
	n.sorted, n.divider = nil, dividerOf(all)
	for _, c := range all {
		for _, value := range n.valueSegments(c.rule) {
			n.sorted = append(n.sorted, keyed{keyOf(c.host, value, c.rule), c.rule})
		}
	}
	slices.SortFunc(n.sorted, keyed.compare)
	n.skipped = map[position][]keyed{}
}

func (k keyed) compare(other keyed) int { return strings.Compare(k.key, other.key) }

// maxKeys limits the product of a rule's hosts and values, because each pair has a key.
const maxKeys = 1024

// valueSegments returns a segment for each value of n.divider that a rule accepts, or only anySegment. A rule that is subject to
// guards or reservations gets anySegment, because these hold whatever their conditions.
func (n *Neighbors) valueSegments(r *Rule) []string {
	values := r.Conditions.valuesOf(n.divider)
	isTooMany := len(values) > 1 && len(values)*len(r.Hosts) > maxKeys
	if values == nil || isTooMany || r.Inherits() || r.Managed {
		return []string{string(rune(anySegment))}
	}
	return xslices.Map(values, url.QueryEscape)
}

// keyOf returns segments in lower case: a host pattern backwards, one of the valueSegments, and the rule's path. anySegment
// stands for the rest of a segment, such as the wildcard of the host. The key ends with anyRest or endOfPath.
func keyOf(h host, value string, r *Rule) string {
	key := []byte(h)
	slices.Reverse(key)
	if h.kind() != exactHost {
		key = append(key, anySegment)
	}
	key = append(key, "/"+value...)
	switch {
	case r.Regex != nil:
		key = append(key, "/"+strings.TrimPrefix(r.prefix, "/")+string(rune(anyRest))...)
	case r.Path.CatchAll():
		key = append(key, patternOf(r)...)
	default:
		key = append(key, patternOf(r)+"/"+string(rune(endOfPath))...)
	}
	return string(lower(key, nil))
}

// search adds the rules to near whose keys may match the same text as key, after their first depth bytes.
func (n *Neighbors) search(keys []keyed, depth int, key string, near ruleSet) {
	n.steps++
	switch {
	case len(keys) == 0:
	case key == "" || key[0] == anyRest:
		n.steps += len(keys)
		for _, k := range keys {
			near[k.rule] = true
		}
	case key[0] == anySegment:
		n.search(n.skipSegment(keys, depth), 0, key[1:], near)
	default:
		n.search(withByte(keys, depth, anyRest), depth+1, "", near)
		n.search(withByte(keys, depth, key[0]), depth+1, key[1:], near)
		if rest := afterSegment(key); rest != "" {
			n.search(withByte(keys, depth, anySegment), depth+1, rest, near)
		}
	}
}

// withByte returns the keys that have b at depth. They must be sorted, and equal before it.
func withByte(keys []keyed, depth int, b byte) []keyed {
	keys = keys[sort.Search(len(keys), func(i int) bool { return keys[i].key[depth] >= b }):]
	return keys[:sort.Search(len(keys), func(i int) bool { return keys[i].key[depth] > b })]
}

// skipSegment returns the sorted rests of the keys after the segment at depth. It computes them once for each position.
func (n *Neighbors) skipSegment(keys []keyed, depth int) []keyed {
	at := position{&keys[0], depth}
	rests, known := n.skipped[at]
	if known {
		return rests
	}
	n.steps += len(keys)
	for _, k := range keys {
		if rest := afterSegment(k.key[depth:]); rest != "" {
			rests = append(rests, keyed{rest, k.rule})
		}
	}
	slices.SortFunc(rests, keyed.compare)
	n.skipped[at] = rests
	return rests
}

// afterSegment returns a key from its first slash or anyRest, or "" if its path has ended.
func afterSegment(key string) string {
	if i := strings.IndexAny(key, "/"+string(rune(anyRest))); i >= 0 {
		return key[i:]
	}
	return ""
}
