package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

// suggested matches a hint that suggests a command. Other hints are plain text.
var suggested = regexp.MustCompile(`(?m)^try: agent (.*)$`)

// leaves calls visit for each command that can be run, with its full name.
func leaves(c command.Command, path string, visit func(c command.Command, path string)) {
	for _, sub := range c.Subcommands {
		full := strings.TrimSpace(path + " " + sub.Name)
		if sub.IsGroup() {
			leaves(sub, full, visit)
		} else {
			visit(sub, full)
		}
	}
}

// unending lists the commands that run until they are stopped.
var unending = []string{"run", "proxy", "announce", "config watch", "tail"}

// If a command fails and suggests another command, that command must succeed.
func TestHintsAreAccepted(t *testing.T) {
	testutil.Extended(t)
	t.Chdir(t.TempDir())
	n := startNode(t)
	failed := 0
	leaves(tree(), "", func(c command.Command, path string) {
		required, _ := command.Arity(c)
		for _, argument := range []string{" nobody", " gateway/routes/new"} {
			line := path + strings.Repeat(argument, len(required))
			if path == "config delete" { // only --generated needs no key
				line += argument
			}
			if c.HasFlag("yes") {
				line += " --yes"
			}
			if slices.Contains(unending, path) {
				line += " --no-such-flag"
			}
			r := n.call(line)
			hint := suggested.FindStringSubmatch(r.stderr)
			if r.exit == 0 || hint == nil {
				continue
			}
			failed++
			if next := n.call(hint[1]); next.exit != 0 {
				t.Errorf("agent %s: exit %d\n%sthe suggested command: exit %d\n%s", line, r.exit, r.stderr, next.exit, next.stderr)
			}
		}
	})
	if failed < 20 {
		t.Errorf("only %d commands failed with a hint", failed)
	}
}
