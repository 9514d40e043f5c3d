package cli

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

// wantUnreachable checks that a command names the node edge-9, which is in the agent's response.
func wantUnreachable(t *testing.T, line, request string, response map[string]any, exit int) {
	t.Helper()
	r, _ := newPrepared(t, map[string]any{request: response}).call(line)
	if r.exit != exit || !strings.Contains(r.stderr, "can't be reached: edge-9\n") {
		t.Errorf("%s: got exit code %d and %q, want %d and the name edge-9", line, r.exit, r.stderr, exit)
	}
}

func TestFailedWaitsNameUnreachableNodes(t *testing.T) {
	applied := map[string]any{"nodes": 1, "of": 2, "confirmed": 1, "missing": []string{"edge-2"}, "unreachable": []string{"edge-9"}}
	for line, request := range map[string]string{
		"maintenance off --wait all":     "DELETE /v1/maintenance",
		"cache purge --tag a --wait all": "POST /v1/cache/purge",
		"consumers reset ann":            "POST /v1/consumers/ann/reset",
	} {
		wantUnreachable(t, line, request, map[string]any{"rev": "1.2", "applied": applied}, command.ExitWait)
	}
	wantUnreachable(t, "instances drain shop/a", "POST /v1/instances/shop/a/drain", applied, command.ExitWait)
}

func TestDrainFailsWithoutAnUnreachableGateway(t *testing.T) {
	answer := map[string]any{"confirmed": 2, "of": 2, "unreachable": []string{"edge-9"}}
	wantUnreachable(t, "instances drain shop/a", "POST /v1/instances/shop/a/drain", answer, command.ExitWait)
}

func TestChangesNameUnreachableNodes(t *testing.T) {
	for line, request := range map[string]string{
		"force-leave edge-3 --yes":    "DELETE /v1/members/edge-3",
		"leave":                       "POST /v1/leave",
		"keyring rotate":              "POST /v1/keyring/rotate",
		"token create ci --role read": "POST /v1/access",
		"token revoke ci":             "DELETE /v1/access/ci",
		"instances undrain shop/a":    "DELETE /v1/instances/shop/a/drain",
		"instances weight shop/a 5":   "PUT /v1/instances/shop/a/weight",
	} {
		wantUnreachable(t, line, request, map[string]any{"phase": "done", "unreachable": []string{"edge-9"}}, 0)
	}
}
