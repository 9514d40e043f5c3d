// Slowtests prints the arguments with which go test runs the tests that make test may skip or shorten: the flag -run, and their
// packages. Run it in the module's root.
//
// These are the tests from which references in the source lead to testing.Short, or to one of the variables that select tests. It
// compares only names, so that it needs no compiler. That can add a test, but not miss one.
package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

func main() {
	tests, err := find(os.DirFS("."))
	if err != nil {
		fmt.Fprintln(os.Stderr, "slowtests:", err)
		os.Exit(2)
	}
	names := slices.Concat(slices.Collect(maps.Values(tests))...)
	slices.Sort(names)
	fmt.Printf("-run=^(%s)$\n", strings.Join(slices.Compact(names), "|"))
	for _, dir := range slices.Sorted(maps.Keys(tests)) {
		fmt.Println("./" + dir)
	}
}
