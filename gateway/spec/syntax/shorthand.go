package syntax

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxShorthand limits the length of a shorthand value, in bytes, because parsing takes quadratic time.
const maxShorthand = 16 << 10

// Shorthand parses fields on one line:
//
//	path=/booking/{**catch-all},backends=http://a:80,resilience.timeout:5s,methods=[GET,POST]
//
// A comma ends a field, and the first : or = ends its name. Dots separate the names of nested fields. A field is
// a list if it is given twice, is in brackets, or is followed by values without a name. Text in single or double
// quotes is taken literally. A backslash escapes any character in quotes, and a comma outside of quotes. A line
// without : and = is a single value.
func (s Source) Shorthand(data []byte) (*Tree, []Error) {
	r := shorthandReader{Source: s, text: strings.TrimSpace(string(data))}
	if faults := r.refuse(); faults != nil {
		return nil, faults
	}
	if !strings.ContainsAny(r.text, ":=,") {
		return &Tree{Kind: Plain, Text: r.text, At: r.position(0)}, nil
	}
	root := &Tree{Kind: Dict, At: r.position(0)}
	for more := true; more; more = r.take(',') && r.rest() != "" { // a trailing comma is allowed
		r.field(root)
	}
	return root, r.faults
}

type shorthandReader struct {
	Source
	text   string
	pos    int
	last   *Tree // the values of the last field
	faults []Error
}

func (r *shorthandReader) position(pos int) Position {
	return Position{Source: r.Source, Line: 1, Column: 1 + utf8.RuneCountInString(r.text[:pos])}
}

func (r *shorthandReader) fault(pos int, problem string, args ...any) {
	r.faults = append(r.faults, r.position(pos).errorf(problem, args...))
}

func (r *shorthandReader) refuse() []Error {
	i := strings.IndexByte(r.text, '\n')
	switch {
	case i >= 0:
		return []Error{r.position(i).errorf("shorthand is one line: write YAML or JSON instead")}
	case strings.HasPrefix(r.text, "{"):
		return []Error{r.position(0).errorf("is JSON, but shorthand was expected: name=value,name=value")}
	case len(r.text) > maxShorthand:
		return []Error{r.position(0).errorf("shorthand of %d bytes is longer than %d: write JSON instead", len(r.text), maxShorthand)}
	default:
		return nil
	}
}

func (r *shorthandReader) rest() string { return r.text[r.pos:] }

func (r *shorthandReader) spaces() {
	r.pos = len(r.text) - len(strings.TrimLeft(r.rest(), " \t"))
}

func (r *shorthandReader) take(c byte) bool {
	if r.pos < len(r.text) && r.text[r.pos] == c {
		r.pos++
		return true
	}
	return false
}

func (r *shorthandReader) field(root *Tree) {
	r.spaces()
	start := r.pos
	end := strings.IndexAny(r.rest(), ":=,")
	if r.last != nil && isValueAlone(r.rest(), end) {
		item := r.value(",", "")
		item.Unnamed = true
		r.last.Items = append(r.last.Items, item)
		return
	}
	if end < 0 || r.rest()[end] == ',' {
		r.skip()
		r.fault(start, "expected name=value, not %q", Shorten(r.text[start:r.pos]))
		return
	}
	name := strings.TrimRight(r.rest()[:end], " \t")
	r.pos += end + 1
	r.spaces()
	hasObjects, before := strings.HasPrefix(r.rest(), "[{"), len(r.faults)
	value := r.value(",", "")
	if hasObjects && len(r.faults) > before {
		r.faults = r.faults[:before]
		r.fault(start, "the shorthand has no lists of fields: write the whole value in JSON, as in %s", NestedJSON(Shorten(name), "[{…}]"))
		r.pos = len(r.text) // the end of the list is unknown
	}
	r.put(root, name, start, value)
}

// isValueAlone reports whether text begins with a value that has no name, such as GET,
// http://a:80, 10.0.0.5:80 or fd00::/8. If there is a name, it ends at end.
func isValueAlone(text string, end int) bool {
	switch {
	case text == "" || end == 0:
		return false
	case end < 0 || text[end] == ',':
		return true
	default:
		behind := text[end:]
		return text[0] >= '0' && text[0] <= '9' || strings.HasPrefix(behind, "://") || strings.HasPrefix(behind, "::")
	}
}

func (r *shorthandReader) skip() {
	if i := strings.IndexByte(r.rest(), ','); i >= 0 {
		r.pos += i
		return
	}
	r.pos = len(r.text)
}

