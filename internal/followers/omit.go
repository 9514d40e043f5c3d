package followers

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Optional is a field with the tag omit:"true". A gateway that is too old for it works better without it than without the
// whole value: it would ignore a maintenance or the defaults, and answer the requests of a cluster with 503.
type Optional struct {
	spec.Newer
	// Without is the tag of that name, which says what happens without the field. If it has one, a write omits the field too.
	Without string
}

// optional has the optional fields of the values at and below some keys.
var optional = map[string][]Optional{
	"gateway/clusters":    optionalIn(reflect.TypeFor[spec.Cluster](), ""),
	"gateway/maintenance": optionalIn(reflect.TypeFor[spec.Maintenance](), ""),
	spec.DefaultsKey:      optionalIn(reflect.TypeFor[spec.Defaults](), ""),
}

func optionalIn(t reflect.Type, path string) (all []Optional) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		switch {
		case f.Tag.Get("omit") == "true":
			for _, part := range partsOf(f, path) {
				all = append(all, Optional{part, f.Tag.Get("without")})
			}
		case nameOf(f) != "":
			all = append(all, optionalIn(f.Type, path+nameOf(f)+".")...)
		}
	}
	return all
}

// PartOf returns the name and the level in the tags of a field of T, which is a type of package spec.
func PartOf[T any](goName string) spec.Newer {
	f, _ := reflect.TypeFor[T]().FieldByName(goName)
	parts := partsOf(f, "")
	if len(parts) == 0 {
		panic(fmt.Sprintf("followers: %s has no field %s with a level", reflect.TypeFor[T](), goName))
	}
	return parts[0]
}

func nameOf(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// partsOf returns what a tag such as since:"8" or since:"8:a|b,9:c" declares.
func partsOf(f reflect.StructField, path string) (parts []spec.Newer) {
	for one := range strings.SplitSeq(f.Tag.Get("since"), ",") {
		number, values, _ := strings.Cut(one, ":")
		level, err := strconv.Atoi(number)
		if err != nil { // there is no tag; package spec refuses a wrong one
			return nil
		}
		for value := range strings.SplitSeq(values, "|") {
			parts = append(parts, spec.Newer{Field: path + nameOf(f), Value: value, Level: level})
		}
	}
	return parts
}

// For returns an entry without the optional fields that are too new for a follower's level.
func For(level int, e kv.Entry) kv.Entry {
	return Omit(e, func(o Optional) bool { return o.Level > level })
}

// Omit returns an entry without the optional fields for which omits is true. It asks only about those that the value has.
func Omit(e kv.Entry, omits func(Optional) bool) kv.Entry {
	for prefix, all := range optional {
		if !kv.Under(prefix, e.Key) {
			continue
		}
		for _, o := range all {
			rest, found := remove(e.Value, strings.Split(o.Field, "."), o.Value)
			if found && omits(o) {
				e.Value = rest
			}
		}
	}
	return e
}

// remove returns a JSON object without a nested field. If only is not empty, the field must have that text.
func remove(object []byte, path []string, only string) (rest []byte, found bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil || fields[path[0]] == nil {
		return nil, false
	}
	name := path[0]
	switch {
	case len(path) > 1:
		fields[name], found = remove(fields[name], path[1:], only)
	case only == "" || string(fields[name]) == strconv.Quote(only):
		delete(fields, name)
		found = true
	}
	if !found {
		return nil, false
	}
	return spec.Encode(fields), true
}
