package syntax

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"
)

// JSON parses a JSON document. encoding/json checks the syntax. This reader additionally refuses what
// encoding/json silently accepts, such as half a surrogate pair and deep nesting. Duplicate names are kept in
// the tree and refused by the decoder.
func (s Source) JSON(data []byte) (*Tree, []Error) { return s.JSONInto(nil, data) }

// JSONInto is like json, but stores the tree in buffer, which may be nil.
func (s Source) JSONInto(buffer *TreeBuffer, data []byte) (*Tree, []Error) {
	r := jsonReader{buffer: buffer, data: data, Cursor: Cursor{Position: Position{Source: s, Line: 1, Column: 1}}}
	if !json.Valid(data) {
		r.data = StrictJSON(data)
		if err := json.Unmarshal(r.data, new(json.RawMessage)); err != nil {
			return nil, []Error{r.invalid(err)}
		}
	}
	t := r.value(r.next(), 0)
	return t, r.faults
}

// jsonReader builds the tree of valid JSON. The tokens of json.Decoder would take several times as long.
type jsonReader struct {
	buffer *TreeBuffer
	data   []byte
	read   int // number of bytes
	faults []Error
	Cursor
}

func (r *jsonReader) invalid(err error) Error {
	offset := len(r.data)
	if e := new(json.SyntaxError); errors.As(err, &e) && int(e.Offset) < len(r.data) {
		offset = max(0, int(e.Offset)-1)
	}
	problem := strings.TrimPrefix(err.Error(), "json: ")
	if namesWithoutQuotes.Match(r.data) {
		problem = "its names have no quotes" + r.shorthandHint()
	}
	if r.File != "" && startsAsYAML.Match(r.data) {
		problem = "this looks like YAML, whose files end in .yaml"
	}
	return r.Seek(r.data, offset).errorf("not valid JSON: %s", problem)
}

var (
	namesWithoutQuotes = regexp.MustCompile(`^\s*\{\s*[A-Za-z_][A-Za-z0-9_.-]*\s*:`)
	startsAsYAML       = regexp.MustCompile(`^\s*(#.*\s+|---\s+)*[A-Za-z_][A-Za-z0-9_-]*:\s`)
	flatFields         = regexp.MustCompile(`^\s*\{([^{}\[\]"]*)\}\s*$`)
)

// shorthandHint helps users whose shell removed the quotes from their JSON. It shows
// the same value in shorthand, which needs no quotes.
func (r *jsonReader) shorthandHint() string {
	fields := flatFields.FindSubmatch(r.data)
	if r.File != "" || fields == nil {
		return ""
	}
	var parts []string
	for part := range strings.SplitSeq(string(fields[1]), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), ":")
		parts = append(parts, name+"="+strings.TrimSpace(value))
	}
	return ", which PowerShell removes: write " + Shorten(strings.Join(parts, ","))
}

// next skips to the next token, and returns its position.
func (r *jsonReader) next() Position {
	for jsonSeparators[r.data[r.read]] {
		r.read++
	}
	return r.Seek(r.data, r.read)
}

var jsonSeparators = NewCharSet(" \t\r\n,:")

// value reads one value. at is its position or, if it has a name, the position of the name. It is used for
// containers and null.
func (r *jsonReader) value(at Position, depth int) *Tree {
	here := r.next()
	switch token := r.token(); token[0] {
	case '{', '[':
		return r.container(token[0], at, depth+1)
	case '"':
		return r.buffer.node(Tree{Kind: Quoted, Text: r.unquote(token, here), At: here})
	case 't', 'f':
		return r.buffer.node(Tree{Kind: Boolean, Text: string(token), At: here})
	case 'n':
		return r.buffer.node(Tree{Kind: Null, At: at})
	default:
		return r.buffer.node(Tree{Kind: Number, Text: string(token), At: here})
	}
}

func (r *jsonReader) container(open byte, at Position, depth int) *Tree {
	if depth > maxDepth {
		r.faults = append(r.faults, at.errorf("nested deeper than %d levels", maxDepth))
		r.skip()
		return r.buffer.node(Tree{Kind: Null, At: at})
	}
	t := r.buffer.node(Tree{Kind: List, At: at})
	if open == '{' {
		t.Kind, t.Entries = Dict, r.buffer.entryList()
	}
	for here := r.next(); !closesJSON(r.data[r.read]); here = r.next() {
		if t.Kind == List {
			t.Items = append(t.Items, r.value(here, depth))
			continue
		}
		name := r.unquote(r.token(), here)
		t.Entries = append(t.Entries, Entry{name, here, r.value(here, depth)})
	}
	r.token()
	return t
}

// skip reads to the end of the container that has just begun.
func (r *jsonReader) skip() {
	for open := 1; open > 0; {
		r.next()
		switch r.token()[0] {
		case '{', '[':
			open++
		case '}', ']':
			open--
		}
	}
}

func closesJSON(c byte) bool { return c == '}' || c == ']' }

// token reads the token that next has found.
func (r *jsonReader) token() []byte {
	rest, end := r.data[r.read:], 1
	switch rest[0] {
	case '{', '[', '}', ']':
	case '"':
		for ; rest[end] != '"'; end++ {
			if rest[end] == '\\' {
				end++
			}
		}
		end++
	default:
		for end < len(rest) && !jsonSeparators[rest[end]] && !closesJSON(rest[end]) {
			end++
		}
	}
	r.read += end
	return rest[:end]
}

func (r *jsonReader) unquote(token []byte, at Position) string {
	if bytes.IndexByte(token, '\\') < 0 && utf8.Valid(token) {
		return string(token[1 : len(token)-1])
	}
	var text string
	_ = json.Unmarshal(token, &text) // the syntax has been checked
	if strings.ContainsRune(text, utf8.RuneError) && bytes.Contains(bytes.ToLower(token), []byte(`\ud`)) {
		r.faults = append(r.faults, at.errorf(`\u escape that is half of a surrogate pair`))
	}
	return text
}

// Cursor converts increasing offsets to positions.
type Cursor struct {
	Position
	offset int
}

func (c *Cursor) Seek(data []byte, offset int) Position {
	for passed := data[c.offset:offset]; len(passed) > 0; {
		r, size := utf8.DecodeRune(passed)
		c.Column++
		if r == '\n' {
			c.Line, c.Column = c.Line+1, 1
		}
		passed = passed[size:]
	}
	c.offset = offset
	return c.Position
}
