//go:build unix

package upgrade

import (
	"os"
	"strings"
	"testing"
)

// reason says why an upgrade may change behaviour. There are no other reasons.
type reason int

const (
	closedHole      reason = iota + 1 // the last release admitted or revealed something that it should not have
	correctedResult                   // the last release gave a result that nobody can have wanted
)

// change is an intended difference from the last release.
type change struct {
	// what describes the change. If needsAction, it is a part of exactly one row in the first section of
	// CHANGELOG.md. Other changes have no row.
	what        string
	needsAction bool
	reason      reason
	// matches must check the configuration, the request and the difference, so that it hides nothing else.
	matches func(difference) bool
}

func TestAcceptedChangesAreInTheChangelog(t *testing.T) {
	page, err := os.ReadFile("../../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	const heading = "## Unreleased"
	_, section, _ := strings.Cut(string(page), heading)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, c := range acceptedChanges {
		rows := 0
		for line := range strings.Lines(section) {
			if strings.HasPrefix(line, "|") && strings.Contains(line, c.what) {
				rows++
			}
		}
		if c.needsAction && rows != 1 {
			t.Errorf("%d rows below %q contain %q, want 1", rows, heading, c.what)
		}
		if c.reason != closedHole && c.reason != correctedResult {
			t.Errorf("the change %q is neither a closed hole nor a corrected result", c.what)
		}
	}
}
