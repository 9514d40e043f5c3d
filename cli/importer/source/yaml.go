package source

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

// parseYAML uses the same library as Traefik. The parser of package spec refuses anchors, which Traefik accepts.
func (n *Node) parseYAML(text string) {
	d := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		switch err := d.Decode(&document); {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			n.Fail("not valid YAML: %s%s", strings.TrimPrefix(err.Error(), "yaml: "), spaceHint(text))
			return
		case len(document.Content) == 0 || document.Content[0].Tag == "!!null":
		case n.kind != null:
			n.Line = document.Line
			n.Fail("a second YAML document: put it into a file of its own")
			return
		case !n.fromYAML(document.Content[0], 0):
			n.exceed(fmt.Sprintf("has more than %d values from aliases, or %s", maxAliased, tooDeep))
			return
		}
	}
}

// spaceHint returns advice if the text has characters that only look like spaces.
func spaceHint(text string) string {
	if i := strings.IndexFunc(text, isInvisible); i >= 0 {
		return fmt.Sprintf("; line %d contains %s: remove it, or replace it with a space", 1+strings.Count(text[:i], "\n"), Character(text[i:]))
	}
	if strings.Contains(text, "\t") {
		return "; replace tabs with spaces"
	}
	return ""
}

// fromYAML returns false if the value exceeds a limit.
func (n *Node) fromYAML(y *yaml.Node, depth int) bool {
	if n.reader.nodes++; depth > maxDepth || n.reader.nodes > maxAliased || !n.Spend(len(y.Value)+len(n.Name)) {
		return false
	}
	var number int
	switch {
	case y.Kind == yaml.AliasNode:
		return n.fromYAML(y.Alias, depth+1)
	case y.Kind == yaml.MappingNode:
		return n.fromMapping(y, depth)
	case y.Kind == yaml.SequenceNode:
		for _, item := range y.Content {
			if !n.newItem(item.Line).fromYAML(item, depth+1) {
				return false
			}
		}
	case y.Tag == "!!int" && y.Decode(&number) == nil:
		n.kind, n.text = scalar, fmt.Sprint(number)
	case y.Tag != "!!null":
		n.kind, n.text = scalar, y.Value
	}
	return true
}

func (n *Node) fromMapping(y *yaml.Node, depth int) bool {
	n.kind = fields
	var merged []*yaml.Node
	for i := 0; i+1 < len(y.Content); i += 2 {
		switch name, value := y.Content[i], y.Content[i+1]; {
		case name.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case name.Tag == "!!merge":
			merged = append(merged, value)
		case !n.newField(name.Value, name.Line).fromYAML(value, depth+1):
			return false
		}
	}
	for _, value := range merged {
		defaults := &Node{Name: n.Name, file: n.file, reader: n.reader, parent: n.parent, depth: n.depth}
		if !defaults.fromYAML(value, depth+1) {
			return false
		}
		for _, field := range defaults.children {
			if n.byName[field.Name] == nil {
				*n.field(field.Name, field.Line) = *field
			}
		}
	}
	return true
}
