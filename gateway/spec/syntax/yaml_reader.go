package syntax

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"
)

// yamlReader builds a tree from the tokens of one document. The column of an entry
// shows which block it belongs to, as in YAML 1.2 §8.2. Reading stops at the first
// fault, because the meaning of what follows a broken structure is uncertain.
type yamlReader struct {
	Source
	tokens  token.Tokens
	pos     int
	fault   *Error
	anchors map[string]*Tree
}

func (r *yamlReader) document() *Tree {
	t := r.block(r.position(r.next()), 1, 0)
	if tk := r.next(); tk != nil {
		r.fail(tk, "%s", r.misplaced(tk))
	}
	return t
}

// fail records a fault and skips all remaining tokens.
func (r *yamlReader) fail(tk *token.Token, problem string, args ...any) {
	f := r.position(tk).errorf("not valid YAML: "+problem, args...)
	r.fault, r.pos = &f, len(r.tokens)
}

func (r *yamlReader) peek(ahead int) *token.Token {
	if i := r.pos + ahead; i < len(r.tokens) {
		return r.tokens[i]
	}
	return nil
}

func (r *yamlReader) next() *token.Token { return r.peek(0) }

func (r *yamlReader) take(t token.Type) bool {
	if tk := r.next(); tk == nil || tk.Type != t {
		return false
	}
	r.pos++
	return true
}

// names reports whether the token at position ahead is the name of an entry.
func (r *yamlReader) names(ahead int) bool {
	tk, colon := r.peek(ahead), r.peek(ahead+1)
	return tk != nil && isScalar(tk.Type) && colon != nil && colon.Type == token.MappingValueType
}

// block reads the value that begins with the next token, if that token is in column
// least or further right. Otherwise the value is null. A map or list gets the place at,
// so that messages point to its name if it has one.
func (r *yamlReader) block(at Position, least, depth int) *Tree {
	tk := r.next()
	switch {
	case tk == nil || tk.Position.Column < least:
		return &Tree{Kind: Null, Omitted: true, At: at}
	case depth > maxDepth:
		r.tooDeep(tk)
		return &Tree{Kind: Null, At: at}
	case tk.Type == token.SequenceEntryType:
		return r.blockList(at, tk.Position.Column, depth)
	case tk.Type == token.AnchorType:
		return r.anchored(func() *Tree { return r.block(at, least, depth) })
	case r.names(0):
		return r.blockDict(at, tk.Position.Column, depth)
	default:
		return r.inline(at, depth)
	}
}

func (r *yamlReader) tooDeep(tk *token.Token) {
	f := r.position(tk).errorf("nested deeper than %d levels", maxDepth)
	r.fault, r.pos = &f, len(r.tokens)
}

func (r *yamlReader) blockDict(at Position, column, depth int) *Tree {
	t := &Tree{Kind: Dict, At: at}
	for r.names(0) && r.next().Position.Column == column {
		name, colon := r.next(), r.peek(1)
		if name.Position.Line != colon.Position.Line {
			r.fail(name, "%s", overLines(name.Value))
			break
		}
		r.pos += 2
		here := r.position(name)
		t.Entries = append(t.Entries, Entry{entryName(name), here, r.valueOf(colon, here, column, depth)})
		if !r.endsLine(column) {
			break
		}
	}
	return t
}

// valueOf reads the value after a name: on the same line, or below it with more
// indentation. Only a list may begin in the same column as the name.
func (r *yamlReader) valueOf(colon *token.Token, at Position, column, depth int) *Tree {
	tk := r.next()
	switch {
	case tk == nil:
	case tk.Position.Line == colon.Position.Line && (r.names(0) || tk.Type == token.SequenceEntryType):
		r.fail(tk, "%s", r.secondOnLine())
	case tk.Type == token.AnchorType && tk.Position.Column > column:
		return r.anchored(func() *Tree { return r.valueOf(colon, at, column, depth) })
	case tk.Position.Line == colon.Position.Line:
		return r.inline(at, depth+1)
	case tk.Type == token.SequenceEntryType && tk.Position.Column == column:
		return r.blockList(at, column, depth+1)
	}
	return r.block(at, column+1, depth+1)
}

