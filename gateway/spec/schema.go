package spec

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
)

// Schema returns a JSON Schema (2020-12) of the static file. The value types are in its $defs: a value of
// gateway/routes/{routeId} is #/$defs/Route. It describes the canonical names, the integer aliases of durations,
// the forms without field names, variables, and words such as on. It doesn't include the other accepted spellings of names.
func Schema() []byte { return dialect{inFile: true}.schema() }

// StoredSchema is like Schema, for the values in the API, which have exact types and no variables. #/$defs/Value is the
// value of any key.
func StoredSchema() []byte { return dialect{}.schema() }

// dialect says where the values that a schema describes are written.
type dialect struct{ inFile bool }

func (d dialect) schema() []byte {
	defs := object{"Value": valueSchema()}
	if d.inFile {
		defs = object{
			"Variable": object{"type": "string", "pattern": `\$\{[A-Za-z_][A-Za-z0-9_]*(:-[^}]*)?\}`},
			"Switch":   object{"type": "string", "pattern": `^([Oo]n|ON|[Oo]ff|OFF|[Yy]es|YES|[Nn]o|NO|[Tt]rue|TRUE|[Ff]alse|FALSE)$`},
		}
	}
	for t := range plans {
		defs[t.Name()] = d.structSchema(t)
	}
	defs["Listeners"] = withNamedListeners(defs["Listeners"].(object))
	file := closed(d.fileProperties())
	file["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	file["title"] = "Static file of a Grapevine node"
	file["patternProperties"] = object{"^x-": object{}}
	file["$defs"] = defs

	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(file); err != nil {
		panic("spec: " + err.Error()) // maps of strings always encode
	}
	return out.Bytes()
}

func valueSchema() object {
	var all []object
	for _, s := range shapes() {
		all = append(all, reference(reflect.TypeOf(s.example)))
	}
	return object{"anyOf": append(all, object{"description": "the value of any other key"})}
}

// object is a JSON object. encoding/json sorts its names.
type object = map[string]any

func closed(properties object) object {
	return object{"type": "object", "properties": properties, "additionalProperties": false}
}

func (d dialect) fileProperties() object {
	config := object{}
	for _, s := range sections {
		if s.shape != nil {
			config[s.name] = reference(reflect.TypeOf(s.shape))
		}
	}
	properties := object{
		"node":              reference(reflect.TypeFor[Node]()),
		"listeners":         reference(reflect.TypeFor[Listeners]()),
		certificatesSection: object{"type": "array", "items": reference(reflect.TypeFor[CertificateFiles]())},
		"config":            closed(config),
		"announce":          reference(reflect.TypeFor[Instance]()),
	}
	for _, k := range kinds {
		if slices.Contains(fileSections, k.name) && properties[k.name] == nil {
			properties[k.name] = object{"type": "object", "additionalProperties": reference(reflect.TypeOf(k.shape))}
		}
	}
	maps.Copy(properties, d.fieldSchemas(plans[reflect.TypeFor[Meta]()]))
	return properties
}

// withNamedListeners adds the entries of the section listeners that are values of gateway/listeners/.
func withNamedListeners(section object) object {
	listener, properties := reference(reflect.TypeFor[Listener]()), section["properties"].(object)
	for _, name := range defaultListeners {
		properties[string(name)] = object{"anyOf": []any{properties[string(name)], object{"type": "object"}}}
	}
	section["additionalProperties"] = listener
	return section
}

func reference(t reflect.Type) object { return object{"$ref": "#/$defs/" + t.Name()} }

// structSchema returns the schema of a struct, including the single value that may replace it.
func (d dialect) structSchema(t reflect.Type) object {
	p := plans[t]
	s := closed(d.fieldSchemas(p))
	if required := p.required(); len(required) > 0 {
		s["required"] = required
	}
	if p.annotations != nil {
		s["patternProperties"] = object{"^x-": object{}}
	}
	if switchables[t] != nil && d.inFile {
		return object{"anyOf": []object{s, d.typeSchema(reflect.TypeFor[bool](), &field{})}}
	}
	if p.bare != nil {
		return object{"anyOf": []object{s, d.fieldSchema(p.bare)}}
	}
	return s
}

func (p *plan) required() (names []string) {
	for _, f := range p.fields {
		if f.required {
			names = append(names, f.name)
		}
	}
	return names
}

func (d dialect) fieldSchemas(p *plan) object {
	properties := object{}
	for _, f := range p.fields {
		properties[f.name] = d.fieldSchema(f)
		if isDuration(f.typ) {
			properties[f.name+millis] = d.aliasSchema(f, "milliseconds")
			properties[f.name+seconds] = d.aliasSchema(f, "seconds")
		}
	}
	return properties
}

func (d dialect) aliasSchema(f *field, unit string) object {
	s := d.scalar(object{"type": "integer", "minimum": 0})
	s["description"] = f.name + " in " + unit
	return s
}

func (d dialect) fieldSchema(f *field) object {
	s := object{}
	maps.Copy(s, d.typeSchema(f.typ, f))
	s["description"] = f.doc
	if f.missing != "" {
		s["description"] = f.doc + " (default: " + f.missing + ")"
	}
	return s
}

func (d dialect) typeSchema(t reflect.Type, f *field) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return d.typeSchema(t.Elem(), f)
	case t == rawType:
		return object{"type": "object"}
	case isText(t) && f.credential != "" && !d.inFile: // readers get hiddenCredential
		return object{"type": "string"}
	case t == reflect.TypeFor[HeaderValue]():
		return d.scalar(textSchema(t), anyScalar)
	case isText(t):
		return d.scalar(textSchema(t))
	case t.Kind() == reflect.Struct:
		return reference(t)
	case t.Kind() == reflect.Map:
		return object{"type": "object", "additionalProperties": d.typeSchema(t.Elem(), &field{})}
	case t.Kind() == reflect.Slice:
		return object{"type": "array", "items": d.typeSchema(t.Elem(), f)}
	case t.Kind() == reflect.String && f.enum != nil:
		return d.scalar(object{"type": "string", "enum": f.enum})
	case t.Kind() == reflect.String && d.inFile:
		return anyScalar
	case t.Kind() == reflect.String:
		return object{"type": "string"}
	case t.Kind() == reflect.Bool:
		return d.scalar(object{"type": "boolean"}, object{"$ref": "#/$defs/Switch"})
	case t.Kind() == reflect.Float64:
		return d.scalar(f.bounds.schema("number"))
	default:
		return d.scalar(f.bounds.schema("integer"))
	}
}

// anyScalar is a text in a file, where 2 and true need no quotes.
var anyScalar = object{"type": []string{"string", "number", "boolean"}}

// scalar returns the first form of a single value. Files also have the other forms, and variables.
func (d dialect) scalar(forms ...object) object {
	if !d.inFile {
		return forms[0]
	}
	return object{"anyOf": append(forms, object{"$ref": "#/$defs/Variable"})}
}

// textSchema returns the schema of a type with its own syntax. A type that is numeric in Go may be written as a
// number, except durations, which need a unit.
func textSchema(t reflect.Type) object {
	pattern := reflect.Zero(t).Interface().(interface{ pattern() string }).pattern()
	if t.Kind() == reflect.String || t.Kind() == reflect.Struct || isDuration(t) {
		return object{"type": "string", "pattern": pattern}
	}
	return object{"type": []string{"string", "integer"}, "pattern": pattern}
}

func (b bounds) schema(kind string) object {
	s := object{"type": kind}
	if b.min != "" {
		s["minimum"] = b.minValue
	}
	if b.max != "" {
		s["maximum"] = b.maxValue
	}
	return s
}
