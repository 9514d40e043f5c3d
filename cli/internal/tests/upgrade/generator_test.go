//go:build unix

package upgrade

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/spec"
)

func TestGeneratorKnowsAllSections(t *testing.T) {
	var schema object
	if err := json.Unmarshal(spec.Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	want := sortedNames(child(schema, "properties", "config", "properties"))
	if got := sortedNames(sections); !slices.Equal(got, want) {
		t.Errorf("sections has %v, want %v", got, want)
	}
}

// A new type then gets its values with the change that adds it, and not only with the next release.
func TestGeneratorHasValuesForAllFields(t *testing.T) {
	s := &servers{issuer: jwttest.New("")}
	v := &values{types: typePools(s), fields: fieldPools(s, "")}
	seen := map[string]bool{}
	var check func(reflect.Type, field)
	check = func(typ reflect.Type, f field) {
		seen[f.id] = true
		kind := typ.Kind()
		switch {
		case v.pool(typ, f) != nil:
		case isText(typ):
			t.Errorf("%s: typePools has no values for %s", f.id, typ)
		case kind == reflect.Map:
			check(typ.Key(), field{id: f.id + " (keys)"})
			check(typ.Elem(), f)
		case kind == reflect.Pointer || kind == reflect.Slice:
			check(typ.Elem(), f)
		case kind == reflect.Struct:
			for _, inner := range fieldsOf(typ) {
				check(inner.Type, inner)
			}
		default:
			t.Errorf("%s: there are no values for %s", f.id, typ)
		}
	}
	roots := []any{
		spec.Route{},
		spec.Redirect{},
		spec.Respond{},
		spec.Static{},
		spec.Share{},
		spec.Cluster{},
		spec.Consumer{},
		spec.Tenant{},
		spec.Policy{},
		spec.Listener{},
		spec.Instance{},
	}
	for _, section := range sections {
		if section != nil {
			roots = append(roots, section)
		}
	}
	for _, root := range roots {
		check(reflect.TypeOf(root), field{})
	}
	for _, id := range slices.Concat(sortedNames(v.fields), alwaysSet) {
		if !seen[id] {
			t.Errorf("%s has values or is always set, but there is no such field", id)
		}
	}
}
