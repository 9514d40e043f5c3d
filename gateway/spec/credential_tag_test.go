package spec

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestCredentialsHaveTheirTag walks the schema, so that a new field can't be forgotten.
func TestCredentialsHaveTheirTag(t *testing.T) {
	types := []reflect.Type{reflect.TypeFor[PasswordHash](), reflect.TypeFor[TokenHash](), reflect.TypeFor[Users](), reflect.TypeFor[Sealed]()}
	for owner, p := range plans {
		for _, f := range p.fields {
			typ := f.typ
			for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
				typ = typ.Elem()
			}
			if slices.Contains(types, typ) != (f.credential != "") {
				t.Errorf("%s.%s has the type %s and the tag credential:%q", owner, f.name, typ, f.credential)
			}
		}
	}
}

func TestTaggedCredentialsAreHiddenAndKept(t *testing.T) {
	var keys []string
	for _, k := range kinds {
		keys = append(keys, root+"/"+k.name+strings.Repeat("/x", len(k.rest)))
	}
	for _, s := range sections {
		keys = append(keys, root+"/config/"+s.name)
	}
	found := 0
	for _, key := range keys {
		for _, c := range credentialsOf(key) {
			found++
			value, last := `"the-hash"`, c.path[len(c.path)-1]
			for _, f := range slices.Backward(c.path) {
				switch {
				case f.typ.Kind() == reflect.Map, c.alone && f != last && f.typ.Kind() != reflect.Pointer:
					t.Errorf("%s: hideAt or fieldAt can't follow the field %s", key, f.name)
				case f.typ.Kind() == reflect.Slice:
					value = "[" + value + "]"
				}
				value = `{"` + f.name + `":` + value + `}`
			}
			if hidden, _ := HideCredentials(key, []byte(value)); last.typ != reflect.TypeFor[Sealed]() && string(hidden) != strings.Replace(value, "the-hash", "hidden", 1) {
				t.Errorf("%s: readers see %s as %s", key, value, hidden)
			}
			if _, err := DecodeStored(key, []byte(value)); err != nil && strings.Contains(err.Error(), "the-hash") {
				t.Errorf("%s: the fault quotes the value: %v", key, err)
			}
			if kind, _ := CredentialKind(key); kind != c.kind || !slices.Contains([]string{"secrets", "certs", "consumers", "tokens"}, kind) {
				t.Errorf("%s: has the kinds %q and %q, want one that a rollback can include", key, kind, c.kind)
			}
			if c.alone && !last.typ.Implements(reflect.TypeFor[replaceable]()) {
				t.Errorf("%s: %s is not replaceable", key, last.typ)
			}
		}
	}
	if found < 6 {
		t.Errorf("found only %d credentials", found)
	}
}
