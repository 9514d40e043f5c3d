package testutil

import (
	"os"
	"strings"
	"testing"
)

// Generated checks that a page has the text want between the comments "<!-- NAME: begin. ... -->" and "<!-- NAME: end -->".
// With update, it writes the text there.
func Generated(t testing.TB, page, name, want string, update bool) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	begin := "<!-- " + name + ": begin. Written by make generate; do not edit. -->\n"
	end := "<!-- " + name + ": end -->\n"
	before, rest, _ := strings.Cut(string(text), begin)
	got, after, found := strings.Cut(rest, end)
	switch {
	case !found:
		t.Fatalf("%s lacks these lines:\n%s%s", page, begin, end)
	case update:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Errorf("%s is out of date; run make generate", page)
	}
}

// GeneratedFile checks that the file at path has the content want. With update, it writes the file instead.
func GeneratedFile(t testing.TB, path string, want []byte, update bool) {
	t.Helper()
	if update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != string(want) {
		t.Errorf("%s is out of date (%v); run make generate", path, err)
	}
}