// secondOnLine returns why the next token can't follow a name and its value on the same line.
func (r *yamlReader) secondOnLine() string {
	switch tk := r.next(); {
	case tk.Type == token.SequenceEntryType:
		return "a list begins on the line below its name"
	case tk.Position.Line != r.peek(1).Position.Line:
		return overLines(tk.Value)
	default:
		return `a second ": " on one line: put text that contains one in quotes`
	}
}

func (r *yamlReader) blockList(at Position, column, depth int) *Tree {
	t := &Tree{Kind: List, At: at}
	for tk := r.next(); tk != nil && tk.Type == token.SequenceEntryType && tk.Position.Column == column; tk = r.next() {
		r.pos++
		here := r.position(tk)
		if item := r.next(); item != nil && item.Position.Column > column {
			here = r.position(item)
		}
		t.Items = append(t.Items, r.block(here, column+1, depth+1))
		if !r.endsLine(column) {
			break
		}
	}
	return t
}

// endsLine checks that an entry of a block is followed only by another entry, of the
// same block or of an outer one.
func (r *yamlReader) endsLine(column int) bool {
	tk := r.next()
	if tk == nil {
		return false
	}
	if tk.Position.Column > column {
		r.fail(tk, "%s", r.misplaced(tk))
		return false
	}
	return true
}

func (r *yamlReader) misplaced(tk *token.Token) string {
	before := r.peek(-1)
	switch {
	case tk.Type == token.MappingValueType && before != nil && before.Position.Line != tk.Position.Line:
		return overLines(before.Value)
	case before != nil && before.Position.Line == tk.Position.Line:
		return fmt.Sprintf("%q follows a complete value: put text in quotes", Shorten(tk.Value))
	case MissingSpace(tk.Value) != "":
		return MissingSpace(tk.Value)
	default:
		return fmt.Sprintf("%q does not match the entries above it: use the same indentation, and write name: value, or - value in a list", Shorten(tk.Value))
	}
}

// overLines describes the fault of a name that continues on a second line: the first
// line has no colon of its own, or is indented less.
func overLines(text string) string {
	if hint := MissingSpace(text); hint != "" {
		return hint
	}
	return "a value continues on the next line, which has its own name: indent both lines equally"
}

