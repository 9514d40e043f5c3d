package spec

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec/fieldguide"
	"grapevine/gateway/spec/syntax"
)

// This file has the examples with which faults answer a plausible but wrong first try.

// unknownHint returns advice for a field that the struct at a path doesn't have, or "".
func (d *decoder) unknownHint(e syntax.Entry, path string, parent reflect.Type) string {
	slip := DidYouMean(e.Name, slipsOf(e.Name, plans[parent].names(), max(1, len(e.Name)/4)))
	if d.stored {
		return slip
	}
	kind := cmp.Or(fieldguide.KindOf(d.key), "file")
	see := seeFields + " " + strings.TrimSuffix(kind+"."+fieldguide.TopLevel(path), ".")
	name, _, _ := strings.Cut(e.Name, "[") // as in headers[0].name
	if problem := listProblem(e.Value, typeOfField(parent, name), join(path, name)); problem != "" {
		return see + "; " + problem // the JSON is easiest to copy from the end
	}
	// A word of the table is a likelier intent than two slips.
	oneSlip := DidYouMean(e.Name, slipsOf(e.Name, plans[parent].names(), 1))
	if oneSlip == "" && len(d.faults) < maxShown {
		if hint := fieldguide.Hint(kind, syntax.Shorten(path), syntax.Shorten(e.Name)); hint != "" {
			return hint
		}
	}
	if slip == "" && d.root != nil {
		return d.positionHint(e, path, parent) + see
	}
	return slip + see
}

const seeFields = "; see agent config fields"

// positionHint says where a field belongs that is unknown in the struct at a path, or returns "".
func (d *decoder) positionHint(e syntax.Entry, path string, parent reflect.Type) string {
	names, leaf := []string{e.Name}, e.Value
	for leaf.Kind == syntax.Dict && len(leaf.Entries) > 0 {
		names = append(names, leaf.Entries[0].Name)
		leaf = leaf.Entries[0].Value
	}
	key := ""
	places := positionsOf(names, path, parent)
	if len(places) == 0 && typeOfField(d.root, e.Name) != nil { // a deeper field of this name belongs to another feature
		places = positionsOf(names, "", d.root)
	}
	if len(places) == 0 && parent == reflect.TypeFor[Route]() {
		places = positionsOf(names, "", reflect.TypeFor[Cluster]())
		key = " in gateway/clusters/ID"
	}
	const most = 3
	if len(places) == 0 || len(places) > most {
		return ""
	}
	var examples []string
	for _, place := range slices.Sorted(maps.Keys(places)) {
		if leaf.Kind == syntax.Series {
			examples = append(examples, assignment(join(place, syntax.Shorten(strings.Join(names, "."))), places[place]))
		} else {
			examples = append(examples, syntax.NestedJSON(join(place, e.Name), "…"))
		}
	}
	return ": write " + strings.Join(examples, " or ") + key
}

// positionsOf returns the paths of the nearest structs below start that have these nested fields, each with the type of the
// innermost field. It doesn't look into lists.
func positionsOf(names []string, path string, start reflect.Type) map[string]reflect.Type {
	places, level := map[string]reflect.Type{}, map[string]reflect.Type{path: start}
	const maxDepth = 6
	for depth := 0; len(places) == 0 && depth < maxDepth; depth++ {
		below := map[string]reflect.Type{}
		for path, t := range level {
			if t.Kind() == reflect.Map {
				below[join(path, "NAME")] = pointedTo(t.Elem())
			}
			if plans[t] == nil {
				continue
			}
			for _, f := range plans[t].fields {
				below[join(path, f.name)] = pointedTo(f.typ)
			}
			for _, name := range names {
				t = typeOfField(t, name)
			}
			if t != nil {
				places[path] = t
			}
		}
		level = below
	}
	return places
}

// assignment shows how the shorthand sets a value of a type.
func assignment(path string, t reflect.Type) string {
	t = pointedTo(t)
	switch {
	case t == reflect.TypeFor[Destination]():
		return path + "=" + exampleAddress
	case t.Kind() == reflect.Map:
		return assignment(path+".NAME", t.Elem())
	case hasSwitch(t):
		return path + "=on"
	case plans[t] != nil:
		return path + ".FIELD=VALUE"
	}
	return path + "=VALUE"
}

// hasSwitch reports whether on and off can be written in place of a struct's fields.
func hasSwitch(t reflect.Type) bool {
	if p := plans[t]; p != nil && p.bare != nil && p.bare.name == "enabled" {
		return true
	}
	return switchables[t] != nil
}

const exampleAddress = "http://10.0.0.5:8080"

