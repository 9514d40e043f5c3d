package access_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
)

type object = map[string]any

// generator makes values from the types of their fields. It doesn't read the tag owner, so that a wrong tag is found too.
// Names come from small pools, so that the values of different owners often meet.
type generator struct {
	*rand.Rand
	backends []string
	// preferred has names by type that are chosen more often, so that enough of a party's writes are accepted.
	preferred map[string][]string
	choices   map[reflect.Type][]*field // see choicesOf
}

// namePools has the texts by the name of their type.
var namePools = map[string][]string{
	"Host": {
		"a.test", "x.a.test", "*.a.test", "shop.test", "admin.test", "x.in.test", "*.in.test", "acme.t.test", "globex.t.test",
		"initech.t.test", "*.t.test", "*.test", "127.0.0.1",
	},
	"Path":           {"/{**r}", "/{**r}", "/b/{**r}", "/b/x", "/b/{id}", "/p/{**r}", "/p/x", "/{first}/x", "/pay/{**r}", "/pay/x", "/PAY/x", "/ready"},
	"Regex":          {"/pay/.*", "/b/.*", "/[bp]/x", "(?i)/P/x", "/.*"},
	"ClusterID":      {"shop", "shop", "pool", "acme", "globex", "a-1", "b-1", "old-1", "op-1", "service"},
	"Name":           {"all", "route", "client", "tenant", "header", "caller", "a-1", "old-1", "main"},
	"TenantID":       {"acme", "globex", "initech", "other"},
	"ListenerName":   {"internal", "internal", "http", "https"},
	"RoutePattern":   {"*", "a-*", "op-1", "old-1"},
	"ConsumerTenant": {"*", "a-1", "op-1", "old-1"},
	"TokenHash":      {gatewaytest.KeyHash("of-ann"), gatewaytest.KeyHash("other")},
	"CIDR":           {"192.0.2.0/24", "192.0.2.0/24", "10.0.0.0/8", "0.0.0.0/0"},
	"RateBy":         {"all", "route", "client", "tenant", "caller", "header:X-Role"},
}

// textPools is like namePools, for the types that name nothing of another owner.
var textPools = map[string][]string{
	"string":     {"admin", "role", "ann@a.test"},
	"Method":     {"GET", "POST"},
	"HeaderName": {"X-Role", "X-Tenant-Id"},
	"Prefix":     {"/b", "/pay"},
	"Duration":   {"1h"},
	"Time":       {"2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z"},
	"Size":       {"1MiB"},
	"SecretRef":  {"secret:api"},
	"TLSRef":     {"secret:api"},
	"Target":     {"/moved"},
}

// skippedFields would make a result depend on time, for example by ejecting a backend, or can't be written through the API.
var skippedFields = []string{
	"fault", "health", "discover", "burst", "quota", "http2", "resilience", "refuseLocal", "heartbeat",
	"managedBy", "schema", "routeId", "instanceId", "tunnel",
}

func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// value returns a value of a type, or nil if it has no pool.
func (g *generator) value(t reflect.Type, tag reflect.StructTag) any {
	switch name := t.Name(); {
	case name == "Address" || name == "ServiceURL":
		return oneOf(g, g.backends...)
	case g.preferred[name] != nil && g.chance(70):
		return oneOf(g, g.preferred[name]...)
	case namePools[name] != nil:
		return oneOf(g, namePools[name]...)
	case name == "string" && tag.Get("enum") != "":
		return oneOf(g, strings.Split(tag.Get("enum"), "|")...)
	case textPools[name] != nil:
		return oneOf(g, textPools[name]...)
	}
	switch t.Kind() {
	case reflect.Pointer:
		return g.value(t.Elem(), tag)
	case reflect.Bool:
		return g.chance(80)
	case reflect.Int:
		return oneOf(g, -1, 1, 5, 403)
	case reflect.Slice:
		return g.list(t.Elem(), tag)
	case reflect.Map:
		name, isText := g.value(t.Key(), "").(string)
		if !isText {
			name = "one"
		}
		return object{name: g.value(t.Elem(), "")}
	case reflect.Struct:
		return g.fields(t, object{}, 2)
	}
	return nil
}

func (g *generator) list(element reflect.Type, tag reflect.StructTag) (list []any) {
	for range oneOf(g, 1, 1, 2) {
		item := g.value(element, tag)
		if !slices.ContainsFunc(list, func(other any) bool { return reflect.DeepEqual(other, item) }) {
			list = append(list, item)
		}
	}
	return list
}

