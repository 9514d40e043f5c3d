package routing

import (
	"slices"
	"sort"
	"strings"

	"grapevine/gateway/spec"
)

// Neighbors finds the rules of a trie that may share requests with other rules. It must be used by one goroutine.
//
// The trie has only hashes, so a walk for a wildcard, a parameter or another case tries all hosts or segments. That is
// fast enough for a few rules. For many, Neighbors sorts the rules by their keys once, and searches these.
type Neighbors struct {
	trie    *Trie
	steps   int // nodes, candidates and keys that all searches have read
	sorted  []keyed
	skipped map[position][]keyed // see skipSegment
}

// maxWalk is the number of steps after which the sorted keys replace the trie. It is a variable for tests.
var maxWalk = 5000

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
func (n *Neighbors) Near(r *Rule) (near []*Rule) {
	seen := map[*Rule]bool{}
	add := func(other *Rule) {
		if !seen[other] {
			seen[other] = true
			near = append(near, other)
		}
	}
	for _, c := range places(r) {
		if n.steps < maxWalk {
			n.walk(c.host, r, add)
			continue
		}
		if n.skipped == nil {
			n.sort()
		}
		n.search(n.sorted, 0, keyOf(c.host, r), add)
	}
	return near
}

// walk passes the rules to add that the trie has near the paths of r on the hosts h.
func (n *Neighbors) walk(h host, r *Rule, add func(*Rule)) {
	v := &victims{limit: 1, wide: true, wider: true, fold: r.Fold || r.Regex != nil}
	v.covers = func(d *candidate) bool {
		add(d.rule)
		return false
	}
	segments := r.Outline().Segments
	visit := func(g *group) {
		n.steps++
		if g != nil && (h.covers(g.host) || g.host.covers(h)) {
			v.node(g.exact, segments, false)
			v.node(g.folded, segments, true)
			g.expressions.each(v.list)
		}
	}
	if h.kind() == exactHost {
		for _, g := range n.trie.covering(h) {
			visit(g)
		}
	} else {
		n.trie.eachGroup(visit)
	}
	n.steps += v.visited
}

// sort fills n.sorted with all rules of the trie.
func (n *Neighbors) sort() {
	seen := map[*Rule]bool{}
	n.walk("", &Rule{Path: spec.Template{Segments: everyPath}}, func(r *Rule) { seen[r] = true })
	for r := range seen {
		for _, c := range places(r) {
			n.sorted = append(n.sorted, keyed{keyOf(c.host, r), r})
		}
	}
	slices.SortFunc(n.sorted, keyed.compare)
	n.skipped = map[position][]keyed{}
}

func (k keyed) compare(other keyed) int { return strings.Compare(k.key, other.key) }

// keyOf returns a host pattern backwards, and then the path of a rule in lower case. So the host is a first segment whose
// wildcard is at its end, and anySegment stands for the rest of a segment. The key ends with anyRest or endOfPath.
func keyOf(h host, r *Rule) string {
	key := []byte(h)
	slices.Reverse(key)
	if h.kind() != exactHost {
		key = append(key, anySegment)
	}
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

// search passes the rules to add whose keys may match the same text as key, after their first depth bytes.
func (n *Neighbors) search(keys []keyed, depth int, key string, add func(*Rule)) {
	n.steps++
	switch {
	case len(keys) == 0:
	case key == "" || key[0] == anyRest:
		n.steps += len(keys)
		for _, k := range keys {
			add(k.rule)
		}
	case key[0] == anySegment:
		n.search(n.skipSegment(keys, depth), 0, key[1:], add)
	default:
		n.search(withByte(keys, depth, anyRest), depth+1, "", add)
		n.search(withByte(keys, depth, key[0]), depth+1, key[1:], add)
		if rest := afterSegment(key); rest != "" {
			n.search(withByte(keys, depth, anySegment), depth+1, rest, add)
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