// value reads a value up to one of the characters in end. Unless inside is set, a value in brackets is a list.
func (r *shorthandReader) value(end, inside string) *Tree {
	switch {
	case r.pos == len(r.text):
		return &Tree{Kind: Plain, At: r.position(r.pos)}
	case r.text[r.pos] == '[' && inside == "":
		return r.list()
	case r.text[r.pos] == '"' || r.text[r.pos] == '\'':
		return r.quoted(end)
	default:
		return r.plain(end)
	}
}

func (r *shorthandReader) list() *Tree {
	t := &Tree{Kind: List, At: r.position(r.pos)}
	start := r.pos
	r.pos++
	r.spaces()
	if r.take(']') {
		r.ends("]", ",")
		return t
	}
	for more := true; more; more = r.take(',') {
		r.spaces()
		t.Items = append(t.Items, r.value(",]", "["))
	}
	if !r.take(']') {
		r.fault(start, "list without its closing ]")
		return t
	}
	r.ends("]", ",")
	return t
}

func (r *shorthandReader) quoted(end string) *Tree {
	start, quote := r.pos, r.text[r.pos]
	var b strings.Builder
	for r.pos++; r.pos < len(r.text); r.pos++ {
		switch c := r.text[r.pos]; {
		case c == quote:
			r.pos++
			r.ends("closing quote", end)
			return &Tree{Kind: Quoted, Text: b.String(), At: r.position(start)}
		case c == '\\' && r.pos+1 < len(r.text) && (r.text[r.pos+1] == quote || r.text[r.pos+1] == '\\'):
			r.pos++
			b.WriteByte(r.text[r.pos])
		default:
			b.WriteByte(c)
		}
	}
	r.fault(start, "text without its closing %c", quote)
	return &Tree{Kind: Quoted, At: r.position(start)}
}

func (r *shorthandReader) ends(what, end string) {
	r.spaces()
	if r.pos < len(r.text) && !strings.ContainsRune(end, rune(r.text[r.pos])) {
		r.fault(r.pos, "expected a comma after the %s", what)
		r.skip()
	}
}

// plain reads a string without quotes. It may contain brackets, for example around an IPv6 address.
func (r *shorthandReader) plain(end string) *Tree {
	start, open := r.pos, 0
	var b strings.Builder
	for ; r.pos < len(r.text); r.pos++ {
		c := r.text[r.pos]
		if c == '\\' && strings.HasPrefix(r.text[r.pos+1:], ",") {
			r.pos++
			b.WriteByte(',')
			continue
		}
		if open == 0 && strings.IndexByte(end, c) >= 0 || c == ',' {
			break
		}
		switch c {
		case '[':
			open++
		case ']':
			open--
		}
		b.WriteByte(c)
	}
	return &Tree{Kind: Plain, Text: strings.TrimRight(b.String(), " \t"), At: r.position(start)}
}

func (r *shorthandReader) put(root *Tree, name string, pos int, value *Tree) {
	steps := strings.Split(name, ".")
	if len(steps) > maxDepth {
		r.fault(pos, "nested deeper than %d levels", maxDepth)
		return
	}
	at, parent := r.position(pos), root
	for _, step := range steps[:len(steps)-1] {
		e := parent.Own(step, at, Dict)
		if e.Kind != Dict {
			r.fault(pos, "%q cannot have fields of its own: it was given a value before", step)
			return
		}
		parent = e
	}
	leaf := parent.Own(steps[len(steps)-1], at, Series)
	if leaf.Kind != Series {
		r.fault(pos, "%q cannot be a value: it was given fields before", name)
		return
	}
	leaf.Items = append(leaf.Items, value)
	r.last = leaf
}

// Own returns the value of the entry with exactly this name, and creates the entry if necessary.
func (t *Tree) Own(name string, at Position, k Kind) *Tree {
	for _, e := range t.Entries {
		if e.Name == name {
			return e.Value
		}
	}
	value := &Tree{Kind: k, At: at}
	t.Entries = append(t.Entries, Entry{name, at, value})
	return value
}

// NestedJSON returns the JSON that has a value at a path.
func NestedJSON(path, value string) string {
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		value = fmt.Sprintf("{%q: %s}", name, value)
	}
	return value
}

// IsShorthand reports whether t was written in shorthand. After a merge, that refers to its last change.
func (t *Tree) IsShorthand() bool {
	if t.Kind == Dict && len(t.Entries) > 0 {
		return t.Entries[len(t.Entries)-1].Value.IsShorthand()
	}
	return t.Kind == Series
}
