// Package yamltext expands the merge keys of YAML, and writes decoded JSON as YAML. For writing, the libraries take quadratic time
// for a large map, and hundreds of bytes of memory for each value.
package yamltext

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Style says how values are written.
type Style struct {
	// Scalar returns a name or a value as one line. It also gets empty maps and lists.
	Scalar func(any) string
	// Expand, if set, replaces each value before it is written.
	Expand func(any) any
}

// Append appends a value with one field per line, sorted by name. b is empty or ends with a line break.
func (s Style) Append(b []byte, v any) []byte { return s.appendValue(b, v, 0) }

// appendValue appends a value that is indented by depth levels. If depth is not 0, b ends with the colon or the dash before it.
func (s Style) appendValue(b []byte, v any, depth int) []byte {
	if s.Expand != nil {
		v = s.Expand(v)
	}
	if fields, _ := v.(map[string]any); len(fields) > 0 {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			b = s.appendValue(appendName(b, s.Scalar(name), depth), fields[name], depth+1)
		}
		return b
	}
	if list, _ := v.([]any); len(list) > 0 {
		for _, item := range list {
			b = s.appendValue(append(beginEntry(b, depth), '-'), item, depth+1)
		}
		return b
	}
	if depth > 0 {
		b = append(b, ' ')
	}
	return append(append(b, s.Scalar(v)...), '\n')
}

// beginEntry begins an entry of a map or list. The first entry of a list's item stays in the line of the dash.
func beginEntry(b []byte, depth int) []byte {
	switch {
	case bytes.HasSuffix(b, []byte("-")):
		return append(b, ' ')
	case bytes.HasSuffix(b, []byte(":")):
		b = append(b, '\n')
	}
	return append(b, strings.Repeat("  ", depth)...)
}

func appendName(b []byte, name string, depth int) []byte {
	const longest = 1024 // of a name without a question mark (YAML 1.2 §7.4.2)
	b = beginEntry(b, depth)
	if len(name) > longest {
		return fmt.Appendf(b, "? %s\n%s:", name, strings.Repeat("  ", depth))
	}
	return append(append(b, name...), ':')
}
