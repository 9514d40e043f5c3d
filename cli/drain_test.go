package cli

import (
	"strings"
	"testing"

	"grapevine/agent/operation"
	"grapevine/internal/testing/testutil"
)

func TestDrainThatLosesItsAgentSaysThatTheNodeStaysDrained(t *testing.T) {
	r, _ := newPrepared(t, map[string]any{"GET /v1/drain": &operation.Problem{Status: 502, Code: "node_unreachable", NothingWritten: true}}).call("drain --node edge-2")
	testutil.Contains(t, r.stderr, "the node stays drained", "agent undrain --node edge-2")
	if r.exit == 0 || strings.Contains(r.stderr, "Nothing was changed") {
		t.Errorf("got exit code %d and %q", r.exit, r.stderr)
	}
}

func TestDrainOfAnUnknownNodeAdvisesNoDrain(t *testing.T) {
	r, _ := newPrepared(t, map[string]any{"POST /v1/drain": &operation.Problem{Status: 404, Code: "not_found", NothingWritten: true}}).call("drain --node edg-2")
	if r.exit == 0 || strings.Contains(r.stderr, "agent drain") {
		t.Errorf("got exit code %d and %q", r.exit, r.stderr)
	}
}
