package spec

import (
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/spec/fieldguide"
)

// Describe returns the content of the reference page as data: each kind of key with its fields, and then the static file.
func Describe() (all []fieldguide.Kind) {
	for _, s := range shapes() {
		all = append(all, fieldguide.Kind{Name: fieldguide.KindOf(s.keys[0]), Keys: s.keys, Meaning: s.about, Fields: s.fields()})
	}
	return append(all, fieldguide.Kind{Name: "file", Meaning: "a node's own settings in agent run --config FILE", Fields: fileFields()})
}

func (s shape) fields() []fieldguide.Field {
	fields := describeFields("", reflect.TypeOf(s.example))
	if s.name == "Route" {
		return fieldguide.ByTopic(fields)
	}
	return fields
}

func fileFields() []fieldguide.Field {
	return slices.Concat(
		describeFields("node.", reflect.TypeFor[Node]()),
		describeFields("listeners.", reflect.TypeFor[Listeners]()),
		describeFields(certificatesSection+"[].", reflect.TypeFor[CertificateFiles]()),
	)
}

// describeFields returns a struct's fields, each followed by those nested in it.
func describeFields(prefix string, t reflect.Type) (all []fieldguide.Field) {
	for _, f := range plans[t].fields {
		if len(f.index) > 1 {
			continue // of Meta, which every value has
		}
		values := slices.Clone(f.enum)
		if pointedTo(f.typ).Kind() == reflect.Bool {
			values = []string{"true", "false"}
		} else if hasSwitch(pointedTo(f.typ)) {
			values = []string{"on", "off"}
		}
		all = append(all, fieldguide.Field{Name: prefix + f.name, Form: f.describe(), Values: values, Default: f.missing, Meaning: f.doc})
		if inner, suffix := structIn(f.typ); inner != nil {
			all = append(all, describeFields(prefix+f.name+suffix+".", inner)...)
		}
	}
	return all
}

func structIn(t reflect.Type) (inner reflect.Type, suffix string) {
	switch {
	case t.Kind() == reflect.Pointer:
		return structIn(t.Elem())
	case isText(t):
		return nil, ""
	case t.Kind() == reflect.Slice:
		inner, _ = structIn(t.Elem())
		return inner, "[]"
	case t.Kind() == reflect.Map:
		inner, _ = structIn(t.Elem())
		return inner, ".NAME"
	case t.Kind() == reflect.Struct:
		return t, ""
	}
	return nil, ""
}

func (f *field) describe() string {
	kind := typeWord(f.typ)
	if f.enum != nil {
		kind = strings.Replace(kind, "text", "`"+strings.Join(f.enum, "`, `")+"`", 1)
	}
	if b := f.bounds; b.min != "" || b.max != "" {
		kind += ", " + b.min + ".." + b.max
	}
	if f.required {
		kind += ", required"
	}
	return kind
}

func typeWord(t reflect.Type) string {
	switch {
	case t.Kind() == reflect.Pointer:
		return typeWord(t.Elem())
	case t == rawType:
		return "any fields"
	case t.Kind() == reflect.Slice:
		return "list of " + typeWord(t.Elem())
	case t.Kind() == reflect.Map:
		return "names with " + typeWord(t.Elem())
	case t == durationType:
		return "duration"
	case t == reflect.TypeFor[Size]():
		return "size"
	case t == reflect.TypeFor[Time]():
		return "time"
	case t.Kind() == reflect.Struct:
		return "fields"
	case t.Kind() == reflect.String:
		return "text"
	case t.Kind() == reflect.Bool:
		return "true or false"
	default:
		return "number"
	}
}
