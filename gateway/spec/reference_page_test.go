package spec

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"

	"grapevine/gateway/spec/fieldguide"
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
		} else {
			fmt.Fprintf(&r.out, "| `%s/config/%s` | %s |\n", root, s.name, laterVersion)
		}
	}
}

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

func typeName(example any) string { return reflect.TypeOf(example).Name() }

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
