package upgrade

import (
	"flag"
	"fmt"
	"testing"

	"grapevine/internal/testing/testutil"
)

//go:generate go test -run ^TestPageIsCurrent$ -update

var update = flag.Bool("update", false, "write the tables of the pages on upgrades")

// recentLevel is that of the oldest release whose table is on the upgrade page itself.
const recentLevel = 7

func TestPageIsCurrent(t *testing.T) {
	var recent, older string
	for _, release := range Releases {
		if release.Level >= recentLevel {
			recent += tableOf(release)
		} else {
			older += tableOf(release)
		}
	}
	testutil.Generated(t, "../../../docs/operations/upgrading.md", "releases", recent, *update)
	testutil.Generated(t, "../../../docs/reference/older-releases.md", "releases", older, *update)
}

func tableOf(release Release) string {
	table := fmt.Sprintf("\n### From %s\n\n| if you | then | detected |\n|---|---|---|\n", release.Commit)
	for _, row := range release.Rows {
		detected := "yes"
		if row.keys == nil {
			detected = "**no**"
		}
		table += fmt.Sprintf("| %s | %s | %s |\n", row.IfYou, row.Then, detected)
	}
	return table
}
