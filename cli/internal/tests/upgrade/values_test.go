//go:build unix

package upgrade

import (
	"encoding"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// values generates values of the types of package spec by reflection, so that it also covers future fields. The values
// are often invalid in some part; see prune.
type values struct {
	*rand.Rand
	types  map[string][]any
	fields map[string][]any
	least  float64 // the lowest probability that a field is set

	// favoured says for each field of a large struct whether this seed sets it often. Features that are rare in all seeds would hardly
	// ever meet (Groce et al., "Swarm Testing", 2012).
	favoured map[string]bool
}

func (v *values) chance(p float64) bool { return v.Float64() < p }

func pick[T any](v *values, pool ...T) T { return pool[v.IntN(len(pool))] }

// generate returns a value of the struct T.
func generate[T any](v *values) object { return v.object(reflect.TypeFor[T]()) }

// field is a field of a struct in package spec.
type field struct {
	reflect.StructField
	name string // in JSON
	id   string // "Type.name"
}

func fieldsOf(t reflect.Type) (fields []field) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		id := t.Name() + "." + name
		switch {
		case f.Anonymous:
			fields = append(fields, fieldsOf(f.Type)...)
		case name != "" && name != "-" && neverSet[id] == "":
			fields = append(fields, field{f, name, id})
		}
	}
	return fields
}

// isNew reports whether the last release lacks the field. A tag such as "13:a" means that only a value is new.
func (f field) isNew() bool {
	since := f.Tag.Get("since")
	return since != "" && !strings.Contains(since, ":")
}

func (f field) stopsRequests() bool {
	access, _, _ := strings.Cut(f.Tag.Get("access"), ",")
	return f.id == "Route.fault" || slices.Contains([]string{"require", "narrow", "allow", "deny"}, access)
}

// denseObject sets more fields. It is for the types of which a scenario has only few values.
func (v *values) denseObject(t reflect.Type) object {
	dense := *v
	dense.least = 0.45
	return dense.object(t)
}

func (v *values) object(t reflect.Type) object {
	o := object{}
	fields := fieldsOf(t)
	for _, f := range fields {
		if !f.isNew() && v.chance(max(v.least, v.frequency(f, len(fields)))) {
			o[f.name] = v.value(f.Type, f)
		}
	}
	return o
}

// frequency returns the probability that a field is set, in a struct with that many fields.
func (v *values) frequency(f field, fields int) float64 {
	if f.Tag.Get("required") != "" || slices.Contains(alwaysSet, f.id) {
		return 1
	}
	p := min(0.7, 3/float64(fields))
	if p >= 0.5 {
		return p
	}
	if _, decided := v.favoured[f.id]; !decided {
		v.favoured[f.id] = v.chance(0.6)
	}
	isFeature := f.Type.Kind() == reflect.Pointer && f.Type.Elem().Kind() == reflect.Struct
	switch {
	case !v.favoured[f.id]:
		return p / 3
	case f.stopsRequests(): // with many of these, no request would reach a backend
		return p * 0.6
	case isFeature:
		return max(p, 0.5)
	}
	return p
}

// value returns a value of the type t, which is that of f or of its elements.
func (v *values) value(t reflect.Type, f field) any {
	switch {
	case isText(t):
		return pick(v, v.pool(t, f)...)
	case t.Kind() == reflect.Pointer:
		return v.value(t.Elem(), f)
	case t.Kind() == reflect.Struct:
		return v.object(t)
	case t.Kind() == reflect.Slice:
		return v.list(t, f)
	case t.Kind() == reflect.Map:
		entries := object{}
		for range 1 + v.IntN(2) {
			name := pick(v, v.pool(t.Key(), field{})...)
			entries[fmt.Sprint(name)] = v.value(t.Elem(), f)
		}
		return entries
	}
	return pick(v, v.pool(t, f)...)
}

func (v *values) list(t reflect.Type, f field) (items []any) {
	for range 1 + v.IntN(2) {
		item := v.value(t.Elem(), f)
		isRepeated := len(items) > 0 && reflect.DeepEqual(items[0], item)
		if !isRepeated {
			items = append(items, item)
		}
	}
	return items
}

func isText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) && !hasFields(t)
}

func hasFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(t.NumField()-1).Tag.Get("json") != ""
}

// pool returns the values of a type without parts, or nil if it knows none.
func (v *values) pool(t reflect.Type, f field) (pool []any) {
	switch {
	case v.fields[f.id] != nil:
		return v.fields[f.id]
	case f.Tag.Get("enum") != "":
		for name := range strings.SplitSeq(f.Tag.Get("enum"), "|") {
			pool = append(pool, name)
		}
		return pool
	case t == reflect.TypeFor[spec.Duration]():
		return []any{longDuration(f)}
	case isText(t):
		return v.types[t.Name()]
	}
	switch t.Kind() {
	case reflect.String:
		return words
	case reflect.Bool:
		return []any{true, true, false}
	case reflect.Int, reflect.Float64:
		return []any{largeNumber(f)}
	}
	return nil
}

// longDuration returns a duration that doesn't end during a run.
func longDuration(f field) string {
	_, limit, _ := strings.Cut(f.Tag.Get("range"), "..")
	longest, err := time.ParseDuration(limit)
	if err == nil && longest < 24*time.Hour {
		return limit
	}
	return "24h"
}

// largeNumber returns a number that, as a limit of concurrency or of failures, is not reached.
func largeNumber(f field) int {
	_, limit, _ := strings.Cut(f.Tag.Get("range"), "..")
	largest, err := strconv.Atoi(limit)
	if err != nil {
		return 100
	}
	return min(largest, 100)
}
