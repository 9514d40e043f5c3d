package yamltext

import (
	"cmp"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Fields calls visit for the fields of a mapping: its own, and then those that its merge keys add. name is no alias.
// A name that one mapping repeats is visited again, so that the caller can report it. An alias
// may contain itself, or repeat a value any number of times, so spend is called for each merged node and must end that.
func Fields(n *yaml.Node, depth int, spend func(n *yaml.Node, depth int) error, visit func(name, value *yaml.Node, depth int) error) error {
	first, walks := map[string]int{}, 0 // by name, the walk that has visited it
	var walk func(n *yaml.Node, depth int) error
	walk = func(n *yaml.Node, depth int) (err error) {
		walks++ // it doesn't change during the loop over the fields
		var defaults []*yaml.Node
		for i := 0; i+1 < len(n.Content) && err == nil; i += 2 {
			switch name, value := Resolve(n.Content[i]), n.Content[i+1]; {
			case name.Tag == "!!merge" && Resolve(value).Kind == yaml.SequenceNode:
				defaults = append(defaults, Resolve(value).Content...)
			case name.Tag == "!!merge":
				defaults = append(defaults, value)
			case cmp.Or(first[name.Value], walks) != walks:
				err = spend(name, depth)
			default:
				first[name.Value] = walks
				err = visit(name, value, depth+1)
			}
		}
		for _, d := range defaults {
			d = Resolve(d)
			if err = cmp.Or(err, spend(d, depth+1)); err != nil {
				return err
			}
			if d.Kind != yaml.MappingNode {
				return fmt.Errorf("line %d: << must have a map, or a list of maps", n.Line)
			}
			err = walk(d, depth+1)
		}
		return err
	}
	return walk(n, depth)
}

// Resolve returns the node that n stands for.
func Resolve(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

// CheckNames returns an error if a mapping in n repeats a name. Call it before n.Decode, which keeps a message for each
// pair of equal names, and so takes quadratic memory.
func CheckNames(n *yaml.Node) error {
	seen := map[string]bool{}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			if seen[child.Value] {
				return fmt.Errorf("line %d: the name %.40q is repeated: remove one", child.Line, child.Value)
			}
			seen[child.Value] = true
		}
		if err := CheckNames(child); err != nil {
			return err
		}
	}
	return nil
}
