package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
)

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, content := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

const goodFile = "routes:\n  a:\n    path: /a/{**rest}\n    backends: [\"http://127.0.0.1:5010\"]\n"

func TestValidFiles(t *testing.T) {
	writeFiles(t, map[string]string{
		"good.yaml": goodFile, "d/one.yaml": goodFile, "d/two.json": `{"routes":{"b":{"path":"/b","backends":["http://127.0.0.1:1"]}}}`,
		"d/.hidden.yaml": "nonsense", "d/readme.txt": "nonsense",
	})
	for _, test := range []struct{ line, stderr string }{
		{"config validate -f good.yaml", "good.yaml: valid: 1 route\n"},
		{"config validate good.yaml", "good.yaml: valid: 1 route\n"},
		{"config validate -f d", "d/one.yaml, d/two.json: valid: 2 routes\n"},
		{"config validate d", "d/one.yaml, d/two.json: valid: 2 routes\n"},
		{"config validate --config-dir d", "d/one.yaml, d/two.json: valid: 2 routes\n"},
		{"config validate -f good.yaml d/two.json", "good.yaml, d/two.json: valid: 2 routes\n"},
		{"config validate -f good.yaml -q", ""},
	} {
		call("", words(test.line)...).check(t, test.line, 0, "", test.stderr)
	}
	line := "config validate -f -"
	call(goodFile, words(line)...).check(t, line, 0, "", "-: valid: 1 route\n")
	line = "config validate good.yaml -o json"
	call("", words(line)...).check(t, line, 0, "{\n  \"faults\": [],\n  \"notices\": [],\n  \"routes\": 1,\n  \"clusters\": 0\n}\n", "good.yaml: valid: 1 route\n")
}

func TestFaultsOfFilesAreAllPrinted(t *testing.T) {
	writeFiles(t, map[string]string{
		"bad.yaml": "routes:\n  a:\n    path: /a\n    backend: x\n    order: many\n  b:\n    path: b\n    backends: [\"ftp://x\"]\n",
		"mix.yaml": "routes:\n  a:\n    path: /a\n    cluster: nowhere\n",
	})
	r := call("", words("config validate -f bad.yaml")...)
	lines := strings.Split(strings.TrimSpace(r.stdout), "\n")
	if r.exit != command.ExitInvalid || len(lines) < 4 {
		t.Errorf("exit %d\n%s%s", r.exit, r.stdout, r.stderr)
	}
	for _, line := range lines {
		if !strings.HasPrefix(line, "bad.yaml:") {
			t.Errorf("fault without a position: %s", line)
		}
	}
	if !strings.HasPrefix(r.stderr, "error: bad.yaml: ") || !strings.HasSuffix(r.stderr, " faults\n") {
		t.Errorf("stderr: %s", r.stderr)
	}
	r = call("", words("config validate -f bad.yaml -o json")...)
	var decision api.Validity
	if err := json.Unmarshal([]byte(r.stdout), &decision); err != nil || len(decision.Faults) != len(lines) || decision.Faults[0].Line == 0 {
		t.Errorf("-o json: %v\n%s", err, r.stdout)
	}
	// Faults that are only found in the whole table have a position, too.
	r = call("", words("config validate -f mix.yaml")...)
	if r.exit != command.ExitInvalid || !strings.HasPrefix(r.stdout, "mix.yaml:4:") || !strings.Contains(r.stdout, "nowhere") {
		t.Errorf("exit %d\n%s%s", r.exit, r.stdout, r.stderr)
	}
}

// Notices have a position, and don't make a file invalid.
func TestNoticesOfFiles(t *testing.T) {
	writeFiles(t, map[string]string{
		"g.yaml": goodFile + "  b:\n    path: /a/{**all}\n    backends: [\"http://127.0.0.1:5010\"]\n" +
			"clusters:\n  spare:\n    destinations: {a: \"http://127.0.0.1:1\"}\n",
	})
	r := call("", words("config validate g.yaml")...)
	if r.exit != 0 || r.stdout != "" || !strings.HasSuffix(r.stderr, "g.yaml: valid: 2 routes, 1 cluster\n") {
		t.Errorf("%+v", r)
	}
	for _, want := range []string{"notice: g.yaml:5:3: gateway/routes/b: ", "notice: g.yaml:9:3: gateway/clusters/spare: "} {
		if !strings.Contains(r.stderr, want) {
			t.Errorf("no notice contains %q:\n%s", want, r.stderr)
		}
	}
	r = call("", words("config validate g.yaml -o json -q")...)
	var decision api.Validity
	if err := json.Unmarshal([]byte(r.stdout), &decision); err != nil || r.exit != 0 || len(decision.Faults) != 0 || len(decision.Notices) < 2 {
		t.Errorf("-o json: %v\n%+v", err, r)
	}
}

func TestFilesThatCannotBeRead(t *testing.T) {
	writeFiles(t, map[string]string{"empty/x.txt": ""})
	for _, test := range []struct {
		line string
		exit int
		want string
	}{
		{"config validate", command.ExitUsage, "config validate: give files with -f, or --config-dir\ntry: agent config validate --help"},
		{"config validate -f a --config-dir b", command.ExitUsage, "config validate: give files or --config-dir, not both\ntry: agent config validate --help"},
		{"config validate -f a.yaml -f b.yaml", command.ExitInvalid, "a.yaml: no such file or directory\n  b.yaml: no such file or directory"},
		{"config validate empty", command.ExitInvalid, "empty: holds no .yaml, .yml or .json file, but x.txt"},
		{"config validate --config-dir none", command.ExitInvalid, "none: no such file or directory"},
		{"config validate --config-dir empty", command.ExitInvalid, "empty: holds no .yaml, .yml or .json file, but x.txt"},
	} {
		call("", words(test.line)...).check(t, test.line, test.exit, "", "error: "+test.want+"\n")
	}
}
