package spec

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"grapevine/internal/fieldguide"
)

// Reference returns the reference page of all keys and fields, in Markdown.
func Reference() []byte {
	var r referencePage
	r.line("# Keys and fields")
	r.line("")
	r.line("Generated from the code by `make generate`. Names are shown in their canonical spelling; PascalCase and snake_case are")
	r.line("accepted. Every value may also carry `description`, `labels`, `schema: 1` and fields that begin with `x-`. A duration is")
	r.line("written `5s` or `1m30s`, or as a number if `Ms` or `Seconds` is appended to the field's name. A size is `100MB`, `1KiB`")
	r.line("or a number of bytes. `agent config fields` prints these descriptions, and searches them and the [everyday tasks](tasks.md).")
	r.keys()
	for _, s := range shapes() {
		r.shape(s)
	}
	r.section("Static file", "`agent run --config FILE`, YAML or JSON: `node`, `listeners`, `certificates`, and `routes`, `clusters`, `consumers`, `tenants`, `policies`, `secrets`, `certs` and `config` with the values above by id or name. Further entries of `listeners` are values of `gateway/listeners/{name}`, and so can `http` and `https` be.")
	r.table(fileFields())
	return r.out.Bytes()
}

type referencePage struct {
	out bytes.Buffer
}

func (r *referencePage) line(s string) { fmt.Fprintln(&r.out, s) }

func (r *referencePage) section(title, text string) {
	r.line("")
	r.line("## " + title)
	r.line("")
	r.line(text)
}

func (r *referencePage) keys() {
	r.section("Keys", fmt.Sprintf("Any other key, such as `app/greeting`, is yours and can hold any text of up to %d KiB; JSON may nest %d levels deep.\n"+
		"Keys below `_meta/` and `cluster/` belong to the nodes and can't be written.", MaxValue>>10, MaxFreeDepth))
	r.line("")
	r.line("| key | value |")
	r.line("|---|---|")
	for _, k := range kinds {
		switch {
		case k.refusal != "":
			fmt.Fprintf(&r.out, "| `%s/%s` | %s |\n", root, k.name, k.refusal)
		case k.shape != nil:
			fmt.Fprintf(&r.out, "| `%s` | %s: [%s](#%s) |\n", k.form(), k.about, typeName(k.shape), strings.ToLower(typeName(k.shape)))
		}
	}
	for _, s := range sections {
		if s.shape != nil {
			fmt.Fprintf(&r.out, "| `%s/config/%s` | %s: [%s](#%s) |\n", root, s.name, s.about, typeName(s.shape), strings.ToLower(typeName(s.shape)))
		}
	}
}

func typeName(example any) string { return reflect.TypeOf(example).Name() }

func (r *referencePage) shape(s shape) {
	keys := make([]string, len(s.keys))
	for i, key := range s.keys {
		keys[i] = "`" + key + "`"
	}
	r.section(s.name, strings.Join(keys, ", ")+": "+s.about+".")
	r.table(s.fields())
}

func (r *referencePage) head() {
	r.line("")
	r.line("| field | value | default | meaning |")
	r.line("|---|---|---|---|")
}

// table writes a table for each topic.
func (r *referencePage) table(fields []fieldguide.Field) {
	for i, f := range fields {
		if i == 0 || f.Topic != fields[i-1].Topic {
			if f.Topic != "" {
				r.line("")
				r.line("### " + f.Topic)
			}
			r.head()
		}
		fmt.Fprintf(&r.out, "| `%s` | %s | %s | %s |\n", f.Name, cell(f.Form), cell(f.Default), cell(f.Meaning))
	}
}

// Describe returns the content of Reference as data: each kind of key with its fields, and then the static file.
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

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
