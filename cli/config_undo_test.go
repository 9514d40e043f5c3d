package cli

import (
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

func TestConfigUndo(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/shop path=/shop,respond.body=a")
	n.must("config set gateway/routes/shop --merge ipAllowList=10.0.0.0/8")
	n.must("config set gateway/routes/blog path=/blog,respond.body=b")

	refused := n.call("config undo 2 --yes")
	if refused.exit != command.ExitInvalid {
		t.Errorf("without --accept: %+v", refused)
	}
	testutil.Contains(t, refused.stderr, "ipAllowList", "add --accept restriction_ended:gateway/routes/shop")
	testutil.Contains(t, n.call("config undo 1 --yes").stderr, "a later one has changed gateway/routes/shop")

	n.must("config undo 2 --yes --accept restriction_ended:gateway/routes/shop -m wrong")
	testutil.Contains(t, n.must("routes explain /shop").stdout, "200: ")
	n.must("config get gateway/routes/blog")
	testutil.Contains(t, n.must("config history -n 1").stdout, "undo of revision 2: wrong")
}

func TestHistorySaysWhereItBegins(t *testing.T) {
	for _, c := range []struct {
		history api.History
		begins  bool
	}{
		{api.History{Oldest: "1.4"}, true},
		{api.History{Oldest: "1.9", OldestArchived: "1.4"}, true},
		{api.History{Oldest: "1.9", OldestArchived: "1.0"}, false},
		{api.History{Oldest: "1.4", More: true}, false},
	} {
		r, _ := newPrepared(t, map[string]any{"GET /v1/history": c.history}).call("config history")
		if got := strings.Contains(r.stderr, "history begins after revision 4"); got != c.begins {
			t.Errorf("%+v: got %q", c.history, r.stderr)
		}
	}
}
