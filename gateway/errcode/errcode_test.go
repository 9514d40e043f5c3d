package errcode

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

//go:generate go test -run ^TestPageIsCurrent$ -update

var update = flag.Bool("update", false, "write docs/reference/errors.md")

// testdata/page.txt has the text around the tables.
func TestPageIsCurrent(t *testing.T) {
	const path = "../../docs/reference/errors.md"
	text, err := os.ReadFile("testdata/page.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.NewReplacer("{ofRoutes}\n", rows(ofRoutes), "{ofRequests}\n", rows(ofRequests), "{ofResponses}\n", rows(ofResponses)).Replace(string(text))
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s is out of date (%v): run go generate ./gateway/errcode", path, err)
	}
}

func rows(s section) string {
	var b strings.Builder
	for i, first := range all {
		if first.section != s || first.cause == likePrevious {
			continue
		}
		var statuses, names []string
		for _, c := range all[i:] {
			if c != first && (c.section != s || c.cause != likePrevious) {
				break
			}
			statuses, names = append(statuses, cmp.Or(c.statuses, strconv.Itoa(c.Status))), append(names, "`"+c.Name+"`")
		}
		if s != ofResponses {
			fmt.Fprintf(&b, "| %s ", strings.Join(slices.Compact(statuses), ", "))
		}
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(names, ", "), first.cause)
	}
	return b.String()
}

// A code that is written out elsewhere would lack its setting, and its row in the manual.
func TestCodesAreDeclaredHere(t *testing.T) {
	literal, files := regexp.MustCompile(`\bCode: +"\w+"|Refusal\{\d+, "\w+"`), 0
	err := filepath.WalkDir("..", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		files++
		source, err := os.ReadFile(file)
		if found := literal.Find(source); found != nil {
			t.Errorf("%s has %s: declare the code in codes.go", file, found)
		}
		return err
	})
	if err != nil || files < 100 {
		t.Fatalf("%d files, %v", files, err)
	}
}
