package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

func TestWritesKeepOrNameRestrictions(t *testing.T) {
	t.Setenv("UPSTREAM_KEY", "from-the-environment")
	write := func(name, content string) string {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	n := startNode(t, write("gw.yaml", `config:
  access: {ipAllowList: [10.0.0.1]}
routes:
  env: {path: /env, backends: ["http://127.0.0.1:1"], transforms: {request: {set: {X-Key: "${UPSTREAM_KEY}"}}}}
`))
	commented := write("apply.yaml", "routes:\n  a:\n    path: /a\n    respond: {}\n    ipAllowList:\n    # - 10.0.0.1\n")
	for _, row := range []struct {
		line, want string
		exit       int
	}{
		{"config set --merge gateway/config/access ipDenyList=10.0.0.66", `{"ipAllowList":["10.0.0.1/32"],"ipDenyList":["10.0.0.66/32"]}`, 0},
		{"config set --merge gateway/config/access ipDenyList=10.0.0.67", `notice: gateway/config/access: ipDenyList "10.0.0.66/32": is no longer enforced`, 0},
		{"config delete --dry-run gateway/config/access", `ipDenyList "10.0.0.67/32": is no longer enforced`, 0},
		{"config set --merge gateway/routes/env order=1", "uses variables", command.ExitInvalid},
		{"config set gateway/config/tenancy domain=t.test", "", 0},
		{"config delete -r gateway/config --yes", "notice: gateway/config/tenancy: tenants are no longer told apart", 0},
		{"config set gateway/consumers/new routes=[]", "routes: is empty, which allows all", command.ExitInvalid},
		{"config validate " + commented, "apply.yaml: 1 fault", command.ExitInvalid},
		{"config apply -f " + commented, "ipAllowList: is empty, which allows all", command.ExitInvalid},
	} {
		if r := n.call(row.line); r.exit != row.exit || !strings.Contains(r.stderr, row.want) {
			t.Errorf("%s: exit %d\n%s\nwant %d and %s", row.line, r.exit, r.stderr, row.exit, row.want)
		}
	}
}
