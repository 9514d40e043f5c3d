package controller

import (
	"context"
	"encoding/json"
	"slices"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

const (
	maxRelaxations = 10
	maxRelaxation  = 300 // bytes
	// maxRecord is the size of the JSON, which may need six bytes for each.
	maxRecord = 6 * maxRelaxations * maxRelaxation
)

// record is the value of spec.ControllerKey. Older versions write {}, and don't read it.
type record struct {
	// Partial means that no translation has been written completely.
	Partial     bool     `json:"partial,omitzero"`
	Relaxations []string `json:"relaxations,omitempty"` // see kuberoutes.Output
}

// decodeRecord takes nil for an absent key.
func decodeRecord(value []byte) (r record) {
	if json.Unmarshal(value, &r) != nil {
		return record{Partial: true}
	}
	return r
}

func recordOf(view kv.View) record {
	entry, _ := view.Get(spec.ControllerKey)
	return decodeRecord(entry.Value)
}

// Relaxations returns the protections that were switched off in the translation of the generated keys, each as one line. It
// works on every node, also while no controller runs.
func Relaxations(view kv.View) []string { return limitRelaxations(recordOf(view).Relaxations) }

func limitRelaxations(all []string) (lines []string) {
	for _, text := range all[:min(len(all), maxRelaxations)] {
		lines = append(lines, shorten(text, maxRelaxation))
	}
	return lines
}

// conclude records that a translation is written completely, even if it has no keys. The error may be errConflict.
func (k *keys) conclude(ctx context.Context, relaxations []string) error {
	before, now := recordOf(k.view), record{Relaxations: limitRelaxations(slices.Sorted(slices.Values(relaxations)))}
	if !before.Partial && slices.Equal(before.Relaxations, now.Relaxations) {
		return nil
	}
	return k.propose(ctx, kv.Txn{Message: "state of the controller"}, now)
}

// awaitsKeys reports whether a gateway would respond with 404 only because the first translation is missing. A node without
// the controller doesn't wait if it has other routes, so that one node's wrong credentials can't stop a serving cluster.
func awaitsKeys(table *gateway.Table, view kv.View, hasController bool) bool {
	expected := hasController
	for _, s := range states(view) {
		if s.Working && !s.Concludes { // it has listed the resources, and would write nothing if there are none
			return false
		}
		expected = expected || table.HasOnlyGeneratedRoutes()
	}
	return expected && decodeRecord(table.ControllerRecord()).Partial
}
