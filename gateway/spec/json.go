package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"
)

// json parses a JSON document. encoding/json checks the syntax. This reader additionally refuses what
// encoding/json silently accepts, such as half a surrogate pair and deep nesting. Duplicate names are kept in
// the tree and refused by the decoder.
func (s source) json(data []byte) (*tree, []syntaxError) { return s.jsonInto(nil, data) }

// jsonInto is like json, but stores the tree in buffer, which may be nil.
func (s source) jsonInto(buffer *treeBuffer, data []byte) (*tree, []syntaxError) {
	r := jsonReader{buffer: buffer, data: data, cursor: cursor{place: place{s, 1, 1}}}
	if !json.Valid(data) {
		r.data = StrictJSON(data)
		if err := json.Unmarshal(r.data, new(json.RawMessage)); err != nil {
			return nil, []syntaxError{r.invalid(err)}
		}
	}
	t := r.value(r.next(), 0)
	return t, r.faults
}

// jsonReader builds the tree of valid JSON. The tokens of json.Decoder would take several times as long.
type jsonReader struct {
	buffer *treeBuffer
	data   []byte
	read   int // number of bytes
	faults []syntaxError
	cursor
}

func (r *jsonReader) invalid(err error) syntaxError {
	offset := len(r.data)
	if e := new(json.SyntaxError); errors.As(err, &e) && int(e.Offset) < len(r.data) {
		offset = max(0, int(e.Offset)-1)
	}
	problem := strings.TrimPrefix(err.Error(), "json: ")
	if namesWithoutQuotes.Match(r.data) {
		problem = "its names have no quotes" + r.shorthandHint()
	}
	if r.file != "" && startsAsYAML.Match(r.data) {
		problem = "this looks like YAML, whose files end in .yaml"
	}
	return r.seek(r.data, offset).errorf("not valid JSON: %s", problem)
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
	if r.file != "" || fields == nil {
		return ""
	}
	var parts []string
	for part := range strings.SplitSeq(string(fields[1]), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), ":")
		parts = append(parts, name+"="+strings.TrimSpace(value))
	}
	return ", which PowerShell removes: write " + shorten(strings.Join(parts, ","))
}

// next skips to the next token, and returns its position.
func (r *jsonReader) next() place {
	for jsonSeparators[r.data[r.read]] {
		r.read++
	}
	return r.seek(r.data, r.read)
}

var jsonSeparators = newCharSet(" \t\r\n,:")

// value reads one value. at is its position or, if it has a name, the position of the name. It is used for
// containers and null.
func (r *jsonReader) value(at place, depth int) *tree {
	here := r.next()
	switch token := r.token(); token[0] {
	case '{', '[':
		return r.container(token[0], at, depth+1)
	case '"':
		return r.buffer.node(tree{kind: quoted, text: r.unquote(token, here), at: here})
	case 't', 'f':
		return r.buffer.node(tree{kind: boolean, text: string(token), at: here})
	case 'n':
		return r.buffer.node(tree{kind: null, at: at})
	default:
		return r.buffer.node(tree{kind: number, text: string(token), at: here})
	}
}

func (r *jsonReader) container(open byte, at place, depth int) *tree {
	if depth > maxDepth {
		r.faults = append(r.faults, at.errorf("nested deeper than %d levels", maxDepth))
		r.skip()
		return r.buffer.node(tree{kind: null, at: at})
	}
	t := r.buffer.node(tree{kind: list, at: at})
	if open == '{' {
		t.kind, t.entries = dict, r.buffer.entryList()
	}
	for here := r.next(); !closesJSON(r.data[r.read]); here = r.next() {
		if t.kind == list {
			t.items = append(t.items, r.value(here, depth))
			continue
		}
		name := r.unquote(r.token(), here)
		t.entries = append(t.entries, entry{name, here, r.value(here, depth)})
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

func (r *jsonReader) unquote(token []byte, at place) string {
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

// cursor converts increasing offsets to positions.
type cursor struct {
	place
	offset int
}

func (c *cursor) seek(data []byte, offset int) place {
	for passed := data[c.offset:offset]; len(passed) > 0; {
		r, size := utf8.DecodeRune(passed)
		c.column++
		if r == '\n' {
			c.line, c.column = c.line+1, 1
		}
		passed = passed[size:]
	}
	c.offset = offset
	return c.place
}
