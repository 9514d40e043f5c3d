package spec

import (
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// Merge decodes data that contains only some fields of a value. The missing fields are taken from stored, the
// current value in JSON. It follows the rules of a JSON merge patch (RFC 7396): null removes a field. This also
// applies to the shorthand format. Objects are merged, and any other value replaces the current one.
func Merge(key string, stored, data []byte, form Form) (Decoded, error) {
	return decode(&decoder{base: stored}, key, data, form)
}

// mergeTrees returns t with the changes in patch. It doesn't modify t. shape is the type of the value, or nil if it has
// no schema. If the patch removes a field, the result contains the field with the value null. So the decoder can
// still report an unknown field name.
func mergeTrees(t *syntax.Tree, patch *syntax.Tree, shape reflect.Type) *syntax.Tree {
	if p := plans[shape]; p != nil && p.bare != nil && patch.IsScalar() { // for example, off changes only the field enabled
		patch = &syntax.Tree{Kind: syntax.Dict, At: patch.At, Entries: []syntax.Entry{{Name: p.bare.name, At: patch.At, Value: patch}}}
	}
	if s := switchables[shape]; s != nil && isOn(patch) { // the decoder must see an off, for its notice
		patch = s.expand(patch.At)
	}
	if patch.Kind != syntax.Dict {
		return patch
	}
	var stored []syntax.Entry
	if t != nil && t.Kind == syntax.Dict {
		stored = t.Entries
	}
	merged := &syntax.Tree{Kind: syntax.Dict, At: patch.At}
	for _, e := range stored {
		if !slices.ContainsFunc(patch.Entries, func(change syntax.Entry) bool { return sameField(shape, e.Name, change.Name) }) {
			merged.Entries = append(merged.Entries, e)
		}
	}
	for _, change := range patch.Entries {
		var old *syntax.Tree
		if i := slices.IndexFunc(stored, func(e syntax.Entry) bool { return sameField(shape, e.Name, change.Name) }); i >= 0 {
			old = stored[i].Value
		}
		inner := typeOfField(shape, change.Name)
		value := change.Value
		if value.IsWordNull() || old == nil && value.OnlyRemoves() {
			value = &syntax.Tree{Kind: syntax.Null, At: value.At}
		}
		if value.Kind == syntax.Null && (shape == nil || strings.HasPrefix(change.Name, "x-")) { // without a schema, the decoder would treat null as a value
			continue
		}
		merged.Entries = append(merged.Entries, syntax.Entry{Name: change.Name, At: change.At, Value: mergeTrees(old, value, inner)})
	}
	return merged
}

// sameField reports whether two names refer to the same field of a type, such as timeout and timeoutMs.
func sameField(shape reflect.Type, a, b string) bool {
	if p := plans[shape]; p != nil && a != b {
		first, known := p.byName[fold(a)]
		return known && first.field == p.byName[fold(b)].field
	}
	return a == b
}

// typeOfField returns the type of a field or of the values of a map, or nil if it has no schema.
func typeOfField(shape reflect.Type, name string) reflect.Type {
	var inner reflect.Type
	if p := plans[shape]; p != nil {
		if s, known := p.byName[fold(name)]; known {
			inner = s.typ
		}
	} else if shape != nil && shape.Kind() == reflect.Map {
		inner = shape.Elem()
	}
	for inner != nil && inner.Kind() == reflect.Pointer {
		inner = inner.Elem()
	}
	return inner
}
