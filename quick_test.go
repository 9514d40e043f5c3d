package grapevine

import (
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// suitesOf returns the packages that make quick tests together with the given ones.
func suitesOf(t *testing.T, packages ...string) (string, error) {
	t.Helper()
	testutil.UsesSources(t)
	testutil.Tool(t, "bash")
	out, err := exec.Command(".ci/changed", append([]string{"--suites"}, packages...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func TestQuickHasARuleForEachPackage(t *testing.T) {
	var packages []string
	for _, s := range sources(t) {
		packages = append(packages, s.pkg)
	}
	if out, err := suitesOf(t, packages...); err != nil {
		t.Error(out[strings.LastIndex(out, "\n")+1:])
	}
	for _, unknown := range []string{"gateway/new", "gateway/internal/new", "internal/feature/new", "internal/new"} {
		if out, err := suitesOf(t, unknown); err == nil {
			t.Errorf("%s: got the suite %q, want an error", unknown, out)
		}
	}
}

func TestQuickRunsTheSuiteThatUsesAPackage(t *testing.T) {
	for pkg, want := range map[string]string{
		"gateway/internal/autobalance": "gateway/internal/tests/backends",
		"internal/feature/pressure":    "gateway/internal/tests/backends",
		"internal/feature/demand":      "gateway/internal/tests/access",
		"internal/feature/ownfiles":    "gateway/files",
	} {
		if got, err := suitesOf(t, pkg); got != want {
			t.Errorf("%s: got %q (%v), want %s", pkg, got, err, want)
		}
	}
}
