package stats

import (
	"maps"
	"reflect"
	"testing"
	"time"

	"grapevine/gateway"
)

func TestSamplesShareTheCountsOfIdleRoutes(t *testing.T) {
	counts := map[string]gateway.RequestCounts{"idle": {Errors: 1}, "busy": {Errors: 1}}
	m := meter{read: maps.All(counts), readClusters: maps.All(map[gateway.ClusterUse]gateway.RequestCounts{})}
	first := m.takeSample().counts
	counts["busy"] = gateway.RequestCounts{Errors: 2}
	second := m.takeSample().counts
	if first["idle"] != second["idle"] || first["busy"].counts().Errors != 1 || second["busy"].counts().Errors != 2 {
		t.Errorf("got %v and %v", first, second)
	}
}

func TestReadingKeepsEveryField(t *testing.T) {
	want := gateway.RequestCounts{Reasons: new(gateway.ReasonCounts), Version: 1, Since: time.Now(), Maintenance: true}
	var n uint64
	for field, value := range reflect.ValueOf(&want).Elem().Fields() {
		n += 100
		switch {
		case value.CanUint():
			value.SetUint(n)
		case value.Kind() == reflect.Array:
			for i := range value.Len() {
				value.Index(i).SetUint(n + uint64(i))
			}
		case value.IsZero():
			t.Errorf("the test has no value for %s", field.Name)
		}
	}
	if got := newReading(want).counts(); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
