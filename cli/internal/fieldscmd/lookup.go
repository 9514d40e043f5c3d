package fieldscmd

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/gateway/spec/fieldguide"
	"grapevine/internal/base/xslices"
)

// lookUp answers a query that needs no search: nothing, the word tasks, a kind, a key or a field.
func lookUp(query string) (a answer, found bool) {
	switch query {
	case "", "config":
		return answer{Kinds: spec.Describe()}, true
	case "tasks":
		return answer{Examples: xslices.Map(fieldguide.Tasks, exampleOf)}, true
	}
	wanted := pathOf(cmp.Or(fieldguide.KindOf(query), query))
	for _, k := range spec.Describe() {
		isKind := pathOf(k.Name) == wanted
		for _, f := range k.Fields {
			isNested := strings.Contains(f.Name, ".") && k.Keys != nil // a file has only nested fields
			f = qualified(k, f)
			if strings.HasPrefix(pathOf(f.Name), wanted) && (!isKind || !isNested) {
				a.Fields = append(a.Fields, f)
			}
		}
		if isKind {
			a.Kinds = append(a.Kinds, k)
			a.Examples = examplesOf(k.Name, "")
			return a, true
		}
		if a.Fields != nil && strings.HasPrefix(wanted, pathOf(k.Name)) {
			a.Examples = examplesOf(k.Name, strings.TrimPrefix(a.Fields[0].Name, k.Name+"."))
			return a, true
		}
		a.Fields = nil
	}
	return a, false
}

// qualified returns a field as the command shows it.
func qualified(k fieldguide.Kind, f fieldguide.Field) fieldguide.Field {
	f.Name = k.Name + "." + f.Name
	f.Form = strings.ReplaceAll(f.Form, "`", "")
	return f
}

// pathOf returns what the spellings of a field's path have in common. Each name ends with a dot.
func pathOf(name string) string {
	names := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune("./ ", r) })
	return strings.Join(xslices.Map(xslices.Except(names, "NAME"), fieldguide.Stem), ".") + "."
}

// examplesOf returns the examples that set a field, or else the nearest field around it. The last resort, and the answer
// for the field "", is the first example of the kind.
func examplesOf(kind, field string) (found []example) {
	sets := regexp.MustCompile(`(^|,|^\{"|,")` + regexp.QuoteMeta(field) + `[.="]`)
	for _, t := range slices.Concat(fieldguide.Tasks, FurtherExamples()) {
		if t.Kind() == kind && (field == "" || sets.MatchString(t.Value)) {
			found = append(found, exampleOf(t))
		}
	}
	if field == "" {
		return xslices.First(found, 1)
	}
	if found == nil {
		return examplesOf(kind, field[:max(0, strings.LastIndexAny(field, ".["))])
	}
	return found
}
