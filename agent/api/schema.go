package api

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/tunnel"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/tail"
)

type schemas map[string]any

// nameOf returns the name of a document type in the API description. Each type has a different name.
func nameOf(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[spec.Instance]():
		return "Announcement" // the name Instance is taken by the instances that the API lists
	case reflect.TypeFor[tunnel.Status]():
		return "Tunnel" // the name Status is taken by the status of a node
	case reflect.TypeFor[rollout.Outcome]():
		return "RolloutOutcome"
	case reflect.TypeFor[rollout.Node]():
		return "RolloutNode"
	case reflect.TypeFor[tail.Report]():
		return "RequestReport"
	case reflect.TypeFor[tail.Record]():
		return "RequestRecord"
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

func (s schemas) ofType(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[netip.Addr]():
		return object{"type": "string"}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	case reflect.TypeFor[Encoding]():
		return object{"type": "string", "enum": []Encoding{EncodingText, EncodingBase64}}
	case reflect.TypeFor[spec.Instance]():
		return s.announcement()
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

func (s schemas) reference(t reflect.Type) object {
	ref := object{"$ref": components + nameOf(t)}
	if s[nameOf(t)] != nil {
		return ref
	}
	properties, required := object{}, []string{}
	schema := object{"type": "object", "properties": properties, "additionalProperties": false}
	s[nameOf(t)] = schema
	for _, f := range fieldsOf(t) {
		property := s.ofType(f.typ)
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

type documentField struct {
	name, doc string
	typ       reflect.Type
	optional  bool
}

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
