package testutil

import (
	"os"
	"testing"
)

// Short reports whether tests run in their short form. They do unless GRAPEVINE_SLOW is set, so that a
// plain go test ends within its default timeout. The flag -short overrides the variable.
func Short() bool {
	return testing.Short() || os.Getenv("GRAPEVINE_SLOW") == ""
}

// Slow skips a test if Short is true.
func Slow(t testing.TB) {
	t.Helper()
	if Short() {
		t.Skip("is slow; runs with make test-slow, or with GRAPEVINE_SLOW=1 and without -short")
	}
}

// Extended skips a test unless GRAPEVINE_SLOW is set, which all targets but make test do. Unlike with Slow, the test also runs
// with -short, as in make race. A benchmark's program is never skipped.
func Extended(t testing.TB) {
	t.Helper()
	if testing.Testing() && os.Getenv("GRAPEVINE_SLOW") == "" {
		t.Skip("is long or needs another program; runs with make test-slow, or with GRAPEVINE_SLOW=1")
	}
}
