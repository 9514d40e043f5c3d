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

// Slow skips a test if Short is true. make test-slow runs the packages that call it.
func Slow(t testing.TB) {
	t.Helper()
	if Short() {
		t.Skip("is slow; runs with make test-slow, or with GRAPEVINE_SLOW=1 and without -short")
	}
}
