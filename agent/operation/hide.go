package operation

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// hider removes what a client must not see from a text.
type hider func(string) string

// suggestions matches the names that an error offers in place of an unknown cluster or listener. The leader's check and
// the route table don't know who reads their errors, so these names can be another owner's.
var suggestions = regexp.MustCompile(`(no such cluster|has none of that name)(?: \(did you mean [^)]*\)|; (?:existing:|there are) [\w.-]+(?:, [\w.…-]+)*)`)

// hider returns nil if the client may see all texts.
func (c *Call) hider() hider {
	v, limited := c.HiddenVariables(), c.Scope().Limited()
	if v == nil && !limited {
		return nil
	}
	return func(text string) string {
		if limited {
			text = suggestions.ReplaceAllString(text, "$1")
		}
		if v != nil {
			text = v.Replacer.Replace(text)
		}
		return text
	}
}

// Hide returns a text as the client may see it. Answer applies it to all texts of a document, except for identifiers.
func (c *Call) Hide(text string) string {
	if hide := c.hider(); hide != nil {
		return hide(text)
	}
	return text
}

// identifiers are the fields that clients compare, or use in further requests. They stay as they are, even if the value
// of a variable, such as production, happens to occur in them.
var identifiers = []string{
	"id", "key", "keys", "changed", "prefixes", "route", "cluster", "tenant", "instance", "node", "name", "region", "version", "listeners",
	"rev", "hash", "kind", "state", "status", "health", "source", "code", "type",
}

// apply returns a copy of a part of a response, with each text replaced. Stored values are bytes, and so stay as they are.
func (h hider) apply(part reflect.Value) reflect.Value {
	hidden := reflect.New(part.Type()).Elem()
	hidden.Set(part)
	if part.IsZero() {
		return hidden
	}
	switch part.Kind() {
	case reflect.String:
		hidden.SetString(h(part.String()))
	case reflect.Interface:
		hidden.Set(h.apply(part.Elem()))
	case reflect.Pointer:
		hidden.Set(h.apply(part.Elem()).Addr())
	case reflect.Slice:
		if part.Type().Elem().Kind() != reflect.Uint8 {
			hidden.Set(reflect.MakeSlice(part.Type(), part.Len(), part.Len()))
			for i := range part.Len() {
				hidden.Index(i).Set(h.apply(part.Index(i)))
			}
		}
	case reflect.Map:
		hidden.Set(reflect.MakeMap(part.Type()))
		for key, item := range part.Seq2() {
			hidden.SetMapIndex(key, h.apply(item))
		}
	case reflect.Struct:
		for f, field := range part.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.IsExported() && !(isText(f.Type) && slices.Contains(identifiers, name)) {
				hidden.FieldByIndex(f.Index).Set(h.apply(field))
			}
		}
	}
	return hidden
}

// isText reports whether a type is a string, or a list or a map of strings.
func isText(t reflect.Type) bool {
	if t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t.Kind() == reflect.String
}
