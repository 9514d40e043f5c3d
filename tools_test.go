package grapevine

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func isHelper(pkg string) bool {
	return isIn("internal/testing", pkg) || strings.HasSuffix(pkg, "test")
}

// testSources returns the text of all tests and their helpers, by package.
func testSources(t *testing.T) map[string]string {
	t.Helper()
	all := sources(t)
	own, _ := filepath.Glob("*_test.go") // the pattern is valid
	for _, file := range own {
		all = append(all, source{file: file, pkg: "."})
	}
	texts := map[string]string{}
	for _, s := range all {
		isForTests := s.isTest() || isHelper(s.pkg)
		if !isForTests || s.file == "tools_test.go" {
			continue
		}
		text, err := os.ReadFile(s.file)
		if err != nil {
			t.Fatal(err)
		}
		texts[s.pkg] += string(text)
	}
	return texts
}

// A test that finds a program by itself can pass in CI, and fail for a user who has another version, or other rights.
func TestOnlyToolFindsPrograms(t *testing.T) {
	usual := []string{"go", "git", "make", "sh", "sleep"}
	lookup := regexp.MustCompile(`LookPath|filepath\.SplitList|command -v`)
	started := regexp.MustCompile(`exec\.Command(?:\(|Context\([^,]+, )"(?:/usr|/opt)?(?:/local)?(?:/s?bin/)?([^"/]+)"`)
	for pkg, text := range testSources(t) {
		if found := lookup.FindString(text); found != "" && pkg != "internal/testing/testutil" {
			t.Errorf("the tests of %s contain %s: use testutil.Tool instead", pkg, found)
		}
		for _, match := range started.FindAllStringSubmatch(text, -1) {
			program := match[1]
			asksTool := regexp.MustCompile(`testutil\.Tool\([\w.]+, "` + regexp.QuoteMeta(program) + `"`)
			if !slices.Contains(usual, program) && !asksTool.MatchString(text) {
				t.Errorf("the tests of %s start %s: find it with testutil.Tool", pkg, program)
			}
		}
	}
}
