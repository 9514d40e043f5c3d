package cli

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

// If a key can't be deleted, the message names the keys that refer to it.
func TestDeleteNamesUsers(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, line := range []string{
		"gateway/policies/search limit=5,window=10s",
		"gateway/policies/all limit=5,window=10s",
		"gateway/clusters/shop destinations.x.address=http://127.0.0.1:1",
		"gateway/secrets/signing value=0123456789abcdef0123456789abcdef",
		"gateway/routes/search path=/search,cluster=shop,limits.rate=search",
		"gateway/config/edge rate=all",
		"gateway/config/identity signed.key=secret:signing",
	} {
		n.must("config set " + line)
	}
	for _, test := range []struct{ line, want string }{
		{"gateway/policies/search", "error: gateway/policies/search: is used by gateway/routes/search (limits.rate). Nothing was written.\ntry: agent config get gateway/routes/search\n"},
		{"gateway/clusters/shop", "error: gateway/clusters/shop: is used by gateway/routes/search (cluster). Nothing was written.\ntry: agent config get gateway/routes/search\n"},
		{"gateway/secrets/signing", "error: gateway/secrets/signing: is used by gateway/config/identity (signed.key). Nothing was written.\ntry: agent config get gateway/config/identity\n"},
		{"-r gateway/policies --yes", "error: gateway/policies: is used by 2 fields. Nothing was written.\n  gateway/config/edge (rate)\n  gateway/routes/search (limits.rate)\ntry: agent config get gateway/config/edge\n"},
	} {
		r := n.call("config delete " + test.line)
		if r.exit != command.ExitInvalid || r.stderr != test.want {
			t.Errorf("config delete %s: exit %d\n%s\nwant\n%s", test.line, r.exit, r.stderr, test.want)
			continue
		}
		_, next, _ := strings.Cut(r.stderr, "try: agent ")
		n.must(strings.TrimSpace(next))
	}
	if r := n.call("config set --merge gateway/policies/search window=10"); r.exit != command.ExitInvalid || strings.Contains(r.stderr, "try: ") {
		t.Errorf("an invalid value: exit %d\n%s", r.exit, r.stderr)
	}
}
