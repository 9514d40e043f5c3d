package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/internal/testing/testutil"
)

// An export contains routes, clusters, tenants and settings, but no secrets. Applying the export changes nothing.
func TestExport(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, line := range []string{
		`gateway/routes/shop '{"path":"/shop/{**rest}","backends":["http://127.0.0.1:1"],"timeout":"50s","transforms":{"request":{"set":{"X-A":"${HOME} $${B}"}}}}'`,
		`gateway/routes/regex '{"pathRegex":"^/(?<a>x)$","backends":["http://127.0.0.1:1"],"rewrite":{"regex":"^/(?<a>x)","to":"/${a}"}}'`,
		"gateway/config/logging level=debug",
		"gateway/config/announce default=allow",
		"gateway/policies/p limit=5",
		"gateway/secrets/s hidden-text",
		"gateway/maintenance/shop off",
		"app/x 1",
	} {
		n.must("config set " + line)
	}
	const comment = "# Left out, because it may be secret, or because files have no section for it:\n# app: 1 key\n" +
		"# gateway/config/announce: 1 key\n# gateway/maintenance: 1 key\n# gateway/secrets: 1 key\n"
	const want = comment + `clusters: {}
config:
  logging:
    level: debug
policies:
  p:
    limit: 5
routes:
  regex:
    backends:
      - http://127.0.0.1:1
    pathRegex: "^/(?<a>x)$"
    rewrite:
      regex: "^/(?<a>x)"
      to: /${a}
  shop:
    backends:
      - http://127.0.0.1:1
    path: /shop/{**rest}
    timeout: 50s
    transforms:
      request:
        set:
          X-A: "$${HOME} $$${B}"
tenants: {}
`
	r := n.must("config export")
	if diff := cmp.Diff(want, r.stdout); diff != "" {
		t.Fatal(diff)
	}
	n.callWith(r.stdout, "config apply --prune -f -").check(t, "apply", 0, "", "no differences: nothing to write\n")

	dir := filepath.Join(t.TempDir(), "conf")
	n.must("config export -f " + dir)
	n.call("config diff --prune -f "+dir).check(t, "diff", 0, "", "no differences\n")
	if text, err := os.ReadFile(filepath.Join(dir, "config.yaml")); err != nil || string(text) != comment+"config:\n  logging:\n    level: debug\n" {
		t.Errorf("config.yaml: %v\n%s", err, text)
	}
	n.must("config delete gateway/config/logging")
	n.must("config export -f " + dir)
	n.call("config diff --prune -f "+dir).check(t, "diff after a delete", 0, "", "no differences\n")
}

func TestExportAndApplyListeners(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	n.must("config set gateway/listeners/office address=http://127.0.0.1:9000")
	n.must("config set gateway/listeners/https minVersion=1.3")
	if r := n.must("config export"); strings.Contains(r.stdout, "office") || !strings.Contains(r.stderr, "2 stored listeners; add --listeners") {
		t.Errorf("without --listeners: %+v", r)
	}
	n.must("config export --listeners -f " + dir)
	n.must("config diff --listeners --prune -f " + dir)

	n.must("config set gateway/listeners/office address=http://127.0.0.1:9001")
	n.must("config set gateway/listeners/other address=http://127.0.0.1:9002")
	n.must("config diff --prune -f " + dir)
	line := "config apply --listeners --prune --yes -o name -f " + dir
	if r := n.must(line); r.stdout != "gateway/listeners/office\ngateway/listeners/other\n" {
		t.Errorf("%s: %+v", line, r)
	}
	testutil.Contains(t, n.must("config get gateway/listeners/office").stdout, "127.0.0.1:9000")
}
