package grapevine

import (
	"os"
	"regexp"
	"testing"
)

// A test that draws other cases in each run can pass in CI, and fail for a user.
func TestGeneratedTestsHaveFixedSeeds(t *testing.T) {
	unseeded := []*regexp.Regexp{ // each begins with a literal, which makes the search fast
		regexp.MustCompile(`rapid\.(Make)?Check\(`),
		regexp.MustCompile(`rand\.(N|(Int|Uint)(32|64)?[Nn]|Perm|Shuffle|Float64)\(`),
		regexp.MustCompile(`"GRAPEVINE_SEEDS?"`),
	}
	for _, s := range sources(t) {
		if !s.isTest() || s.pkg == "internal/testing/testseed" {
			continue
		}
		text, err := os.ReadFile(s.file)
		if err != nil {
			t.Fatal(err)
		}
		for _, pattern := range unseeded {
			if found := pattern.Find(text); found != nil {
				t.Errorf("%s contains %s: use package testseed instead", s.file, found)
			}
		}
	}
}
