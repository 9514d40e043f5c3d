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

// Neighbors finds the rules of a trie that may match the same requests as a given rule. It must be used by one goroutine.
//
// It describes each rule by keys, strings made of a host and the path (see keyOf), and searches the sorted keys. At first, each call
// of Near walks the trie and sorts only the keys of the rules that the walk finds, so that a small change costs little in a large
// table. But the trie has only hashes, so a walk for a wildcard, a parameter or a case-insensitive path must try all hosts or
// segments. Once the walks have cost as much as sorting the keys of all rules, Neighbors sorts them all and stops walking.
type Neighbors struct {
	trie    *Trie
	steps   int                  // nodes, candidates and keys that all searches have read
	sorted  []keyed              // the keys that search reads
	hasAll  bool                 // sorted has all rules of the trie
	skipped map[position][]keyed // caches the results of skipSegment
	divider field                // the header or query parameter that best tells the rules in sorted apart
}

// walkPerRule is the cost of handling one rule in a pass over all rules, measured in steps of a walk. It is a variable for tests.
var walkPerRule = 8

// keyed is a rule with one of its keys (see keyOf), or with the end of such a key.
type keyed struct {
	key  string
	rule *Rule
}

// position identifies a run of sorted keys whose first depth bytes are equal. first is the first key of the run.
type position struct {
	first *keyed
	depth int
}

// Neighbors returns a new Neighbors that searches the rules of t.
func (t *Trie) Neighbors() *Neighbors { return &Neighbors{trie: t} }

// Near returns the rules that may share a host and a path with r, sorted by id. r need not be in the trie. The result may include
// rules that share nothing with r. It may leave out rules that require other values of a header or query parameter than r does.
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

// walk searches the trie for the rules whose hosts and paths may overlap with r's, and returns them sorted by id.
func (n *Neighbors) walk(r *Rule) []*Rule {
	found := ruleSet{}
	n.steps += n.trie.walkNear(r, func(rule *Rule) (stop bool) {
		found[rule] = true
		return false
	})
	return found.byID()
}

// VisitNear calls visit for the rules whose hosts and paths may overlap with r's, until it returns true. A rule with several hosts may
// be visited several times.
func (t *Trie) VisitNear(r *Rule, visit func(*Rule) (stop bool)) {
	own := r.Outline()
	t.walkNear(r, func(rule *Rule) bool { return rule.Outline().Overlaps(own) && visit(rule) })
}

// walkNear is VisitNear, but may also visit rules whose paths don't overlap. It returns the cost of the walk.
func (t *Trie) walkNear(r *Rule, found func(*Rule) (stop bool)) (steps int) {
	v := &victims{limit: 1, wide: true, wider: true, fold: r.Fold || r.Regex != nil}
	v.covers = func(d *candidate) bool {
		if found(d.rule) {
			v.limit = 0
		}
		return false
	}
	segments := r.Outline().Segments
	visit := func(g *group) {
		if g != nil && v.limit > 0 {
			v.node(g.exact, segments, false)
			v.node(g.folded, segments, true)
			g.expressions.each(v.list)
		}
	}
	for _, c := range places(r) {
		if c.host.kind() != exactHost {
			t.eachGroup(func(g *group) {
				v.visited++
				if c.host.covers(g.host) || g.host.covers(c.host) {
					visit(g)
				}
			})
			continue
		}
		for _, g := range t.covering(c.host) {
			visit(g)
		}
	}
	return v.visited
}

// sort replaces n.sorted with the sorted keys of the rules, and chooses the divider for them.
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

// valueSegments returns the middle parts of a rule's keys: a segment for each value of n.divider that the rule accepts. It returns
// only anySegment if the rule lists no values or too many. It does so too if the rule is subject to guards or reservations, because
// these apply even if the conditions differ.
func (n *Neighbors) valueSegments(r *Rule) []string {
	values := r.Conditions.valuesOf(n.divider)
	isTooMany := len(values) > 1 && len(values)*len(r.Hosts) > maxKeys
	if values == nil || isTooMany || r.Inherits() || r.Managed {
		return []string{string(rune(anySegment))}
	}
	return xslices.Map(values, url.QueryEscape)
}

// keyOf returns the key for a host pattern of r and one of r's valueSegments. It has the host pattern backwards, the value and the
// path, in lower case, and ends with anyRest or endOfPath. anySegment stands for the rest of a segment. For example, the host *.a.com,
// the value acme and the path /users/{id} have the key
//
//	moc.a.<anySegment>/acme/users/<anySegment>/<endOfPath>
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

// skipSegment returns what remains of each key after the segment at byte offset depth, sorted. It caches the result.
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

// afterSegment returns the part of key that begins at its first slash or anyRest, or "" if it has neither.
func afterSegment(key string) string {
	if i := strings.IndexAny(key, "/"+string(rune(anyRest))); i >= 0 {
		return key[i:]
	}
	return ""
}
