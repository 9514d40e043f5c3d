package cli

import (
	"os/exec"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

// The manual page describes every command that the help lists, and man can format it.
func TestManual(t *testing.T) {
	r := call("", manCommand)
	if r.exit != 0 {
		t.Fatalf("%+v", r)
	}
	for _, row := range command.CommandRows(tree(), nil) {
		if title := ".SS " + roff("agent "+row[0]+" [flags]") + "\n"; !strings.Contains(r.stdout, title) {
			t.Errorf("the manual has no section %q", title)
		}
	}
	testutil.Tool(t, "man")
	check := exec.Command("man", "--warnings", "--local-file", "-")
	check.Stdin = strings.NewReader(r.stdout)
	check.Env = append(check.Environ(), "MANWIDTH=100", "LC_ALL=C.UTF-8")
	var problems strings.Builder
	check.Stderr = &problems
	out, err := check.Output()
	if err != nil || problems.Len() > 0 || !strings.Contains(string(out), "agent config set KEY") {
		t.Errorf("man: %v\n%s", err, &problems)
	}
}
