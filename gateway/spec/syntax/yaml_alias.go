package syntax

import (
	"cmp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/token"
)

// mergeKey is the name of the entry << until Expand replaces it. It is not UTF-8, so no name in quotes is equal to it.
const mergeKey = "\xff"

func entryName(tk *token.Token) string {
	if tk.Type != token.MergeKeyType {
		return tk.Value
	}
	if name := strings.TrimSpace(tk.Origin); name != "<<" { // the library also takes a<< for a merge key
		return name
	}
	return mergeKey
}

// label reads & or *, and the name after it.
func (r *yamlReader) label() (sign *token.Token, name string) {
	sign, text := r.next(), r.peek(1)
	if text == nil || !isPlain(text.Type) || text.Position.Line != sign.Position.Line {
		r.fail(sign, "%s needs a name: put a text that begins with it in quotes", sign.Value)
		return sign, ""
	}
	if strings.Contains(strings.TrimSpace(text.Origin), "\t") { // the library takes the next word for a part of the name
		r.fail(sign, "write a space after the name, not a tab")
		return sign, ""
	}
	r.pos += 2
	return sign, text.Value
}

// anchored reads an anchor, and then its value with read.
func (r *yamlReader) anchored(read func() *Tree) *Tree {
	sign, name := r.label()
	r.join()
	if tk := r.next(); tk != nil {
		onName := r.names(0) && tk.Position.Line == sign.Position.Line
		if onName || tk.Type == token.AnchorType || tk.Type == token.AliasType {
			r.fail(sign, "an anchor must be followed by a value, or by fields on the next line")
		}
	}
	delete(r.anchors, name) // so that no value contains itself
	t := read()
	r.anchors[name] = t
	return t
}

func (r *yamlReader) alias() *Tree {
	sign, name := r.label()
	if r.anchors[name] == nil && r.fault == nil {
		r.fail(sign, "no value above it in this file has the anchor %q: define it first, or put a text that begins with * in quotes", Shorten(name))
	}
	return &Tree{Kind: alias, Items: []*Tree{r.anchors[name]}, At: r.position(sign)}
}

// Budget is what aliases may still add to a file.
type Budget struct{ Values, Bytes int }

// Expand replaces the aliases in t with copies, and the merge keys with their fields. It subtracts the copies from the
// budget, and makes none if they exceed it.
func (b *Budget) Expand(t *Tree) []Error {
	if faults := b.spend(t, 0, 0); faults != nil {
		return faults
	}
	return t.expand()
}

// children yields the values directly inside t. Items have no names.
func (t *Tree) children(yield func(string, *Tree) bool) {
	for _, e := range t.Entries {
		if !yield(e.Name, e.Value) {
			return
		}
	}
	for _, item := range t.Items {
		if !yield("", item) {
			return
		}
	}
}

// spend counts the values that aliases lead to. aliasLine is the line of the outermost alias above t, or 0.
func (b *Budget) spend(t *Tree, aliasLine, depth int) []Error {
	if t.Kind == alias {
		aliasLine = cmp.Or(aliasLine, t.At.Line)
	} else {
		depth++
	}
	for name, child := range t.children {
		if aliasLine > 0 {
			b.Values--
			b.Bytes -= len(name) + len(child.Text)
			if b.Values < 0 || b.Bytes < 0 || depth > maxDepth {
				at := child.At
				at.AliasLine = aliasLine
				return []Error{at.errorf("with their aliases expanded, the files exceed a limit: 5 million values, 64 MiB each, 128 MiB together, or %d levels", maxDepth)}
			}
		}
		if faults := b.spend(child, aliasLine, depth); faults != nil {
			return faults
		}
	}
	return nil
}

// expand works in the order of the file, so the value of an anchor is complete before it is copied.
func (t *Tree) expand() []Error {
	if t.Kind == alias {
		*t = *t.Items[0].copyFor(t.At.Line)
		t.Replaced = nil // that belongs to the anchor's field
		return nil
	}
	for _, child := range t.children {
		if faults := child.expand(); faults != nil {
			return faults
		}
	}
	return t.merge()
}

// copyFor returns a deep copy, because the decoder replaces variables in place, and not in all fields.
func (t *Tree) copyFor(aliasLine int) *Tree {
	c := *t
	c.At.AliasLine = aliasLine
	c.Entries, c.Items = nil, nil
	for _, e := range t.Entries {
		e.At.AliasLine = aliasLine
		e.Value = e.Value.copyFor(aliasLine)
		c.Entries = append(c.Entries, e)
	}
	for _, item := range t.Items {
		c.Items = append(c.Items, item.copyFor(aliasLine))
	}
	return &c
}

// merge replaces the merge key of t. The fields of t win, and then the fields of earlier maps (yaml.org/type/merge.html).
func (t *Tree) merge() []Error {
	i := slices.IndexFunc(t.Entries, func(e Entry) bool { return e.Name == mergeKey })
	if i < 0 {
		return nil
	}
	merged := t.Entries[i].Value
	sources := []*Tree{{Kind: Dict, Entries: slices.Delete(t.Entries, i, i+1)}, merged}
	if merged.Kind == List {
		sources = append(sources[:1], merged.Items...)
	}
	t.Entries = nil
	winners := map[string]*Tree{}
	for _, source := range sources {
		if source.Kind != Dict {
			return []Error{source.At.errorf("<< needs fields, not %s", source.Kind)}
		}
		first := len(t.Entries)
		for _, e := range source.Entries {
			switch winner := winners[e.Name]; {
			case e.Name == mergeKey:
				return []Error{e.At.errorf("<< is given twice: write a list, as in <<: [*first, *second]")}
			case winner != nil:
				winner.Replaced = e.Value
			default:
				t.Entries = append(t.Entries, e)
			}
		}
		for _, e := range t.Entries[first:] { // only now, so that a name which one map repeats stays a fault
			winners[e.Name] = e.Value
		}
	}
	return nil
}
