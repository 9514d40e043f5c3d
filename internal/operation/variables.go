package operation

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/access"
	"grapevine/gateway"
	"grapevine/gateway/spec"
)

// variables hides the values of the variables in the static files. Secrets are passed in them, and the files can't be
// read through the API.
type variables struct {
	file     *spec.File
	Replacer *strings.Replacer
}

// SeesVariables reports whether the client may see the values of variables. Only administrators may.
func (c *Call) SeesVariables() bool { return c.Role() == "" || c.Role() == access.RoleAdmin }

// HiddenVariables returns what the client must not see, or nil.
func (c *Call) HiddenVariables() *variables {
	table := c.Node.Table()
	if c.SeesVariables() || table == nil {
		return nil
	}
	file := table.Static()
	if file == nil || len(file.Variables()) == 0 {
		return nil
	}
	v := c.Node.variables.Load()
	if v == nil || v.file != file {
		v = &variables{file, file.HideVariables()}
		c.Node.variables.Store(v)
	}
	return v
}

// identifiers are the fields that clients compare, or use in further requests. They stay as they are, even if the value
// of a variable, such as production, happens to occur in them.
var identifiers = []string{
	"id", "key", "keys", "changed", "prefixes", "route", "cluster", "tenant", "instance", "node", "name", "region", "version", "listeners",
	"rev", "hash", "kind", "state", "status", "health", "source", "code", "type",
}

// hide returns a copy of a part of a response, with the names of variables in place of their values. Stored values are
// bytes, and so stay as they are.
func (v *variables) hide(part reflect.Value) reflect.Value {
	hidden := reflect.New(part.Type()).Elem()
	hidden.Set(part)
	if part.IsZero() {
		return hidden
	}
	switch part.Kind() {
	case reflect.String:
		hidden.SetString(v.Replacer.Replace(part.String()))
	case reflect.Interface:
		hidden.Set(v.hide(part.Elem()))
	case reflect.Pointer:
		hidden.Set(v.hide(part.Elem()).Addr())
	case reflect.Slice:
		if part.Type().Elem().Kind() != reflect.Uint8 {
			hidden.Set(reflect.MakeSlice(part.Type(), part.Len(), part.Len()))
			for i := range part.Len() {
				hidden.Index(i).Set(v.hide(part.Index(i)))
			}
		}
	case reflect.Map:
		hidden.Set(reflect.MakeMap(part.Type()))
		for key, item := range part.Seq2() {
			hidden.SetMapIndex(key, v.hide(item))
		}
	case reflect.Struct:
		for f, field := range part.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.IsExported() && !(isText(f.Type) && slices.Contains(identifiers, name)) {
				hidden.FieldByIndex(f.Index).Set(v.hide(field))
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

// HideInRequest hides values of any length in a forwarded request, where a short one can be a secret too. It replaces
// only whole words, because short texts occur in others by chance.
func (v *variables) HideInRequest(f *gateway.Forward) {
	for name, value := range v.file.Variables() {
		if len(value) >= spec.MinHidden {
			continue
		}
		word, err := regexp.Compile(`(^|[^\w{])` + regexp.QuoteMeta(value) + `($|[^\w}])`)
		if err != nil { // the value is not UTF-8, and so can't be in a request
			continue
		}
		hide := func(text string) string { return word.ReplaceAllString(text, "${1}$${"+name+"}${2}") }
		f.Target = hide(f.Target)
		for i, line := range f.Fields {
			header, text, _ := strings.Cut(line, ": ")
			f.Fields[i] = header + ": " + hide(text)
		}
	}
}
