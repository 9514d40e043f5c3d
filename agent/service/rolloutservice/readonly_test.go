package rolloutservice

import (
	"testing"

	"grapevine/gateway/rollout"
)

func TestReadOnlyEdgesJoinACanaryOnlyIfNecessary(t *testing.T) {
	gateway := func(name string, readOnly bool) candidate {
		// Traffic makes a node the first choice.
		return candidate{Member{Node: rollout.Node{ID: name, Name: name}, ReadOnly: readOnly}, rollout.Report{Used: readOnly}}
	}
	for _, c := range []struct {
		selection       Selection
		candidates      []candidate
		nodes, baseline string
		notices         int
	}{
		{Selection{Percent: 50}, []candidate{gateway("a", false), gateway("b", false), gateway("r", true)}, "a", "b", 0},
		{Selection{Nodes: []string{"r"}}, []candidate{gateway("a", false), gateway("r", true)}, "r", "a", 1},
		{Selection{Percent: 50}, []candidate{gateway("a", false), gateway("r", true)}, "r", "a", 1},
	} {
		nodes, baseline, notices, err := chooseTrusted(c.selection, c.candidates, 0)
		if err != nil || rollout.Names(nodes) != c.nodes || rollout.Names(baseline) != c.baseline || len(notices) != c.notices {
			t.Errorf("%+v: got %v against %v, %q, %v", c.selection, nodes, baseline, notices, err)
		}
	}
}
