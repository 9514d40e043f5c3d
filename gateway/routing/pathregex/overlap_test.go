package pathregex

import (
	"regexp"
	"slices"
	"testing"
)

// If two of these expressions have a common path, they have a short one.
func TestOverlapAgreesWithMatching(t *testing.T) {
	paths := []string{""}
	for i := 0; len(paths[i]) < 6; i++ {
		for _, c := range "/abA" {
			paths = append(paths, paths[i]+string(c))
		}
	}
	expressions := []string{`/a`, `/A`, `(?i)/a/?`, `^/(a|b)/.*$`, `.*b`, `(?s).*A`, `/[^/]+`, `/a{2,3}`, `/(ab)*`, `/(b*)*a`, `/b(/.*)?`, `/é`}
	for _, a := range expressions {
		isA := regexp.MustCompile(`^(?:` + a + `)$`).MatchString
		matched := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !isA(path) })
		for _, b := range expressions {
			want := slices.ContainsFunc(matched, regexp.MustCompile(`^(?:`+b+`)$`).MatchString)
			if got := Overlap(a, b); got != want {
				t.Errorf("%s and %s: got %t, want %t", a, b, got, want)
			}
		}
	}
}

func TestOverlapIsTrueInDoubt(t *testing.T) {
	for _, c := range [][2]string{{`/(`, `/a`}, {`.*a{500}b`, `.*a{500}c`}} {
		if !Overlap(c[0], c[1]) {
			t.Errorf("%s and %s don't overlap", c[0], c[1])
		}
	}
}
