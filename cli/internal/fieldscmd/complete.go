package fieldscmd

import (
	"strings"

	"grapevine/gateway/spec"
	"grapevine/gateway/spec/fieldguide"
	"grapevine/internal/base/xslices"
)

// CompleteValue returns shell completions for a key's value in the shorthand a=1,b=2. Each is the text of typed up to
// its last comma or quote, followed by a field's name, or by its name and a value.
// The caller drops those that don't begin with typed.
func CompleteValue(key, typed string) (candidates []string) {
	start := strings.LastIndexAny(typed, `,'"`) + 1
	path, _, hasValue := strings.Cut(typed[start:], "=")
	for _, k := range spec.Describe() {
		if k.Name != fieldguide.KindOf(key) {
			continue
		}
		for _, f := range k.Fields {
			name := typed[:start] + siblingName(f.Name, path)
			switch {
			case len(name) == start, strings.HasPrefix(f.Form, "list of fields"): // the shorthand has no such lists
			case hasValue:
				candidates = append(candidates, xslices.Map(f.Values, func(value string) string { return name + "=" + value })...)
			case !strings.HasPrefix(f.Form, "fields") && !strings.HasPrefix(f.Form, "names"):
				candidates = append(candidates, name+"=")
			case f.Values != nil:
				candidates = append(candidates, name+".", name+"=")
			default:
				candidates = append(candidates, name+".")
			}
		}
	}
	return candidates
}

// CompleteName returns the kinds, and the fields at the depth of typed.
func CompleteName(typed string) (candidates []string) {
	for _, k := range spec.Describe() {
		candidates = append(candidates, k.Name)
	}
	for _, f := range allFields() {
		if strings.Count(f.Name, ".") == strings.Count(typed, ".") {
			candidates = append(candidates, f.Name)
		}
	}
	return append(candidates, "tasks")
}

// siblingName returns a field's dotted name, with each placeholder NAME replaced by the same segment of path. It returns
// "" if the two have different numbers of segments.
func siblingName(field, path string) string {
	names, typed := strings.Split(field, "."), strings.Split(path, ".")
	if len(names) != len(typed) {
		return ""
	}
	for i, name := range names {
		if name == "NAME" {
			names[i] = typed[i]
		}
	}
	return strings.Join(names, ".")
}
