package spec

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/internal/base/xslices"
)

// FeatureLevel is the feature level of this program: the highest one whose values it can read.
const FeatureLevel = 10

// Newer is a part of a value that nodes below a certain feature level can't read.
type Newer struct {
	Field string // as in Fault
	Value string // the new value, if the field itself is not new; else empty
	Level int    // the first feature level that reads it
}

// NewerParts returns the parts of a stored value that are newer than feature level 0, sorted by name. For an
// invalid value it returns no fields, because other code refuses it.
func NewerParts(key string, value []byte) []Newer {
	var inner []Newer
	if slices.ContainsFunc(newerWords, func(word []byte) bool { return bytes.Contains(value, word) }) { // most values need no decoding
		if decoded, err := DecodeStored(key, value); err == nil && decoded.Value != nil {
			inner = plans.newer(reflect.ValueOf(decoded.Value), "", since{})
			if countsCallersTogether(decoded.Value) {
				inner = append(inner, Newer{Field: "scope", Value: "cluster", Level: callersTogetherSince})
			}
			for _, h := range secretHeadersOf(decoded.Value) {
				for _, ref := range h.Secrets {
					inner = append(inner, Newer{Field: h.Field, Value: string(ref), Level: secretsInHeadersSince})
				}
			}
		}
	}
	if level := sinceOfKey(key); level > 0 {
		return Newer{Level: level}.with(inner)
	}
	return inner
}

// AddedParts returns the NewerParts of the value that is written to a key, without those that its value before already has.
// before is nil for a new key. Ephemeral keys have none.
func AddedParts(key string, before, value []byte) []Newer {
	if Ephemeral(key) {
		return nil
	}
	parts := NewerParts(key, value)
	if len(parts) == 0 || before == nil {
		return parts
	}
	had := NewerParts(key, before)
	return slices.DeleteFunc(parts, func(p Newer) bool { return slices.Contains(had, p) })
}

// callersTogetherSince is the first feature level whose nodes exchange the counts of callers. Earlier nodes know the
// value scope=cluster, but only for policies by route, tenant or all.
const callersTogetherSince = 2

func countsCallersTogether(value any) bool {
	switch v := value.(type) {
	case *Policy:
		return v.CountsCallersTogether()
	case *Edge:
		return v.Scope == "cluster"
	}
	return false
}

// with returns n, and those of the parts inside it that need an even higher level.
func (n Newer) with(inner []Newer) []Newer {
	return append([]Newer{n}, slices.DeleteFunc(inner, func(part Newer) bool { return part.Level <= n.Level })...)
}

// sinceOfKey returns the first feature level whose nodes can read keys of this kind or section.
func sinceOfKey(key string) int {
	steps := strings.Split(key, "/")
	if len(steps) < 3 || steps[0] != root {
		return 0
	}
	for _, k := range kinds {
		if k.name == steps[1] && k.since > 0 {
			return k.since
		}
	}
	for _, s := range sections {
		if steps[1] == "config" && s.name == steps[2] {
			return s.since
		}
	}
	return 0
}

// since is the parsed tag of a field that is newer than feature level 0. since:"1" means that the field was
// added in level 1. since:"1:a|b" means that the field is older, but accepts the values a and b from level 1 on.
// since:"1,2:a" means that the field was added in level 1, and its value a in level 2.
type since struct {
	level  int
	values []string // nil: all
	later  string   // the tag after the comma
}

func parseSince(tag string) (s since) {
	if tag == "" {
		return s
	}
	tag, s.later, _ = strings.Cut(tag, ",")
	level, values, some := strings.Cut(tag, ":")
	if some {
		s.values = strings.Split(values, "|")
	}
	var err error
	if s.level, err = strconv.Atoi(level); err != nil || s.level < 1 {
		panic(fmt.Sprintf("spec: tag since:%q: want a feature level from 1 on", tag))
	}
	return s
}

// newerWords are the names of newer fields, and newer values of older fields. Every value with a newer part
// contains at least one of them.
var newerWords = append(plans.newerWords(), []byte("?"), []byte(hostPlaceholder), []byte(socketScheme), []byte(secretScheme), []byte(`"password"`), []byte(`"scope"`)) // see the method since of Prefix, Target, Address and PasswordHash, and SecretHeader

func (ps planSet) newerWords() (words [][]byte) {
	for _, p := range ps {
		for _, f := range p.fields {
			switch {
			case f.since.level == 0:
			case f.since.values == nil || f.typ == reflect.TypeFor[*bool](): // true and false are in most values
				words = append(words, []byte(strconv.Quote(f.name)))
			default:
				for s := f.since; s.level > 0; s = parseSince(s.later) {
					for _, value := range s.values {
						words = append(words, []byte(strconv.Quote(value)))
					}
				}
			}
		}
	}
	return words
}

// newer returns the newer parts of v. path is the position of v in the stored value. s is the tag of its field.
func (ps planSet) newer(v reflect.Value, path string, s since) (parts []Newer) {
	switch {
	case !v.IsValid():
		return nil
	case v.Kind() == reflect.Pointer:
		return ps.newer(v.Elem(), path, s)
	case isText(v.Type()):
		if text, ok := v.Interface().(interface{ since() int }); ok && text.since() > 0 {
			if v.Type() == reflect.TypeFor[PasswordHash]() { // the value appears in errors and logs
				return []Newer{{Field: path, Value: "a weak hash", Level: text.since()}}
			}
			return []Newer{{Field: path, Value: v.String(), Level: text.since()}}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			parts = append(parts, ps.newer(v.Index(i), fmt.Sprintf("%s[%d]", path, i), s)...)
		}
		return parts
	case v.Kind() == reflect.Map:
		names := v.MapKeys()
		xslices.SortBy(names, reflect.Value.String)
		for _, name := range names {
			parts = append(parts, ps.newer(v.MapIndex(name), join(path, name.String()), s)...)
		}
		return parts
	case v.Kind() == reflect.Struct:
		return ps.newerFields(v, path)
	}
	if text := fmt.Sprint(v); slices.Contains(s.values, text) {
		return []Newer{{Field: path, Value: text, Level: s.level}}
	}
	if s.later != "" {
		return ps.newer(v, path, parseSince(s.later))
	}
	return nil
}

func (ps planSet) newerFields(v reflect.Value, path string) (parts []Newer) {
	for _, f := range ps[v.Type()].sorted {
		switch field := v.FieldByIndex(f.index); {
		case field.IsZero():
		case f.since.level > 0 && f.since.values == nil:
			whole := Newer{Field: join(path, f.name), Level: f.since.level}
			parts = append(parts, whole.with(ps.newer(field, whole.Field, parseSince(f.since.later)))...)
		default:
			parts = append(parts, ps.newer(field, join(path, f.name), f.since)...)
		}
	}
	return parts
}
