package spec

import (
	"flag"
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
	testutil.GeneratedFile(t, "../../docs/reference/schema.json", Schema(), *update)
	testutil.GeneratedFile(t, "../../docs/reference/keys.md", Reference(), *update)
}
