package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// module contains the word dead in each name that must be reported, and in no other.
var module = map[string]string{
	"go.mod": "module example.org\n\ngo 1.26\n",
	"main.go": `package main

import (
	"fmt"

	"example.org/part"
)

func main() {
	fmt.Println(part.Outer{}, part.Used, part.Failure{})
	var box part.Box[int]
	box.Get()
}
`,
	"part/part.go": `package part

const (
	Used = iota
	DeadConstant
)

var _ = register()

func register() int { return 0 }

type Outer struct{ inner }

func (Outer) DeadMethod() { deadHelper() }

func deadHelper() {}

type inner struct{}

func (inner) String() string { return "" }

type Failure struct{}

func (Failure) Error() string { return "" }
func (Failure) Unwrap() error { return nil }

type Box[T any] struct{ value T }

func (b Box[T]) Get() T         { return b.value }
func (b Box[T]) DeadGeneric() T { return b.value }

type deadAsserted struct{}

var _ any = deadAsserted{}

func DeadTested() {}

func DeadInHelper() {}

func portable() {}

//unused:keep it has a reason
func kept() {}

//unused:keep
func deadWithoutReason() {}
`,
	"part/part_plan9.go":   "package part\n\nfunc init() { portable() }\n",
	"part/part_test.go":    "package part\n\nfunc init() { DeadTested() }\n",
	"parttest/parttest.go": "package parttest\n\nimport \"example.org/part\"\n\nfunc Help() { part.DeadInHelper() }\n",
	"library/library.go":   "package library\n\nfunc Exported() { called() }\n\nfunc called() {}\n\nfunc deadInLibrary() {}\n",
}

func write(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestReportsWhatNoProgramReaches(t *testing.T) {
	reports, err := find(write(t, module), []string{"example.org/library"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, report := range reports {
		_, name, _ := strings.Cut(report, ": no program uses ")
		got = append(got, name)
	}
	slices.Sort(got)
	want := []string{"DeadConstant", "DeadGeneric", "DeadInHelper", "DeadMethod", "DeadTested", "deadAsserted", "deadHelper", "deadInLibrary", "deadWithoutReason"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if report := "part/part.go:5: no program uses DeadConstant"; !slices.Contains(reports, report) {
		t.Errorf("got %q, want %q among them", reports, report)
	}
}

func TestCodeThatDoesNotCompileIsAnError(t *testing.T) {
	dir := write(t, map[string]string{"go.mod": module["go.mod"], "main.go": "package main\n\nfunc main() { missing() }\n"})
	if reports, err := find(dir, nil); err == nil {
		t.Errorf("got %q, want an error", reports)
	}
}
