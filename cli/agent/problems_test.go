package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestUnwritableAccessLogIsAProblemUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	p := startAgent(t, t.TempDir(), "--access-log", filepath.Join(logs, "access"))
	move := func(from, to string, listed bool) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the problems follow the log's state", func() bool {
			p.ask(t.Context(), "GET", "/x", "")
			_, problems, _ := p.cli("problems")
			return strings.Contains(problems, "access log can't be written") == listed
		})
	}
	move(logs, logs+".moved", true)
	move(logs+".moved", logs, false)
}
