//go:build linux

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/programs"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

// Each row checks the responses to its requests, so the run fails if the agent doesn't serve an object.
func TestSmallRun(t *testing.T) {
	var out strings.Builder
	err := measure(t.Context(), []string{"-agent", programs.Path(t, "agent"), "-routes", "20", "-objects", "3", "-requests", "3", "-writes", "1", "-settle", "0s", "-idle", "1ms"}, &out)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"with one shared cluster | 20", "with their own backends | 20", "with a named cluster each | 20",
		"certificates in the store | 3", "certificates in a directory | 3", "consumers | 3", "tenants | 3",
	} {
		if !regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(want) + ` \| .* [1-9]\d+ MiB \|`).MatchString(out.String()) {
			t.Errorf("no row %q with the agent's memory in:\n%s", want, &out)
		}
	}
	for _, want := range []string{
		"one key | 20", "a new destination | 20", "an instance comes | 20", "a maintenance begins or ends | 20",
		"entries of one list | 3", "policies with a quota | 3", "with wildcard names | 3", "a third ignore case | 3",
	} {
		if !regexp.MustCompile(regexp.QuoteMeta(want) + ` \| [0-9.]+ m?s \|`).MatchString(out.String()) {
			t.Errorf("no row %q with a time in:\n%s", want, &out)
		}
	}
}
