package agent

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestFullDataDirOpens(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=64k")
	if os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 128<<10), 0o600) == nil {
		t.Fatal("the disk is not full")
	}
	d, err := openDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	if second, err := openDataDir(dir); err == nil {
		second.close()
		t.Error("a second agent can use the directory")
	}
}
