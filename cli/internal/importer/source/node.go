// Package source reads JSON, YAML and TOML files of other gateways into trees. Each value knows its line, and whether
// it was read. So an importer can report all settings that it has not converted, including those that it doesn't know.
package source

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
)

// Node is a value in a file. A nil Node is an absent value, for which the methods that read values return zero values.
// Reading a value as the wrong type adds a fault to its Reader.
type Node struct {
	Name string // of an item in a list: its index
	Line int

	file     string
	reader   *Reader
	parent   *Node
	depth    int
	kind     kind
	text     string
	tag      string
	children []*Node
	byName   map[string]*Node
	read     bool
	remarks  []Message // of a root
}

type kind int

const (
	null kind = iota
	scalar
	list
	fields
)

// Get returns the value below n that has a path of names, and marks it as read. The case of the names doesn't matter.
func (n *Node) Get(names ...string) *Node {
	for _, name := range names {
		var found *Node
		for _, child := range n.Peek() {
			if !strings.EqualFold(child.Name, name) {
				continue
			}
			if found != nil {
				child.Fail("occurs twice; first in line %d", found.Line)
			}
			found, child.read = child, true
		}
		// Traefik accepts true in place of a section without fields.
		if n != nil && (n.kind == list && len(n.children) > 0 || n.text != "" && n.text != "true") {
			n.Fail("expected fields, such as %s", name)
		}
		n = found
	}
	return n
}

// Peek returns the fields or items of n without marking them as read.
func (n *Node) Peek() []*Node {
	if n == nil {
		return nil
	}
	n.Spend(len(n.children))
	return n.children
}

// All returns the fields or items of n, and marks them as read.
func (n *Node) All() []*Node {
	if n != nil && n.text != "" {
		n.Fail("expected a list or fields, not a single value")
	}
	for _, child := range n.Peek() {
		child.read = true
		n.Spend(itemWork + len(child.Name))
	}
	return n.Peek()
}

// List is like All, but also accepts a text with commas between the items.
func (n *Node) List() (items []*Node) {
	if n == nil || n.text == "" {
		return n.All()
	}
	for text := range strings.SplitSeq(n.text, ",") {
		item := *n
		item.text = strings.TrimSpace(text)
		if items = append(items, &item); !n.Spend(4*itemWork + len(text)) {
			break
		}
	}
	return items
}

// Texts returns the items of a list, see List.
func Texts[T ~string](n *Node) (texts []T) {
	for _, item := range n.List() {
		texts = append(texts, T(item.Text()))
	}
	return texts
}

// Text returns a string, a number or a boolean as text.
func (n *Node) Text() string {
	if n == nil {
		return ""
	}
	n.Spend(len(n.text))
	if len(n.children) > 0 {
		n.Fail("expected a single value, not a list or fields")
	}
	return n.text
}

// Tag returns the local YAML tag of the value, such as !reset, or "".
func (n *Node) Tag() string {
	if n == nil {
		return ""
	}
	return n.tag
}

// Is reports whether the value is equal to a text, ignoring case.
func (n *Node) Is(text string) bool { return strings.EqualFold(n.Text(), text) }

// Int returns an integer, which may be in quotes, or absent if there is no value.
func (n *Node) Int(absent int) int {
	if n.Text() == "" {
		return absent
	}
	i, err := strconv.Atoi(strings.TrimSpace(n.text))
	if err != nil {
		n.Fail("%q is not an integer", n.text)
	}
	return i
}

// Bool returns a boolean, which may be in quotes, or absent if there is no value.
func (n *Node) Bool(absent bool) bool {
	if n.Text() == "" {
		return absent
	}
	b, err := strconv.ParseBool(strings.ToLower(strings.TrimSpace(n.text)))
	if err != nil {
		n.Fail("%q is neither true nor false", n.text)
	}
	return b
}

// Equal reports whether two values have the same content in the same order. Neither may be nil.
func (n *Node) Equal(other *Node) bool {
	return n.Name == other.Name && n.text == other.text && slices.EqualFunc(n.children, other.children, (*Node).Equal)
}

// Skip marks n and all values below it as read.
func (n *Node) Skip() {
	if n == nil {
		return
	}
	n.read = true
	for _, child := range n.children {
		child.Skip()
	}
}

// Unread returns the outermost values below n that were not read, except for nulls.
func (n *Node) Unread() (unread []*Node) {
	for _, child := range n.Peek() {
		if child.read {
			unread = append(unread, child.Unread()...)
		} else if child.kind != null {
			unread = append(unread, child)
		}
	}
	return unread
}

// Path returns the names from the root to n, such as http.routers.shop.middlewares[0].
func (n *Node) Path() string {
	switch {
	case n.parent == nil:
		return ""
	case n.parent.kind == list:
		return n.parent.Path() + "[" + n.Name + "]"
	}
	return strings.TrimPrefix(n.parent.Path()+"."+n.Name, ".")
}

// Message returns a message about n.
func (n *Node) Message(format string, args ...any) Message {
	if n.reader.excess != nil {
		return Message{}
	}
	m := Message{File: n.file, Line: n.Line, Field: n.Path(), Text: fmt.Sprintf(format, args...)}
	n.Spend(len(m.Field) + len(m.Text))
	return m
}

// Fail records that the value is invalid. Only the first fault of a value is kept.
func (n *Node) Fail(format string, args ...any) {
	if !n.reader.failed[n] {
		n.reader.failed[n] = true
		n.reader.faults = append(n.reader.faults, n.Message(format, args...).fault())
	}
}

// Message is a statement about a place in a file.
type Message struct {
	File  string
	Line  int // 0: the whole file
	Field string
	Text  string
}

// String returns the message as one line of printable characters.
func (m Message) String() string { return m.fault().Error() }

// fault puts the line into the name of the file, because a Fault prints lines only together with columns.
func (m Message) fault() spec.Fault {
	if m.Line > 0 {
		m.File += ":" + strconv.Itoa(m.Line)
	}
	return spec.Fault{File: printable(m.File), Field: printable(m.Field), Problem: printable(m.Text)}
}
