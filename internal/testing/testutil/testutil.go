// Package testutil has the helpers that the tests of several packages share.
package testutil

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

// Timeout limits each wait. It is long because the machine may be busy; only a failing test waits that long.
const Timeout = 5 * time.Minute

// Eventually waits until holds returns true. what describes the condition.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Timeout); !holds(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %v", what, Timeout)
		}
	}
}

// Receive waits for a value from c, or until c is closed.
func Receive[T any](t testing.TB, what string, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Timeout):
		t.Fatalf("%s: not within %v", what, Timeout)
	}
	return value
}

// Contains fails the test unless text contains all parts.
func Contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// ErrorContains fails the test unless the message of err contains all parts. It ends the test if err is nil.
func ErrorContains(t testing.TB, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want one with %q", parts)
	}
	Contains(t, err.Error(), parts...)
}

// Allocated returns how many bytes the process allocates while do runs. The test must not be parallel.
func Allocated(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