// fields sets the required fields of a struct type in value, and about count others.
func (g *generator) fields(t reflect.Type, value object, count int) object {
	set := func(f *field) {
		if item := g.value(f.Type, f.Tag); item != nil {
			value[f.name] = item
		}
	}
	choices := g.choicesOf(t)
	for _, f := range choices {
		if f.required && value[f.name] == nil {
			set(f)
		}
	}
	for range min(count, len(choices)) {
		set(oneOf(g, choices...))
	}
	return value
}

type field struct {
	reflect.StructField
	name     string
	required bool
}

// choicesOf returns the fields of a struct type, each as often as its weight says.
func (g *generator) choicesOf(t reflect.Type) []*field {
	if g.choices[t] != nil {
		return g.choices[t]
	}
	for _, f := range reflect.VisibleFields(t) {
		if name := jsonName(f); name != "" && name != "-" && !slices.Contains(skippedFields, name) {
			one := &field{f, name, f.Tag.Get("required") == "true"}
			g.choices[t] = append(g.choices[t], slices.Repeat([]*field{one}, weightOf(f))...)
		}
	}
	return g.choices[t]
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// weightOf prefers the fields that contain names, switch something on, or affect access.
func weightOf(f reflect.StructField) int {
	access := f.Tag.Get("access")
	if hasNames(f.Type) || f.Type.Kind() == reflect.Bool || (access != "" && access != "none") {
		return 8
	}
	return 1
}

func hasNames(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return hasNames(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return jsonName(f) != "" && hasNames(f.Type) })
	}
	return namePools[t.Name()] != nil
}

var shapes = map[string]reflect.Type{
	"routes": reflect.TypeFor[spec.Route](), "clusters": reflect.TypeFor[spec.Cluster](), "tenants": reflect.TypeFor[spec.Tenant](),
	"consumers": reflect.TypeFor[spec.Consumer](), "policies": reflect.TypeFor[spec.Policy](),
	"maintenance": reflect.TypeFor[spec.Maintenance](), "instances": reflect.TypeFor[spec.Instance](),
}

// kindOf returns routes for gateway/routes/shop.
func kindOf(key string) string { return strings.Split(key, "/")[1] }

// newValue returns a value for a key: what it needs to have an effect, and some random fields.
func (g *generator) newValue(key string) object {
	value := object{}
	add := func(fields ...string) {
		for _, f := range g.choicesOf(shapes[kindOf(key)]) {
			if slices.Contains(fields, f.name) && value[f.name] == nil {
				value[f.name] = g.value(f.Type, f.Tag)
			}
		}
	}
	switch kindOf(key) {
	case "routes":
		add(oneOf(g, "path", "path", "path", "path", "pathRegex"), oneOf(g, "backends", "cluster", "cluster"), oneOf(g, "hosts", "hosts", ""))
		add(oneOf(g, "limits", "order", ""))
	case "instances":
		add("path", "address", oneOf(g, "hosts", ""), oneOf(g, "claims", ""))
	case "clusters":
		value["destinations"] = object{"one": oneOf(g, g.backends...)}
	case "tenants":
		add("clusters")
	case "policies":
		add("by")
		value["limit"] = 1000
	}
	return g.repaired(key, g.fields(shapes[kindOf(key)], value, g.IntN(4)))
}

// edited returns a copy of a value in which a field is removed, or some are set.
func (g *generator) edited(key string, old object) object {
	value := maps.Clone(old)
	if len(value) > 0 && g.chance(25) {
		delete(value, oneOf(g, slices.Sorted(maps.Keys(value))...))
		return value
	}
	return g.repaired(key, g.fields(shapes[kindOf(key)], value, 1+g.IntN(2)))
}

// repaired removes the fields of a value that make it invalid.
func (g *generator) repaired(key string, value object) object {
	if kindOf(key) == "policies" {
		value["window"] = "24h" // so that no count is reset during the test
	}
	for range 5 {
		_, err := spec.Decode(key, []byte(encoded(value)), spec.FormJSON)
		faults, _ := errors.AsType[spec.Faults](err)
		if len(faults) == 0 {
			break
		}
		field, _, _ := strings.Cut(strings.ReplaceAll(faults[0].Field, "[", "."), ".")
		delete(value, field)
	}
	return value
}

// spoiled adds an invalid element to one of the lists of a value, if it has any.
func (g *generator) spoiled(value object) object {
	for _, name := range slices.Sorted(maps.Keys(value)) {
		if list, isList := value[name].([]any); isList && g.chance(60) {
			value[name] = append(slices.Clone(list), "not valid!")
			break
		}
	}
	return value
}

func encoded(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("%v: %v", value, err))
	}
	return string(text)
}
