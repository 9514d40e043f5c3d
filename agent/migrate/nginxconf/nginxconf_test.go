package nginxconf

import (
	"go/build"
	"slices"
	"strings"
	"testing"
)

// The tests of the importer and of Ingresses cover the translations. Snippets come from less privileged parties.
func TestPackageReadsNothingButItsArguments(t *testing.T) {
	own, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range own.Imports {
		if first, _, _ := strings.Cut(path, "/"); slices.Contains([]string{"os", "io", "syscall", "embed", "path"}, first) || path == "net" || path == "net/http" {
			t.Errorf("the package imports %s", path)
		}
	}
}
