package agent_test

import (
	"encoding/json"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func TestCheckKnowsOnlyTheGivenSteps(t *testing.T) {
	input := spec.Input{Name: "a.yaml", Data: []byte("routes: {r: {path: /, respond: {}, steps: [{name: own}]}}")}
	if _, _, err := agent.Check(nil, input); err == nil || !strings.Contains(err.Error(), "has no custom steps") {
		t.Errorf("without the step: got %v", err)
	}
	own := gateway.StepFactory{Name: "own", New: func(json.RawMessage) (exchange.Step, error) { return exchange.Step{}, nil }}
	if _, _, err := agent.Check([]gateway.StepFactory{own}, input); err != nil {
		t.Errorf("with the step: %v", err)
	}
}
