package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxDepth is the maximum nesting depth of maps and lists. The most complex type needs six.
const maxDepth = 32

// tree is a value of an input, independent of the input's format, with its position.
type tree struct {
	kind    kind
	unnamed bool    // an item of a series that was written after a comma, without a name
	omitted bool    // null, because nothing follows the name in YAML
	text    string  // of a scalar, without quotes and escapes
	entries []entry // of a dict, in the original order, including duplicates
	items   []*tree // of a list or a series; for a scalar with variables, the scalar as it was written
	at      place
}

type entry struct {
	name  string
	at    place
	value *tree
}

type kind uint8

const (
	null    kind = iota // treated like a missing value
	quoted              // a string
	plain               // a string, number or boolean, depending on the schema
	number              // a number
	boolean             // a boolean
	list
	dict
	series // the values of a shorthand field, which may be given more than once
)

func (k kind) String() string {
	switch k {
	case null:
		return "nothing"
	case number:
		return "a number"
	case boolean:
		return "true or false"
	case list:
		return "a list"
	case dict:
		return "fields"
	default:
		return "text"
	}
}

// place is a position in an input. Lines and columns count from 1, and columns count characters.
type place struct {
	source
	line, column int
}

// source identifies an input. file is its name, or "" if it is not a file. number is its index among inputs that
// are read together.
type source struct {
	file   string
	number int
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.number, q.number), cmp.Compare(p.line, q.line), cmp.Compare(p.column, q.column))
}

// maxValue is the maximum size of a value in bytes. Files may be larger.
const maxValue = 256 << 10

// syntaxError says why an input can't be parsed.
type syntaxError struct {
	at      place
	problem string
}

func (p place) errorf(problem string, args ...any) syntaxError {
	return syntaxError{p, fmt.Sprintf(problem, args...)}
}

// parsed converts the result of a parser.
func parsed(t *tree, errs []syntaxError) (_ *tree, faults Faults) {
	for _, e := range errs {
		faults = append(faults, e.at.fault("%s", e.problem))
	}
	return t, faults
}

func (p place) fault(problem string, args ...any) Fault {
	return Fault{Problem: fmt.Sprintf(problem, args...), File: p.file, Line: p.line, Column: p.column}
}

// written returns the value as written, shortened for a message. For a dict or a list it returns "".
func (t *tree) written() string {
	if t.kind == series && len(t.items) == 1 || t.isFilled() {
		return t.items[0].written()
	}
	return shorten(t.text)
}

// shorten shortens a text for a message, and removes a password from a URL.
func shorten(s string) string {
	const most = 64
	if strings.Contains(s, "@") {
		s = credentials.ReplaceAllString(s, "://***@")
	}
	if utf8.RuneCountInString(s) <= most {
		return s
	}
	return string([]rune(s)[:most]) + "…"
}

var credentials = regexp.MustCompile(`://[^/@\s]*@`)

// find returns the value at a path such as resilience.timeout or backends[1]. If it doesn't exist, find returns
// the last existing value on the path. The input may use other spellings of the names.
func (t *tree) find(path string) *tree {
	if i, rest, ok := index(path); ok {
		if item := t.item(i); item != nil {
			return item.find(rest)
		}
	}
	first, _, _ := strings.Cut(path, ".")
	first, _, _ = strings.Cut(first, "[")
	for _, e := range t.entries {
		if rest, ok := after(path, e.name); ok {
			return e.value.find(rest)
		}
		if rest, ok := after(path, first); ok && isSpellingOf(e.name, first) {
			return e.value.find(rest)
		}
	}
	return t
}

// index parses the number at the beginning of a path such as [1].name, and returns the rest.
func index(path string) (i int, rest string, ok bool) {
	digits, opened := strings.CutPrefix(path, "[")
	digits, rest, closed := strings.Cut(digits, "]")
	if !opened || !closed {
		return 0, "", false
	}
	i, err := strconv.Atoi(digits)
	return i, strings.TrimPrefix(rest, "."), err == nil
}

// item returns an item of a list or a series, or nil. It takes constant time, because every item of a long list
// may have a fault.
func (t *tree) item(i int) *tree {
	items := t.items
	if t.kind == series {
		items = flatten(items)
	}
	if i < 0 || i >= len(items) {
		return nil
	}
	return items[i]
}

// isSpellingOf reports whether a name in the input refers to a field.
func isSpellingOf(name, field string) bool {
	unit, ok := strings.CutPrefix(fold(name), fold(field))
	return ok && (unit == "" || strings.EqualFold(unit, millis) || strings.EqualFold(unit, seconds))
}

// after returns the rest of a path after a step. ok is false if the path doesn't begin with the step.
func after(path, step string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, step)
	switch {
	case !ok || step == "":
		return "", false
	case rest == "" || rest[0] == '[':
		return rest, true
	default:
		return strings.CutPrefix(rest, ".")
	}
}

// maxErrors is the number of errors after which a parser stops.
const maxErrors = 1000