func pointedTo(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// explainBraces replaces the faults since before, if a value in the shorthand has fields in braces.
func (d *decoder) explainBraces(n *syntax.Tree, t reflect.Type, path string, before int) {
	if len(d.faults) == before || n.Kind != syntax.Plain || !strings.HasPrefix(n.Text, "{") || d.confidential {
		return
	}
	t = pointedTo(t)
	example := assignment(path, t)
	if outer, isMerged := strings.CutSuffix(path, ".enabled"); isMerged { // see mergeTrees
		path, example = outer, outer+"=on"
	} else if t.Kind() != reflect.Map && plans[t] == nil {
		return
	}
	if n.Text != "{}" && t.Kind() != reflect.Map {
		example = path + ".FIELD=VALUE"
	}
	problem := fmt.Sprintf("the shorthand has no braces: write %s, or the whole value in JSON, as in %s", example, syntax.NestedJSON(path, "{}"))
	d.faults = append(d.faults[:before], d.note(n.At, path, "", problem)) // the braces may contain a secret
}

// entryExample shows how to write an entry of a map.
func (d *decoder) entryExample(t reflect.Type, path string) string {
	switch entry := pointedTo(t.Elem()); {
	case d.shorthand:
		return assignment(path, t)
	case entry == reflect.TypeFor[Destination]():
		return fmt.Sprintf(`{"NAME": %q}`, exampleAddress)
	case plans[entry] != nil:
		return `{"NAME": {…}}`
	}
	return `{"NAME": "VALUE"}`
}

var writtenRate = regexp.MustCompile(`^(\d{1,9}) ?r?/ ?(\d{0,4})([a-z]+)$`)

var windowUnits = map[string]string{"s": "s", "sec": "s", "second": "s", "m": "m", "min": "m", "minute": "m", "h": "h", "hour": "h"}

// rateHint shows how to write a rate such as 10/s, or returns "" for other values.
func rateHint(n *syntax.Tree, path string) string {
	rate := writtenRate.FindStringSubmatch(n.Written())
	if rate == nil || !strings.HasPrefix(path, "limit") {
		return ""
	}
	policy := "limit=NUMBER,window=DURATION, or give it a quota for a day or a month"
	if unit := windowUnits[rate[3]]; unit != "" {
		policy = "limit=" + rate[1] + ",window=" + cmp.Or(rate[2], "1") + unit
	}
	return "a rate needs a policy: set gateway/policies/NAME to " + policy + ", and refer to it with limits.rate=NAME"
}

// expectFields reports a text or a list in the place of a struct.
func (d *decoder) expectFields(n *syntax.Tree, shape any, path string) {
	hint := fieldsHint(n)
	if e, ok := shape.(exampled); ok && n.Kind == syntax.Plain {
		hint = ": in JSON or YAML, write " + e.example(n.Text)
	}
	shown := n
	switch shape.(type) {
	case Credentials, APIKey:
		shown = &syntax.Tree{At: n.At} // the value is probably a key or a password
		hint = ": write credentials.apiKey.header=X-API-Key, and create keys with: agent consumers key NAME --route ID"
	case Retry:
		if isOff(n) {
			hint = ": to repeat no request of this route, write retry: {attempts: 0}, or retry.attempts=0"
		}
	}
	d.fault(shown, path, "expected fields, not %s%s", n.Kind, hint)
}

// exampled is implemented by structs for which users often write a text instead of fields.
type exampled interface {
	// example returns the value that the user of a text probably meant.
	example(text string) string
}

// fieldsHint returns advice for a text where fields are expected.
func fieldsHint(t *syntax.Tree) string {
	if hint := spaceHint(t); hint != "" || t.Kind != syntax.Plain {
		return hint
	}
	if t.At.File != "" {
		return ": write name: value"
	}
	return ": write name=value"
}

// spaceHint returns advice for a text such as name:value, which lacks a space.
func spaceHint(t *syntax.Tree) string {
	if hint := syntax.MissingSpace(t.Text); hint != "" && t.Kind == syntax.Plain {
		return ": " + hint
	}
	return ""
}

// partsOf splits a text if it consists of several valid items of a list, such as "a.example, b.example". Otherwise, it
// returns nil.
func (d *decoder) partsOf(n *syntax.Tree, item reflect.Type, f *field) []string {
	const most = 20 // the maximum number of parts; longer texts are not checked
	if (n.Kind != syntax.Quoted && n.Kind != syntax.Plain) || n.IsFilled() || d.confidential {
		return nil
	}
	parts := strings.Split(n.Text, ",")
	if len(parts) < 2 || len(parts) > most {
		return nil
	}
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
		trial := &decoder{key: d.key}
		trial.value(&syntax.Tree{Kind: syntax.Quoted, Text: parts[i], At: n.At}, reflect.New(item).Elem(), "", f)
		if len(trial.faults) > 0 {
			return nil
		}
	}
	return parts
}
