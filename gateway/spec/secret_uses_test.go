package spec

import (
	"reflect"
	"strings"
	"testing"
)

// A type that accepts secret:NAME without being a referrer would let a token with prefixes use any secret.
func TestEveryReferenceToASecretIsFound(t *testing.T) {
	for owner, p := range plans {
		for _, f := range p.fields {
			typ := f.typ
			for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
				typ = typ.Elem()
			}
			text, _ := reflect.Zero(typ).Interface().(interface{ pattern() string })
			accepts := text != nil && strings.Contains(text.pattern(), "secret") ||
				typ != reflect.TypeFor[Sealed]() && strings.Contains(owner.FieldByIndex(f.index).Tag.Get("doc"), "secret:")
			inHeaders := typ == reflect.TypeFor[HeaderChanges]() || (owner == reflect.TypeFor[ActiveHealth]() && f.name == "headers") // see secretHeadersOf
			if accepts && !inHeaders && !typ.Implements(reflect.TypeFor[referrer]()) {
				t.Errorf("%s.%s can refer to a secret, but %s is not a referrer", owner, f.name, typ)
			}
		}
	}
}
