package source

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"

	"grapevine/internal/base/yamltext"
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
		default:
			if err := n.fromYAML(document.Content[0], 0); err == errLimit {
				n.exceed(fmt.Sprintf("has more than %d values from aliases, or %s", maxAliased, tooDeep))
				return
			} else if err != nil {
				n.Fail("not valid YAML: %v", err)
				return
			}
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

var errLimit = errors.New("a limit is exceeded")

func (n *Node) spendYAML(y *yaml.Node, depth int) error {
	n.reader.nodes++
	if depth > maxDepth || n.reader.nodes > maxAliased || !n.Spend(len(y.Value)+len(n.Name)) {
		return errLimit
	}
	return nil
}

func (n *Node) fromYAML(y *yaml.Node, depth int) error {
	if !strings.HasPrefix(y.Tag, "!!") {
		n.tag = y.Tag
	}
	var number int
	switch err := n.spendYAML(y, depth); {
	case err != nil:
		return err
	case y.Kind == yaml.AliasNode:
		return n.fromYAML(y.Alias, depth+1)
	case y.Kind == yaml.MappingNode:
		n.kind = fields
		return yamltext.Fields(y, depth, n.spendYAML, func(name, value *yaml.Node, depth int) error {
			return n.newField(name.Value, name.Line).fromYAML(value, depth)
		})
	case y.Kind == yaml.SequenceNode:
		for _, item := range y.Content {
			if err := n.newItem(item.Line).fromYAML(item, depth+1); err != nil {
				return err
			}
		}
	case y.Tag == "!!int" && y.Decode(&number) == nil:
		n.kind, n.text = scalar, fmt.Sprint(number)
	case y.Tag != "!!null":
		n.kind, n.text = scalar, y.Value
	}
	return nil
}
