package balance

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestConfigurationAcceptsExactlyThePolicies(t *testing.T) {
	want := slices.Sorted(maps.Keys(policies))
	for _, shape := range []reflect.Type{reflect.TypeFor[spec.Cluster](), reflect.TypeFor[spec.Defaults]()} {
		field, _ := shape.FieldByName("LoadBalancing")
		got := append(strings.Split(field.Tag.Get("enum"), "|"), "")
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s accepts the values %q of loadBalancing, but the policies are %q", shape, got, want)
		}
	}
}
