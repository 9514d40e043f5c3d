//go:build unix

package upgrade

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// object is a JSON object. Its lists are []any.
type object = map[string]any

// child returns the object at a path of names, and creates those that are missing.
func child(o object, path ...string) object {
	for _, name := range path {
		if o[name] == nil {
			o[name] = object{}
		}
		o = o[name].(object)
	}
	return o
}

// lookUp returns the value at a path of names, or nil.
func lookUp(value any, path ...string) any {
	for _, name := range path {
		o, _ := value.(object)
		value = o[name]
	}
	return value
}

func sortedNames[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

func compact(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err) // generated values are plain data
	}
	return strings.TrimSpace(text.String())
}

// document is JSON with one value on each line, so that the line of a fault identifies the value.
type document struct {
	lines    []string
	removers []func() // for each line, removes its value from the original
}

// removed takes the place of an item of a list, so that the indexes of the others stay valid.
type removed struct{}

func newDocument(root object) *document {
	d := &document{}
	d.write("", root, func() { clear(root) })
	return d
}

func (d *document) String() string { return strings.Join(d.lines, "\n") }

func (d *document) add(line string, remove func()) {
	d.lines = append(d.lines, line)
	d.removers = append(d.removers, remove)
}

func (d *document) write(prefix string, value any, remove func()) {
	switch v := value.(type) {
	case object:
		d.add(prefix+"{", remove)
		for i, name := range sortedNames(v) {
			d.write(comma(i)+compact(name)+": ", v[name], func() { delete(v, name) })
		}
		d.add("}", remove)
	case []any:
		d.add(prefix+"[", remove)
		for i, item := range v {
			d.write(comma(i), item, func() { v[i] = removed{} })
		}
		d.add("]", remove)
	default:
		d.add(prefix+compact(v), remove)
	}
}

func comma(index int) string {
	if index == 0 {
		return ""
	}
	return ","
}

// sweep returns value without the items that were removed from its lists. It changes objects in place.
func sweep(value any) any {
	switch v := value.(type) {
	case object:
		for name := range v {
			list, _ := v[name].([]any)
			v[name] = sweep(v[name])
			// Files with some empty lists are refused, and a program that doesn't start has nothing to compare.
			if kept, _ := v[name].([]any); len(list) > 0 && len(kept) == 0 {
				delete(v, name)
			}
		}
	case []any:
		kept := []any{}
		for _, item := range v {
			if _, isRemoved := item.(removed); !isRemoved {
				kept = append(kept, sweep(item))
			}
		}
		return kept
	}
	return value
}
