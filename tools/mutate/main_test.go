package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	subject = `package p

func Allows(age int, member, banned bool) (allowed bool) {
	if age >= 18 && member {
		allowed = true
	}
	if banned {
		return false
	}
	return allowed
}
`
	subjectTest = `package p

import "testing"

func TestAllows(t *testing.T) {
	if !Allows(18, true, false) || Allows(17, true, false) {
		t.Fail()
	}
}

func TestReachesWithoutChecking(t *testing.T) { Allows(30, false, false) }

func TestAlwaysFails(t *testing.T) {
	Allows(30, true, true)
	t.Fail()
}
`
)

func enterSubject(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module p\ngo 1.26\n", "p.go": subject, "p_test.go": subjectTest} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSelection(t *testing.T) {
	enterSubject(t)
	o := options{packages: []string{"."}, limit: time.Hour, only: *regexp.MustCompile(":5:"), run: *regexp.MustCompile("Without")}
	var got strings.Builder
	if err := run(t.Context(), &got, o); err != nil {
		t.Fatal(err)
	}
	want := "7 possible changes, 1 tests\np.go:5: remove `allowed = true`: SURVIVED, no test reaches it\nonly :5:: 1 tests noticed 0 of 1 changes\n"
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}

func TestVerdicts(t *testing.T) {
	enterSubject(t)
	changes, tests, err := prepare(t.Context(), t.TempDir(), options{packages: []string{"."}})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range tests {
		err := test.trace(t.Context(), time.Hour)
		if (err != nil) != (test.name == "TestAlwaysFails") {
			t.Errorf("%s without a change: %v", test, err)
		}
		test.took = time.Hour // none of these changes hangs, however slow the machine is
	}
	var got strings.Builder
	for _, c := range changes {
		_, verdict := judge(t.Context(), time.Hour, tests, c)
		got.WriteString(c.String() + ": " + verdict + "\n")
	}
	want := strings.ReplaceAll(`p.go:4: negate 'age >= 18 && member': noticed by p.TestAllows
p.go:4: ignore 'age >= 18': noticed by p.TestAllows
p.go:4: ignore 'member': SURVIVED all 1 tests
p.go:4: move the boundary of 'age >= 18': noticed by p.TestAllows
p.go:5: remove 'allowed = true': noticed by p.TestAllows
p.go:7: negate 'banned': noticed by p.TestAllows
p.go:8: negate 'false': SURVIVED, no test reaches it
`, "'", "`")
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}

func TestSample(t *testing.T) {
	changes := []change{{pkg: "small", file: "small.go"}, {pkg: "small", file: "small.go"}}
	for i := range 1000 {
		changes = append(changes, change{number: i + 1, pkg: "large", file: "large.go", line: i})
	}
	first := sample(changes, 1, 5)
	if len(first) != 6 || first[0].pkg != "small" {
		t.Errorf("got %v, want the one line of the small package and five of the large one", first)
	}
	if !slices.Equal(first, sample(changes, 1, 5)) || slices.Equal(first, sample(changes, 2, 5)) {
		t.Error("the sample must depend on the seed, and on nothing else")
	}
}
