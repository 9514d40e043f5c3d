package stats

import (
	"maps"
	"testing"

	"grapevine/gateway"
)

func TestSamplesShareTheCountsOfIdleRoutes(t *testing.T) {
	counts := map[string]gateway.RequestCounts{"idle": {Errors: 1}, "busy": {Errors: 1}}
	m := meter{read: maps.All(counts)}
	first := m.takeSample().counts
	counts["busy"] = gateway.RequestCounts{Errors: 2}
	second := m.takeSample().counts
	if first["idle"] != second["idle"] || first["busy"].Errors != 1 || second["busy"].Errors != 2 {
		t.Errorf("got %v and %v", first, second)
	}
}
