package announcecmd

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestTokenFileKeepsTheLastToken(t *testing.T) {
	f := tokenFile{name: filepath.Join(t.TempDir(), "token"), last: "one"}
	check := func(state string, err error) {
		t.Helper()
		if got := f.read(); err != nil || got != "two" {
			t.Errorf("%s: got %q, %v", state, got, err)
		}
	}
	check("changed", os.WriteFile(f.name, []byte("two\n"), 0o600))
	check("empty", os.WriteFile(f.name, []byte("\n"), 0o600))
	check("missing", os.Remove(f.name))
	check("a pipe", syscall.Mkfifo(f.name, 0o600))
}
