package spec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"grapevine/gateway/spec/syntax"
)

// Step selects a custom step of the node's program. This package doesn't know which steps exist.
type Step struct {
	Name   Name            `json:"name" access:"exact" owner:"none" required:"true" doc:"name of a step that the program of every gateway has"`
	Config json.RawMessage `json:"config,omitzero" access:"exact" owner:"none" doc:"settings of the step, which the step defines and validates; they are not secret"`
}

const maxSteps = 16

func (r *Route) checkSteps(c *checks) {
	if len(r.Steps) > maxSteps {
		c.fault("steps", "has %d steps; the maximum is %d", len(r.Steps), maxSteps)
	}
}

// rawType is the type of a field with any fields below it.
var rawType = reflect.TypeFor[json.RawMessage]()

// raw decodes fields that have no schema into their canonical JSON.
func (d *decoder) raw(n *syntax.Tree, v reflect.Value, path string) {
	if n.Kind != syntax.Dict {
		d.fault(n, path, "expected fields, not %s%s", n.Kind, fieldsHint(n))
		return
	}
	d.fillAll(n, path)
	raw, problem := rawOf(n)
	if problem != "" {
		d.fault(n, path, "%s", problem)
		return
	}
	v.SetBytes(raw)
}

// fillAll replaces the variables in all scalars below n.
func (d *decoder) fillAll(n *syntax.Tree, path string) {
	for _, e := range n.Entries {
		d.fillAll(e.Value, join(path, e.Name))
	}
	for i := 0; n.Kind == syntax.List && i < len(n.Items); i++ {
		d.fillAll(n.Items[i], fmt.Sprintf("%s[%d]", path, i))
	}
	d.fill(n, rawType, path, &field{})
}

// steps adds a notice for each step that after lacks, or has with other settings.
func (c *comparison) steps(before, after []Step, path string) {
	for _, s := range before {
		switch {
		case slices.ContainsFunc(after, func(o Step) bool { return o.Name == s.Name && bytes.Equal(o.Config, s.Config) }):
		case slices.ContainsFunc(after, func(o Step) bool { return o.Name == s.Name }):
			c.lose(path, string(s.Name), "has other settings, which may admit more")
		default:
			c.lose(path, string(s.Name), notEnforced)
		}
	}
}
