package upgrade

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

//go:generate go test -run ^TestPageIsCurrent$ -update

var update = flag.Bool("update", false, "write the tables of the upgrade page")

func TestPageIsCurrent(t *testing.T) {
	const (
		path   = "../../../docs/operations/upgrading.md"
		marker = "<!-- make generate writes the rest from internal/feature/upgrade/rows.go. -->\n"
	)
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	opening, _, _ := strings.Cut(string(page), marker)
	want := []byte(opening + marker)
	for _, release := range Releases {
		want = fmt.Appendf(want, "\n### From %s\n\n| if you | then | detected |\n|---|---|---|\n", release.Commit)
		for _, row := range release.Rows {
			detected := "yes"
			if row.keys == nil {
				detected = "**no**"
			}
			want = fmt.Appendf(want, "| %s | %s | %s |\n", row.IfYou, row.Then, detected)
		}
	}
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != string(want) {
		t.Errorf("%s is not current; run make generate", path)
	}
}
