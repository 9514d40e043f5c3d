package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// checkCustomSteps rejects a new or changed route that uses a custom step which a live gateway lacks. A custom step is a handler that
// was compiled into the gateway's program, so nodes can differ in the steps that they have. The leader is a gateway too, so it has
// every step that passes this check, and can validate the step's settings. A node that has not reported its steps yet is ignored; it
// responds with 503 if it lacks the step.
func (m *member) checkCustomSteps(current, candidate kv.View) error {
	var faults spec.Faults
	lacking := map[string]string{} // the result of gatewaysWithout, by the name of the step
	for _, key := range changedKeys(current, candidate) {
		for i, step := range writtenSteps(key, current, candidate) {
			nodes, known := lacking[step.Name]
			if !known {
				nodes = m.gatewaysWithout(step.Name)
				lacking[step.Name] = nodes
			}
			if nodes != "" {
				others := xslices.Except(m.n.o.Steps, step.Name)
				faults = append(faults, spec.Fault{
					Key: string(key), Field: fmt.Sprintf("steps[%d].name", i), Value: step.Name,
					Problem: "this step is missing on " + nodes + spec.DidYouMean(step.Name, slices.Values(others)) + ": every gateway must run a program that was built with it",
				})
			}
		}
	}
	if faults != nil {
		return faults
	}
	return nil
}

// writtenSteps returns the steps of a route, unless its value is unchanged or it is disabled.
func writtenSteps(key kv.Key, current, candidate kv.View) []struct{ Name string } {
	if !kv.Under(plan.RoutePrefix, key) {
		return nil
	}
	before, _ := current.Get(key)
	next, _ := candidate.Get(key)
	route := struct {
		Enabled bool
		Steps   []struct{ Name string }
	}{Enabled: true}
	// The search avoids decoding most routes. The gateway's check reports invalid values.
	if !bytes.Contains(next.Value, []byte(`"steps"`)) || bytes.Equal(before.Value, next.Value) || json.Unmarshal(next.Value, &route) != nil || !route.Enabled {
		return nil
	}
	return route.Steps
}

// gatewaysWithout names the live gateways that lack a step, except read-only edges. It returns "" if there are none.
func (m *member) gatewaysWithout(step string) string {
	var names []string
	all := m.n.facts().of
	for _, member := range m.members() {
		if facts, known := all[string(member.ID)]; known && serves(member) && !member.ReadOnly && !slices.Contains(facts.Steps, step) {
			names = append(names, member.Name)
		}
	}
	return nameNodes(names)
}
