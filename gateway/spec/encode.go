package spec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Encode returns the canonical JSON of a value of this package, or of maps, slices and scalars. Names are in
// camelCase and sorted, empty fields are omitted unless they are required, and strings have no HTML escapes.
// Decoding it returns an equal value.
func Encode(value any) []byte {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.out.Reset()
	e.value(reflect.ValueOf(value))
	return bytes.Clone(e.out.Bytes())
}

var encoders = sync.Pool{New: func() any {
	e := new(encoder)
	e.texts = json.NewEncoder(&e.out)
	e.texts.SetEscapeHTML(false)
	return e
}}

type encoder struct {
	out   bytes.Buffer
	texts *json.Encoder // writes to out
}

var marshalType = reflect.TypeFor[encoding.TextMarshaler]()

func (e *encoder) value(v reflect.Value) {
	switch {
	case !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil():
		e.out.WriteString("null")
	case v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface:
		e.value(v.Elem())
	case v.Type().Implements(marshalType):
		text, _ := v.Interface().(encoding.TextMarshaler).MarshalText() // the types of this package never fail
		e.text(string(text))
	case v.Kind() == reflect.String && v.Type() != reflect.TypeFor[json.Number]():
		e.text(v.String())
	case v.Kind() == reflect.Struct:
		e.structure(v)
	case v.Kind() == reflect.Map:
		e.object(appendMembers(nil, v))
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		e.list(v)
	default:
		e.leaf(v.Interface())
	}
}

func (e *encoder) text(s string) {
	if !unescapedChars.HasAll(s) {
		e.leaf(s)
		return
	}
	e.out.WriteByte('"')
	e.out.WriteString(s)
	e.out.WriteByte('"')
}

// leaf writes a scalar, or JSON that is already canonical.
func (e *encoder) leaf(value any) {
	if raw, ok := value.(json.RawMessage); ok {
		e.out.Write(raw)
		return
	}
	if err := e.texts.Encode(value); err != nil {
		panic("spec: no canonical form: " + err.Error()) // a type that plan.go doesn't support either
	}
	e.out.Truncate(e.out.Len() - len("\n"))
}

func (e *encoder) structure(v reflect.Value) {
	members, p := make([]member, 0, 8), plans[v.Type()]
	for _, f := range p.sorted {
		field := v
		for _, i := range f.index { // faster than FieldByIndex
			field = field.Field(i)
		}
		if f.required || !field.IsZero() {
			members = append(members, member{f.name, field})
		}
	}
	if p.annotations != nil {
		members = appendMembers(members, v.FieldByIndex(p.annotations))
	}
	e.object(members)
}

func (e *encoder) list(v reflect.Value) {
	e.out.WriteByte('[')
	for i := range v.Len() {
		if i > 0 {
			e.out.WriteByte(',')
		}
		e.value(v.Index(i))
	}
	e.out.WriteByte(']')
}

type member struct {
	name  string
	value reflect.Value
}

// appendMembers appends the entries of a map.
func appendMembers(members []member, v reflect.Value) []member {
	for it := v.MapRange(); it.Next(); {
		members = append(members, member{it.Key().String(), it.Value()})
	}
	return members
}

func (e *encoder) object(members []member) {
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	e.out.WriteByte('{')
	for i, member := range members {
		if i > 0 {
			e.out.WriteByte(',')
		}
		e.text(member.name)
		e.out.WriteByte(':')
		e.value(member.value)
	}
	e.out.WriteByte('}')
}
