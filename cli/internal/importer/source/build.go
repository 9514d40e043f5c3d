package source

import (
	"fmt"
	"os"
	"strings"

	"grapevine/internal/base/userinput"
)

// NewRoot returns an empty tree for a file.
func (r *Reader) NewRoot(file string) *Node {
	if r.failed == nil {
		r.failed = map[*Node]bool{}
	}
	return &Node{file: file, reader: r}
}

// At returns a node for messages about a line in the file of n. It is not part of the tree.
func (n *Node) At(line int, name string) *Node {
	return &Node{Name: name, Line: line, file: n.file, reader: n.reader, parent: &Node{}}
}

// Set sets the value below n for a key such as a.b[0].c, and returns it. New values have the position of from. The case
// of names doesn't matter. It is a fault if the key already has another value.
func (n *Node) Set(from *Node, key, text string) *Node {
	for name := range strings.SplitSeq(strings.ReplaceAll(key, "[", ".["), ".") {
		if !n.Spend(len(name) + 1) {
			return n
		}
		if strings.HasPrefix(name, "[") {
			n.kind, name = list, strings.Trim(name, "[]")
		}
		isNew := n.byName[strings.ToLower(name)] == nil
		if n = n.field(strings.ToLower(name), from.Line); isNew {
			n.Name, n.file = name, from.file
		}
	}
	if n.text != "" && n.text != text {
		from.Fail("%s has a different value in %s:%d: keep one, or if one Compose file overrides the other, give both the same top-level name", key, n.file, n.Line)
	}
	n.kind, n.text = max(n.kind, scalar), text
	return n
}

// IsList reports whether n is a list with items.
func (n *Node) IsList() bool { return n != nil && n.kind == list }

// ReadRegular reads a file that a configuration refers to. It rejects pipes and devices, which could block forever.
func ReadRegular(name string, limit int64) ([]byte, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return userinput.ReadFile(name, limit)
}
