// Package syntax parses YAML, JSON and shorthand into one kind of tree, with the position of each value. Package spec decodes it.
package syntax

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxDepth is the maximum nesting depth of maps and lists. The most complex type needs six.
const maxDepth = 32

// Tree is a value of an input, independent of the input's format, with its position.
type Tree struct {
	Kind    Kind
	Unnamed bool    // an item of a series that was written after a comma, without a name
	Omitted bool    // null, because nothing follows the name in YAML
	Text    string  // of a scalar, without quotes and escapes
	Entries []Entry // of a dict, in the original order, including duplicates
	Items   []*Tree // of a list or a series; for a scalar with variables, the scalar as it was written
	At      Position
	// Replaced is the value that a merge key would have given the field, or nil.
	Replaced *Tree
}

// Entry is a field of a dict.
type Entry struct {
	Name  string
	At    Position
	Value *Tree
}

// Kind says how a value was written.
type Kind uint8

const (
	Null    Kind = iota // treated like a missing value
	Quoted              // a string
	Plain               // a string, number or boolean, depending on the schema
	Number              // a number
	Boolean             // a boolean
	List
	Dict
	Series // the values of a shorthand field, which may be given more than once
	alias  // stands for its only item, until Expand replaces it
)

func (k Kind) String() string {
	switch k {
	case Null:
		return "nothing"
	case Number:
		return "a number"
	case Boolean:
		return "true or false"
	case List:
		return "a list"
	case Dict:
		return "fields"
	default:
		return "text"
	}
}

// Position is a position in an input. Lines and columns count from 1, and columns count characters.
type Position struct {
	Source
	Line, Column int
	AliasLine    int // of the alias that has copied the value from here, or 0
}

// Use returns the end of a message that names the alias, or "" if there is none.
func (p Position) Use() string {
	if p.AliasLine == 0 {
		return ""
	}
	return fmt.Sprintf(" (through the alias in line %d)", p.AliasLine)
}

// Source identifies an input. file is its name, or "" if it is not a file. number is its index among inputs that
// are read together.
type Source struct {
	File   string
	Number int
}

func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Number, q.Number), cmp.Compare(p.Line, q.Line), cmp.Compare(p.Column, q.Column))
}

// MaxValue is the maximum size of a value in bytes. Files may be larger.
const MaxValue = 256 << 10

// Error says why an input can't be parsed.
type Error struct {
	At      Position
	Problem string
}

func (p Position) errorf(problem string, args ...any) Error {
	return Error{p, fmt.Sprintf(problem, args...)}
}

// Written returns the value as written, shortened for a message. For a dict or a list it returns "".
func (t *Tree) Written() string {
	if t.Kind == Series && len(t.Items) == 1 || t.IsFilled() {
		return t.Items[0].Written()
	}
	return Shorten(t.Text)
}

// Shorten shortens a text for a message, and removes a password from a URL.
func Shorten(s string) string {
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

// MaxErrors is the number of errors after which a parser stops.
const MaxErrors = 1000

// IsFilled reports whether variables were replaced in a scalar. If so, its only item is
// the scalar as it was written.
func (t *Tree) IsFilled() bool { return t.Kind == Plain && len(t.Items) == 1 }

const TooManyFaults = "the rest is not checked, because the limit of %d faults is reached"

func (p Position) String() string { return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column) }

func (t *Tree) Empty() bool {
	if t.Kind == Series && len(t.Items) == 1 {
		t = t.Items[0]
	}
	return t.Text == "" && (t.Kind == Quoted || t.Kind == Plain)
}

// HasBelow reports whether t, or a value directly inside t, has a field that matches.
func (t *Tree) HasBelow(matches func(Entry) bool) bool {
	has := func(t *Tree) bool { return slices.ContainsFunc(t.Entries, matches) }
	return has(t) || slices.ContainsFunc(t.Entries, func(e Entry) bool { return has(e.Value) }) || slices.ContainsFunc(t.Items, has)
}

// NullEntries yields the entries that are written without a value.
func (t *Tree) NullEntries() func(func(string, *Tree) bool) {
	return func(yield func(string, *Tree) bool) {
		for _, e := range t.Entries {
			if e.Value.Kind == Null && e.Value.Omitted && !yield(e.Name, e.Value) {
				return
			}
		}
	}
}

// IsScalar reports whether t is a single value, and neither null nor a list.
func (t *Tree) IsScalar() bool {
	if t.Kind == Series && len(t.Items) == 1 {
		t = t.Items[0]
	}
	return t.Kind == Quoted || t.Kind == Plain || t.Kind == Number || t.Kind == Boolean
}

// IsWordNull reports whether t is null in shorthand, without quotes.
func (t *Tree) IsWordNull() bool {
	return t.Kind == Series && len(t.Items) == 1 && t.Items[0].Kind == Plain && t.Items[0].Text == "null"
}

// OnlyRemoves reports whether t consists of fields in shorthand that are all null. Removing fields from an absent
// value must not create the value, because an empty value can have a meaning, such as a circuit breaker with the
// defaults.
func (t *Tree) OnlyRemoves() bool {
	return t.Kind == Dict && len(t.Entries) > 0 &&
		!slices.ContainsFunc(t.Entries, func(e Entry) bool { return !e.Value.IsWordNull() && !e.Value.OnlyRemoves() })
}
