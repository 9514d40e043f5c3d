package testutil

import "testing"

// Slow skips a test with -short. make test-slow runs the packages that call it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds of CPU time; runs without -short")
	}
}
