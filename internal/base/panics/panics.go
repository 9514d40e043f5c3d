// Package panics lets tests notice the panics from which the program recovers. Without it, a test that only expects a request
// to be rejected would accept the 500 that follows a panic.
package panics

import (
	"fmt"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"sync"
)

// Variable is set in the environment of the programs that our tests start.
const Variable = "GRAPEVINE_TEST_PANICS"

// intended is a part of the text of each panic that a test expects.
const intended = "on purpose"

// isTested is false in the tests of other modules, whose custom steps may panic with any text.
var isTested = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	isOwnTest := ok && strings.HasSuffix(info.Path, ".test") && strings.HasPrefix(info.Path, "grapevine/")
	return isOwnTest || os.Getenv(Variable) != ""
})

// Recovered takes the result of recover. During a test, it ends the process unless the panic is intended. Code that recovers
// only to reject damaged input doesn't call it.
func Recovered(cause any) {
	if !isTested() || cause == http.ErrAbortHandler || strings.Contains(fmt.Sprint(cause), intended) {
		return
	}
	fmt.Fprintf(os.Stderr, "panic: %v [recovered, but a test's own panics must contain %q]\n\n%s", cause, intended, debug.Stack())
	os.Exit(2)
}

// Watch returns a handler that passes its panics to Recovered before net/http recovers from them. Outside of tests, it returns h.
func Watch(h http.Handler) http.Handler {
	if !isTested() {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if cause := recover(); cause != nil {
				Recovered(cause)
				panic(cause)
			}
		}()
		h.ServeHTTP(w, r)
	})
}
