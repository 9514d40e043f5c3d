package spec

import (
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

//go:generate go test -run ^Test(Reference|PageOnSecurity)IsCurrent$ -update

var update = flag.Bool("update", false, "rewrite the reference pages")

func TestPageOnSecurityIsCurrent(t *testing.T) {
	names := restrictingFields(reflect.TypeFor[Route](), "")
	testutil.Generated(t, "../../docs/operations/security.md", "restrictions", "`"+strings.Join(names, "`, `")+"`\n", *update)
}

// restrictingFields returns the fields that anyRestriction looks at.
func restrictingFields(t reflect.Type, path string) (names []string) {
	for _, f := range plans[t].sorted {
		switch {
		case f.access.restricts():
			names = append(names, join(path, f.name))
		case f.access.kind == accessFields:
			names = append(names, restrictingFields(f.typ.Elem(), join(path, f.name))...)
		}
	}
	return names
}

// The schema and the reference page are up to date with the code.
func TestReferenceIsCurrent(t *testing.T) {
	for name, content := range map[string][]byte{"schema.json": Schema(), "keys.md": Reference()} {
		path := "../../docs/reference/" + name
		if *update {
			if err := os.WriteFile(path, content, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if now, err := os.ReadFile(path); err != nil || string(now) != string(content) {
			t.Errorf("%s is out of date (%v); run make generate", path, err)
		}
	}
}
