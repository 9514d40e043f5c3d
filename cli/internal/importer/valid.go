package importer

import (
	"errors"
	"reflect"
	"strings"

	"grapevine/gateway/spec"
)

// addValid clears invalid fields of value until it is valid, and then adds it. It calls cleared after each field.
func (b *Builder) addValid(key string, value any, cleared func(spec.Fault)) bool {
	fields := reflect.ValueOf(value).Elem()
	for range fields.NumField() {
		data, fault := check(key, value)
		if fault == nil {
			b.result.Values[key] = data
			return true
		}
		if !clearField(fields, topField(*fault)) {
			break
		}
		cleared(*fault)
	}
	return false
}

// check returns the canonical form of a value, or its first fault.
func check(key string, value any) ([]byte, *spec.Fault) {
	decoded, err := spec.Decode(key, spec.Encode(value), spec.FormJSON)
	if faults, ok := errors.AsType[spec.Faults](err); ok {
		return nil, &spec.Fault{Field: faults[0].Field, Value: faults[0].Value, Problem: faults[0].Problem}
	} else if err != nil {
		return nil, &spec.Fault{Problem: err.Error()}
	}
	return decoded.JSON, nil
}

// topField returns the first name in the path of a fault's field.
func topField(f spec.Fault) string { return f.Field[:strings.IndexAny(f.Field+".", ".[")] }

// clearField clears the field of a struct that has a name in JSON. It returns false if nothing has changed.
func clearField(fields reflect.Value, name string) bool {
	for field, value := range fields.Fields() {
		if tag, _, _ := strings.Cut(field.Tag.Get("json"), ","); tag == name && name != "" && !value.IsZero() {
			value.SetZero()
			return true
		}
	}
	return false
}
