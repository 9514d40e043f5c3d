package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

const (
	maxRelaxations = 10
	maxRelaxation  = 300 // bytes
	// maxRecord is the size of the JSON, which may need six bytes for each, in two lists.
	maxRecord = 2 * 6 * maxRelaxations * maxRelaxation
)

// record is the value of spec.ControllerKey. Earlier releases have stored {}.
type record struct {
	// Partial means that no translation has been written completely.
	Partial bool `json:"partial,omitzero"`
	// Relaxations describe the protections that an administrator has switched off, each in one sentence.
	Relaxations []string `json:"relaxations,omitempty"`
	Unprotected []string `json:"unprotected,omitempty"`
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

// Unprotected is like Relaxations, for the routes that are served without another controller's restriction. The lists are
// separate, so that a namespace can't displace what the administrator has switched off.
func Unprotected(view kv.View) []string { return limitRelaxations(recordOf(view).Unprotected) }

func listUnprotected(events []kuberoutes.Event) (lines []string) {
	for _, e := range events {
		if e.Reason == kuberoutes.ReasonUnprotected {
			lines = append(lines, kuberoutes.RefOf(e.Kind, e.Object).String()+": "+e.Message)
		}
	}
	slices.Sort(lines)
	if len(lines) > maxRelaxations {
		const last = maxRelaxations - 1
		lines[last] = fmt.Sprintf("%d further routes have such annotations; agent config import --from kubernetes names all", len(lines)-last)
	}
	return limitRelaxations(lines)
}

func limitRelaxations(all []string) (lines []string) {
	for _, text := range xslices.First(all, maxRelaxations) {
		lines = append(lines, shorten(text, maxRelaxation))
	}
	return lines
}

// conclude records that a translation is written completely, even if it has no keys. The error may be errConflict.
func (k *keys) conclude(ctx context.Context, out kuberoutes.Output) error {
	before, now := recordOf(k.view), record{Relaxations: limitRelaxations(slices.Sorted(slices.Values(out.Relaxations))), Unprotected: listUnprotected(out.Events)}
	if !before.Partial && slices.Equal(before.Relaxations, now.Relaxations) && slices.Equal(before.Unprotected, now.Unprotected) {
		return nil
	}
	return k.propose(ctx, kv.Txn{Message: "state of the controller"}, now)
}

// awaitsKeys reports whether a gateway would respond with 404 only because the first translation is missing. A node without
// the controller doesn't wait if it has other routes, so that one node's wrong credentials can't stop a serving cluster.
func awaitsKeys(table *gateway.Table, view kv.View, hasController bool) bool {
	expected := hasController || (anyNodeHasController(view) && table.HasOnlyGeneratedRoutes())
	return expected && decodeRecord(table.ControllerRecord()).Partial
}

func anyNodeHasController(view kv.View) bool {
	for range states(view) {
		return true
	}
	return false
}
