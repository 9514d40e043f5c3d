package traefik

import (
	"fmt"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
)

// noProvider is the provider of entry points, whose names are the same for all providers.
const noProvider = ""

// definitions are the named values of one kind, from all files. Each provider has its own names.
type definitions struct {
	all    []*source.Node
	byName map[string]*source.Node // by name@provider
	used   map[*source.Node]bool
}

func (d *definitions) add(section *source.Node, provider string) {
	for _, n := range section.All() {
		if first := d.byName[n.Name+"@"+provider]; first != nil {
			if !n.Equal(first) {
				n.Fail("has a different definition in %s:%d", first.Message("").File, first.Line)
			}
			n.Skip()
			continue
		}
		d.all = append(d.all, n)
		importer.Put(&d.byName, n.Name+"@"+provider, n)
	}
}

// find returns the definition of a name, or nil if the files have none. provider is the provider of the value that refers to the
// name. It applies unless the name includes a provider, as auth@file does.
func (d *definitions) find(name, provider string) *source.Node {
	if !strings.Contains(name, "@") {
		name += "@" + provider
	}
	n := d.byName[strings.Replace(name, "@swarm", "@docker", 1)]
	importer.Put(&d.used, n, true)
	return n
}

// absence explains why find returned nil for a name.
func (d *definitions) absence(name string) string {
	base, _, _ := strings.Cut(name, "@")
	for _, provider := range []string{"file", "docker"} {
		if d.byName[base+"@"+provider] != nil {
			return fmt.Sprintf("%q is not in the files, but another provider has %s@%s", name, base, provider)
		}
	}
	if strings.HasSuffix(name, "@internal") {
		return fmt.Sprintf("%q would be a part of Traefik itself, and is not converted", name)
	}
	return fmt.Sprintf("%q is not in the files; to do: give the file that defines it", name)
}

// markLabels records that n and all values below it come from labels.
func (c *converter) markLabels(n *source.Node) {
	importer.Put(&c.fromLabels, n, true)
	for _, child := range n.Peek() {
		c.markLabels(child)
	}
}

func (c *converter) provider(n *source.Node) string {
	if c.fromLabels[n] {
		return "docker"
	}
	return "file"
}
