//go:build !portable

package cluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// If the disk has no free byte, deleting the reserve makes room for writes. The reserve is created again
// later.
func TestReserve(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=64m")
	r := &capacity{dir: dir, disk: diskOf}
	there := func() bool {
		_, err := os.Stat(filepath.Join(dir, reserveFile))
		return err == nil
	}
	keep := func(want bool) {
		t.Helper()
		r.refreshDisk()
		if err := r.reserve(); err != nil {
			t.Fatal(err)
		}
		if there() != want {
			t.Fatalf("the reserve exists: %t; want %t", !want, want)
		}
	}
	keep(true)
	ballast := filepath.Join(dir, "ballast")
	file, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.Copy(file, zeros{})
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	keep(false)
	if err := os.WriteFile(filepath.Join(dir, "written"), make([]byte, 3<<20), 0o600); err != nil || !r.full() {
		t.Errorf("after the reserve was removed: %v; the disk counts as full: %t", err, r.full())
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	keep(true)
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }

func TestReserveGetsItsFullSize(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, reserveFile)
	must(t, makeReserve(dir, 0, 0))
	expect(t, exists(path), false)
	must(t, os.WriteFile(path, []byte("short"), 0o600))
	must(t, makeReserve(dir, 1600, 600))
	info, err := os.Stat(path)
	must(t, err)
	expect(t, info.Size(), 100)
}
