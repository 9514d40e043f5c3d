package api

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/service/tunnelservice"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/tail"
	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/finding"
)

// This file generates the JSON Schemas in the API's OpenAPI description. The schemas of requests and responses come from their Go types
// and the struct tags json and doc. The schemas of configuration values are copied from package spec.

// schemas collects the named schemas of the OpenAPI description.
type schemas struct {
	byName object                  // components.schemas
	types  map[string]reflect.Type // the Go type of each schema that was made from a struct, by name
}

// These types are placeholders for bodies whose type depends on the key: any key's value, and a value that may be in an Envelope.
type (
	anyValue        struct{}
	valueOrEnvelope struct{}
)

// nameOf returns the name of a document type in the API description. Each type has a different name.
func nameOf(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[spec.Instance]():
		return "Announcement" // the name Instance is taken by the instances that the API lists
	case reflect.TypeFor[tunnelservice.Status]():
		return "Tunnel" // the name Status is taken by the status of a node
	case reflect.TypeFor[queue.Status]():
		return "QueueStatus"
	case reflect.TypeFor[rollout.Outcome]():
		return "RolloutOutcome"
	case reflect.TypeFor[rollout.Node]():
		return "RolloutNode"
	case reflect.TypeFor[finding.Finding]():
		return "RuleFinding" // the name Finding is taken by the checks of providers
	case reflect.TypeFor[tail.Report]():
		return "RequestReport"
	case reflect.TypeFor[tail.Record]():
		return "RequestRecord"
	case reflect.TypeFor[Validity]():
		return "Verdict" // generated clients have this name
	case reflect.TypeFor[membership.Conflict]():
		return "Alarm" // the name Conflict is taken by an event of a lease
	case reflect.TypeFor[membership.ConflictList]():
		return "AlarmList"
	case reflect.TypeFor[announcing.State]():
		return "Lease" // the name State is taken by the first event of a watch
	case reflect.TypeFor[announcing.Applied]():
		return "AppliedEvent" // the name Applied is taken by a part of the receipt
	}
	return t.Name()
}

// of returns the schema of documents like v, which is a struct. For nil it returns the schema of any value.
func (s schemas) of(v any) object {
	if v == nil {
		return object{}
	}
	return s.ofType(reflect.TypeOf(v))
}

// ofEach returns the schema of each of the documents.
func (s schemas) ofEach(documents []any) []object {
	var all []object
	for _, document := range documents {
		all = append(all, s.of(document))
	}
	return all
}

// ofType returns the schema of a Go type. For a struct, it adds a named schema to s and returns a reference to that schema.
func (s schemas) ofType(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[netip.Addr]():
		return object{"type": "string"}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	case reflect.TypeFor[operation.Encoding]():
		return object{"type": "string", "enum": []operation.Encoding{operation.EncodingText, operation.EncodingBase64}}
	case reflect.TypeFor[spec.Instance]():
		return s.announcement()
	case reflect.TypeFor[anyValue]():
		return s.fromSpec("Value", func(def string) string { return "Config" + def })
	case reflect.TypeFor[valueOrEnvelope]():
		return object{"anyOf": []object{s.of(Envelope{}), s.of(anyValue{})}}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.ofType(t.Elem())
	case reflect.Struct:
		return s.reference(t)
	case reflect.Slice:
		return object{"type": "array", "items": s.ofType(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.ofType(t.Elem())}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float64:
		return object{"type": "number"}
	default: // all other fields are integers
		return object{"type": "integer"}
	}
}

// reference returns a $ref to the schema of the struct type t, and adds that schema to s if it is missing. It panics if another
// type has the same name.
func (s schemas) reference(t reflect.Type) object {
	name := nameOf(t)
	ref := object{"$ref": components + name}
	if s.types[name] == t {
		return ref
	}
	if s.byName[name] != nil {
		panic(fmt.Sprintf("%s and another document are both called %s: give one another name in nameOf", t, name))
	}
	properties, required := object{}, []string{}
	schema := object{"type": "object", "properties": properties, "additionalProperties": false}
	s.byName[name] = schema
	s.types[name] = t
	for _, f := range fieldsOf(t) {
		property := s.ofType(f.typ)
		if f.name == "value" && (t == reflect.TypeFor[Envelope]() || t == reflect.TypeFor[PutOp]()) {
			property = s.of(anyValue{})
		}
		if f.doc != "" {
			property["description"] = f.doc
		}
		properties[f.name] = property
		if !f.optional {
			required = append(required, f.name)
		}
	}
	schema["required"] = required
	return ref
}

// documentField is a field of a JSON document.
type documentField struct {
	name, doc string
	typ       reflect.Type
	optional  bool // its json tag has omitempty or omitzero
}

// fieldsOf returns the JSON fields of the struct type t, in the order of their declaration.
func fieldsOf(t reflect.Type) []documentField {
	var fields []documentField
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue // an embedded struct; its fields are visited separately
		}
		fields = append(fields, documentField{
			name: name, doc: f.Tag.Get("doc"), typ: f.Type,
			optional: strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero"),
		})
	}
	return fields
}

const (
	// specDefs and components are the prefixes of a $ref in the schema of package spec and in the OpenAPI description.
	specDefs   = "#/$defs/"
	components = "#/components/schemas/"
)

// announcement returns a $ref to the schema of an announcement, and adds that schema to s if it is missing. It is the schema of
// spec.Instance, with routeId as a required field.
func (s schemas) announcement() object {
	name := nameOf(reflect.TypeFor[spec.Instance]())
	isNew := s.byName[name] == nil
	ref := s.fromSpec("Instance", func(def string) string {
		if def == "Instance" {
			return name
		}
		return name + def
	})
	if isNew {
		properties := s.byName[name].(object)
		properties["required"] = slices.Concat(properties["required"].([]any), []any{"routeId"})
	}
	return ref
}

// fromSpec copies the definition named root from the JSON Schema of package spec to s, with all definitions that it refers to. It
// returns a $ref to the copy. rename maps the name of a definition in package spec to its name in s.
func (s schemas) fromSpec(root string, rename func(string) string) object {
	ref := object{"$ref": components + rename(root)}
	if s.byName[rename(root)] != nil {
		return ref
	}
	var file struct {
		Defs map[string]object `json:"$defs"`
	}
	if err := json.Unmarshal(spec.StoredSchema(), &file); err != nil { // it is valid JSON
		panic(err)
	}
	for todo := []string{root}; len(todo) > 0; todo = todo[1:] {
		def := rename(todo[0])
		if s.byName[def] == nil {
			s.byName[def] = file.Defs[todo[0]]
			relink(s.byName[def], rename, &todo)
		}
	}
	return ref
}

// relink changes the references in a schema to the references of the API description, and appends the names of the
// referenced definitions to found.
func relink(schema any, rename func(string) string, found *[]string) {
	switch schema := schema.(type) {
	case object:
		ref, _ := schema["$ref"].(string)
		if def, ok := strings.CutPrefix(ref, specDefs); ok {
			*found = append(*found, def)
			schema["$ref"] = components + rename(def)
		}
		for _, value := range schema {
			relink(value, rename, found)
		}
	case []any:
		for _, value := range schema {
			relink(value, rename, found)
		}
	}
}