// colonAlone matches name:value, which YAML reads as one text.
var colonAlone = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9_-]*:)[^\s/]|^([A-Za-z][A-Za-z0-9_-]*:)/[^/]`)

// MissingSpace returns advice for a text such as name:value, which lacks a space after the colon.
func MissingSpace(text string) string {
	found := colonAlone.FindStringSubmatch(text)
	if found == nil {
		return ""
	}
	name := found[1] + found[2]
	if r, _ := utf8.DecodeRuneInString(text[len(name):]); unicode.IsSpace(r) {
		return fmt.Sprintf("write a space after %q, where %U stands, which only looks like one", name, r)
	}
	return fmt.Sprintf("write a space after %q", name)
}

// inline reads a scalar, or a list or map in brackets.
func (r *yamlReader) inline(at Position, depth int) *Tree {
	tk := r.next()
	switch {
	case tk == nil:
		return &Tree{Kind: Null, At: at}
	case depth > maxDepth:
		r.tooDeep(tk)
	case tk.Type == token.AnchorType:
		return r.anchored(func() *Tree { return r.inline(at, depth) })
	case tk.Type == token.AliasType:
		return r.alias()
	case tk.Type == token.MappingStartType:
		return r.flowDict(at, depth)
	case tk.Type == token.SequenceStartType:
		return r.flowList(at, depth)
	case tk.Type == token.LiteralType || tk.Type == token.FoldedType:
		return r.blockText()
	case isScalar(tk.Type):
		r.pos++
		return r.scalar(tk, at)
	default:
		r.fail(tk, "%q is not the beginning of a value", Shorten(tk.Value))
	}
	return &Tree{Kind: Null, At: at}
}

func (r *yamlReader) blockText() *Tree {
	t := &Tree{Kind: Quoted, At: r.position(r.next())}
	r.pos++
	if text := r.next(); text != nil && text.Type == token.StringType {
		t.Text = text.Value
		r.pos++
	}
	return t
}

func (r *yamlReader) scalar(tk *token.Token, at Position) *Tree {
	switch tk.Type {
	case token.NullType, token.ImplicitNullType:
		return &Tree{Kind: Null, At: at}
	case token.SingleQuoteType, token.DoubleQuoteType:
		return &Tree{Kind: Quoted, Text: tk.Value, At: r.position(tk)}
	default:
		return &Tree{Kind: Plain, Text: tk.Value, At: r.position(tk)}
	}
}

func (r *yamlReader) flowDict(at Position, depth int) *Tree {
	t := &Tree{Kind: Dict, At: at}
	open := r.next()
	r.pos++
	for !r.take(token.MappingEndType) {
		name := r.next()
		if name == nil || !isScalar(name.Type) {
			r.unclosed(open, name)
			return t
		}
		r.pos++
		here := r.position(name)
		t.Entries = append(t.Entries, Entry{entryName(name), here, r.flowValue(here, depth)})
		if !r.separated(open, token.MappingEndType) {
			return t
		}
	}
	return t
}

// flowValue reads the value after a name in brackets. If there is no colon, the value is null.
func (r *yamlReader) flowValue(at Position, depth int) *Tree {
	if !r.take(token.MappingValueType) {
		return &Tree{Kind: Null, At: at}
	}
	r.join()
	if tk := r.next(); tk != nil && (tk.Type == token.CollectEntryType || tk.Type == token.MappingEndType || tk.Type == token.SequenceEndType) {
		return &Tree{Kind: Null, At: at}
	}
	return r.inline(at, depth+1)
}

func (r *yamlReader) flowList(at Position, depth int) *Tree {
	t := &Tree{Kind: List, At: at}
	open := r.next()
	r.pos++
	for !r.take(token.SequenceEndType) {
		r.join()
		item := r.next()
		if item == nil {
			r.unclosed(open, item)
			return t
		}
		here := r.position(item)
		if r.names(0) { // a map with one entry, written without braces
			r.pos++
			value := &Tree{Kind: Dict, At: here, Entries: []Entry{{entryName(item), here, r.flowValue(here, depth+1)}}}
			t.Items = append(t.Items, value)
		} else {
			t.Items = append(t.Items, r.inline(here, depth+1))
		}
		if !r.separated(open, token.SequenceEndType) {
			return t
		}
	}
	return t
}

// separated reads the comma after an entry in brackets, and reports whether the entry ends properly. The comma
// is optional after the last entry.
func (r *yamlReader) separated(open *token.Token, end token.Type) bool {
	if tk := r.next(); r.take(token.CollectEntryType) || tk != nil && tk.Type == end {
		return true
	} else if r.fault == nil {
		r.unclosed(open, tk)
	}
	return false
}

func (r *yamlReader) unclosed(open, tk *token.Token) {
	if tk == nil {
		r.fail(open, "%s without its closing bracket", open.Value)
		return
	}
	if before := r.peek(-1); tk.Type == token.MappingStartType && before != nil && strings.HasPrefix(before.Value, "/") {
		r.fail(tk, "%s", quoteTemplate)
		return
	}
	r.fail(tk, "%q is not expected here, within the %s of line %d", Shorten(tk.Value), open.Value, open.Position.Line)
}

// join merges the tokens of a plain text in brackets that the library split at a colon
// without a space after it, as in [http://127.0.0.1:80] (YAML 1.2 §7.3.3).
func (r *yamlReader) join() {
	for {
		tk, colon, rest := r.next(), r.peek(1), r.peek(2)
		if tk == nil || colon == nil || rest == nil || colon.Type != token.MappingValueType ||
			!isPlain(tk.Type) || !isPlain(rest.Type) || colon.Position.Line != rest.Position.Line ||
			rest.Position.Column != colon.Position.Column+1 {
			return
		}
		whole := *tk
		whole.Type, whole.Value = token.StringType, tk.Value+":"+rest.Value
		r.pos += 2
		r.tokens[r.pos] = &whole
	}
}

func isScalar(t token.Type) bool {
	return isPlain(t) || t == token.SingleQuoteType || t == token.DoubleQuoteType || t == token.MergeKeyType
}

func isPlain(t token.Type) bool {
	switch t {
	case token.StringType, token.NullType, token.ImplicitNullType, token.BoolType, token.InfinityType, token.NanType,
		token.IntegerType, token.BinaryIntegerType, token.OctetIntegerType, token.HexIntegerType, token.FloatType:
		return true
	default:
		return false
	}
}
