package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// This file has the JSON that faults show for values that the shorthand can't express.

// itemExamples has a valid item for each type of list whose items have fields.
var itemExamples = map[reflect.Type]string{
	reflect.TypeFor[[]Claim]():        `{"type": "scope", "value": "orders"}`,
	reflect.TypeFor[[]Endpoint]():     `{"method": "GET", "path": "/orders/{id}"}`,
	reflect.TypeFor[[]Grant]():        `{"token": "SHA-256 OF THE TOKEN", "routes": ["shop"], "paths": ["/shop/**"]}`,
	reflect.TypeFor[[]Match]():        `{"name": "X-Beta", "value": "1"}`,
	reflect.TypeFor[Ranks]():          `{"route": "shop", "rank": 1}`,
	reflect.TypeFor[[]RedirectRule](): `{"pathRegex": "/old/(.*)", "to": "/new/$1"}`,
	reflect.TypeFor[[]Replacement]():  `{"from": "/old", "to": "/new"}`,
	reflect.TypeFor[[]Share]():        `{"cluster": "blue", "weight": 90}, {"cluster": "green", "weight": 10}`,
	reflect.TypeFor[[]Step]():         `{"name": "audit", "config": {}}`,
}

// listProblem returns "" unless n is shorthand, and t is a list whose items have fields.
func listProblem(n *syntax.Tree, t reflect.Type, path string) string {
	example := itemExamples[t]
	if example == "" || !n.IsShorthand() {
		return ""
	}
	return "the shorthand has no lists of fields: write the whole value in JSON, as in " + syntax.NestedJSON(path, "["+example+"]")
}

// explainList replaces the faults since before, if their cause is that the shorthand has no lists of fields.
func (d *decoder) explainList(n *syntax.Tree, t reflect.Type, path string, before int) {
	if len(d.faults) == before || d.stopped {
		return
	}
	if problem := listProblem(n, t, path); problem != "" {
		d.faults = append(d.faults[:before], d.note(n.At, path, "", problem))
	}
}

// explainDots adds to the fault at before, if the shorthand has split the name of a map's entry at its dots. t is the
// type of the map's values.
func (d *decoder) explainDots(e syntax.Entry, t reflect.Type, path string, before int) {
	if len(d.faults) == before || d.confidential || !e.Value.IsShorthand() {
		return
	}
	names := []string{e.Name}
	for n := e.Value; n.Kind == syntax.Dict; {
		last := n.Entries[len(n.Entries)-1]
		names = append(names, last.Name)
		n = last.Value
	}
	value := `"VALUE"`
	switch t.Kind() {
	case reflect.Struct, reflect.Map: // the name ends before a known field; without one, a field is probably misspelled
		dots := slices.IndexFunc(names[1:], func(name string) bool { return typeOfField(t, name) != nil })
		names, value = names[:dots+1], "{…}"
	case reflect.Slice:
		value = `["VALUE"]`
	}
	if len(names) > 1 {
		entry := fmt.Sprintf("{%q: %s}", syntax.Shorten(strings.Join(names, ".")), value)
		d.faults[before].Problem += "; for a name with dots, write the whole value in JSON, as in " + syntax.NestedJSON(path, entry)
	}
}
