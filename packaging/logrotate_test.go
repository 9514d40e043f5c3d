package packaging

import (
	"os"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// The agent notices a rotation because its file has been moved.
func TestLogsAreRotated(t *testing.T) {
	testutil.Tool(t, "logrotate")
	shipped, err := os.ReadFile("logrotate")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	rules := strings.NewReplacer("/var/log/grapevine", dir, "su grapevine grapevine", "").Replace(string(shipped))
	for name, text := range map[string]string{"rules": rules, "access.log": "line\n"} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run(t, dir, "logrotate", "--force", "--state", "state", "rules")
	if moved, err := os.ReadFile(dir + "/access.log.1"); string(moved) != "line\n" {
		t.Errorf("the rotated file has %q, %v; want the line, not yet compressed", moved, err)
	}
	if _, err := os.Stat(dir + "/access.log"); !os.IsNotExist(err) {
		t.Errorf("the log was not moved: %v", err)
	}
}
