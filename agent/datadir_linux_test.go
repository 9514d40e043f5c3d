//go:build !portable

package agent_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/internal/testing/testutil"
)

func TestSecondAgentIsRefused(t *testing.T) {
	c := config(t)
	n := start(t, c)
	n.set("app/x", "1")
	testutil.Contains(t, fails(t, c, 1), c.DataDir, "process id "+strconv.Itoa(os.Getpid()), "--data-dir")
	// The first agent is not affected: it still serves its store and its socket.
	if r := n.get("socket", "/v1/kv/app/x"); r.body != "1" {
		t.Errorf("the first agent returned %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	n = start(t, c)
	if r := n.get("socket", "/v1/kv/app/x"); r.body != "1" {
		t.Errorf("the next agent returned %s", r)
	}
}

// If a lock file contains a process id but is not locked, the process has ended, and the next agent takes over the file.
func TestLockOfDeadAgentIsTakenOver(t *testing.T) {
	c := config(t)
	mkdir(t, c.DataDir)
	write(t, filepath.Join(c.DataDir, "agent.lock"), "1\n")
	start(t, c)
}

func TestInvalidDataDirectories(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(t *testing.T, dir string)
		parts []string
	}{
		"file in its place": {func(t *testing.T, dir string) { write(t, dir, "") }, []string{"not a directory"}},
		"file above it": {func(t *testing.T, dir string) {
			if err := os.Remove(filepath.Dir(dir)); err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Dir(dir), "")
		}, []string{"not a directory"}},
		"may not be made":   {func(t *testing.T, dir string) { forbid(t, filepath.Dir(dir)) }, []string{"permi"}},
		"may not be used":   {func(t *testing.T, dir string) { mkdir(t, dir); forbid(t, dir) }, []string{"agent.lock", "permi"}},
		"read-only":         {func(t *testing.T, dir string) { mount(t, dir, syscall.MS_RDONLY, "") }, []string{"agent.lock", "read-only file system"}},
		"full":              {func(t *testing.T, dir string) { mount(t, dir, 0, "size=16k") }, []string{"disk is full"}},
		"lock is a folder":  {func(t *testing.T, dir string) { mkdir(t, filepath.Join(dir, "agent.lock")) }, []string{"agent.lock", "is a directory"}},
		"store is a folder": {func(t *testing.T, dir string) { mkdir(t, filepath.Join(dir, "kv.db")) }, []string{"kv.db", "is a directory"}},
		"store is empty":    {func(t *testing.T, dir string) { mkdir(t, dir); write(t, filepath.Join(dir, "kv.db"), "") }, []string{"kv.db", "corrupt"}},
		"store is garbage": {func(t *testing.T, dir string) {
			mkdir(t, dir)
			write(t, filepath.Join(dir, "kv.db"), strings.Repeat("garbage ", 4096))
		}, []string{"kv.db", "corrupt"}},
		"id is garbage": {func(t *testing.T, dir string) { mkdir(t, dir); write(t, filepath.Join(dir, "node.id"), "Node One") }, []string{"node.id", "Node One", "backup"}},
		"id is in capitals": {func(t *testing.T, dir string) {
			mkdir(t, dir)
			write(t, filepath.Join(dir, "node.id"), "01ARZ3NDEKTSV4RRFFQ69G5FAV")
		}, []string{"node.id", "01ARZ3NDEKTSV4RRFFQ69G5FAV"}},
		"id is empty":    {func(t *testing.T, dir string) { mkdir(t, dir); write(t, filepath.Join(dir, "node.id"), "") }, []string{"node.id"}},
		"id is a folder": {func(t *testing.T, dir string) { mkdir(t, filepath.Join(dir, "node.id")) }, []string{"node.id", "is a directory"}},
	} {
		t.Run(name, func(t *testing.T) {
			config := config(t)
			c.spoil(t, config.DataDir)
			before := contents(t, filepath.Dir(config.DataDir))
			testutil.Contains(t, fails(t, config, 1), append(c.parts, config.DataDir)...)
			after := contents(t, filepath.Dir(config.DataDir))
			// A failed start may leave an unlocked lock file and an empty store.
			for _, own := range []string{"agent.lock", "kv.db"} {
				if _, had := before[filepath.Join(config.DataDir, own)]; !had {
					delete(after, filepath.Join(config.DataDir, own))
				}
			}
			if !maps.Equal(before, after) {
				t.Errorf("was %v, is %v", before, after)
			}
		})
	}
}

// Data that a newer version has written is rejected by its format number, and stays unchanged.
func TestNewerDataIsRefusedAndUnchanged(t *testing.T) {
	c := config(t)
	n := start(t, c)
	n.set("app/x", "1")
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	for what, spoil := range map[string]func(t *testing.T, dir string) string{
		"directory": func(t *testing.T, dir string) string {
			write(t, filepath.Join(dir, "format"), "9\n")
			return dir
		},
		"identity": func(t *testing.T, dir string) string {
			path := filepath.Join(dir, "identity")
			begin, rest, _ := strings.Cut(readFile(t, path), "\n")
			write(t, path, begin+"\nFormat: 9\n\n"+rest)
			return path
		},
		"snapshot of raft": func(t *testing.T, dir string) string {
			paths, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*.snap"))
			if err != nil || len(paths) == 0 {
				t.Fatalf("snapshots: %q, %v", paths, err)
			}
			content := []byte(readFile(t, paths[0]))
			content[7] = 9
			write(t, paths[0], string(content))
			return paths[0]
		},
	} {
		t.Run(what, func(t *testing.T) {
			dataDir, c := c.DataDir, c
			c.DataDir = filepath.Join(t.TempDir(), "data")
			if err := os.CopyFS(c.DataDir, os.DirFS(dataDir)); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(filepath.Join(c.DataDir, "identity"), 0o600); err != nil {
				t.Fatal(err)
			}
			path := spoil(t, c.DataDir)
			before := contents(t, c.DataDir)
			testutil.Contains(t, fails(t, c, 1), path, "written by a newer version (format 9); this one reads up to 1")
			after := contents(t, c.DataDir)
			for _, own := range []string{"agent.lock", "kv.db"} { // the node may write to these before it finds the newer format
				delete(before, filepath.Join(c.DataDir, own))
				delete(after, filepath.Join(c.DataDir, own))
			}
			if !maps.Equal(before, after) {
				t.Errorf("%d files were changed", len(before))
			}
		})
	}
}

// A single node rebuilds a damaged store from raft's log, and keeps the damaged file.
func TestDamagedStoreIsRebuilt(t *testing.T) {
	c := config(t)
	n := start(t, c)
	n.set("app/x", `"`+strings.Repeat("x", 100_000)+`"`)
	n.set("gateway/routes/a", `{"path":"/a","respond":{"status":200,"body":"a"}}`)
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(c.DataDir, "kv.db")
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, info.Size()/2); err != nil {
		t.Fatal(err)
	}
	damaged := readFile(t, path)
	n = start(t, c)
	n.log.Await(t, "this node's data is restored")
	if r := n.get("http", "/a"); r.body != "a" {
		t.Errorf("the route returned %s", r)
	}
	if r := n.get("admin", "/v1/kv/app/x"); len(r.body) != 100_002 {
		t.Errorf("the value has %d bytes", len(r.body))
	}
	n.set("app/x", "2")
	if readFile(t, path+".damaged-1") != damaged {
		t.Error("the damaged file was changed or deleted")
	}
}

// A single node that has lost both its store and raft's log can't restore anything. The status says so, and the command
// that it suggests works.
func TestSingleNodeWithoutStoreAndLog(t *testing.T) {
	c := config(t)
	n := start(t, c)
	n.set("app/x", "1")
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kv.db", "raft"} {
		if err := os.RemoveAll(filepath.Join(c.DataDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	n = start(t, c)
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(time.Millisecond) { // the node asks other nodes first
		status := n.get("admin", "/v1/status").body
		if strings.Contains(status, "agent raft recover") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the status does not suggest a recovery: %s", status)
		}
	}
	if r := n.do("admin", "GET", "/ready", ""); r.status != 503 {
		t.Errorf("before the recovery it is ready: %s", r)
	}
	if r := n.do("admin", "POST", "/v1/raft/recovery", "{}"); r.status != 200 {
		t.Errorf("recover: %s", r)
	}
	n.set("app/x", "2")
	n.log.Await(t, "this node's data is restored")
	if r := n.do("admin", "GET", "/ready", ""); r.status != 200 {
		t.Errorf("after the recovery it is not ready: %s", r)
	}
}

// A full disk refuses writes that it has no space for; the node still serves requests.
func TestFullDiskRefusesWrites(t *testing.T) {
	c := config(t)
	mount(t, c.DataDir, 0, "size=4m")
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {a: {path: /a, backends: [\""+backend(t, "a")+"\"]}}")}
	n := start(t, c)
	value := `"` + strings.Repeat("x", 100_000) + `"`
	written, refused := 0, reply{}
	for written < 100 {
		if r := n.do("admin", "PUT", fmt.Sprintf("/v1/kv/app/%d", written), value); r.status != 200 && r.status != 201 {
			refused = r
			break
		}
		written++
	}
	if p := decode[operation.Problem](t, refused); refused.status != 507 || p.Code != "disk_full" || !p.NothingWritten {
		t.Fatalf("after %d writes: %s", written, refused)
	}
	s := decode[api.Status](t, n.get("admin", "/v1/status"))
	if s.Keys != written || s.Rev != fmt.Sprintf("1.%d", written) {
		t.Errorf("%d writes were acknowledged, the status is %+v", written, s)
	}
	if r := n.get("http", "/a"); r.body != "a /a" {
		t.Errorf("with a full disk, the route returned %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	n = start(t, c)
	if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.Keys != written {
		t.Errorf("%d writes were acknowledged, after a restart the status is %+v", written, s)
	}
	n.stopped() // before the file system is unmounted
}

// mount mounts a tmpfs on a directory.
func mount(t *testing.T, folder string, flags uintptr, options string) {
	t.Helper()
	mkdir(t, folder)
	if err := syscall.Mount("tmpfs", folder, "tmpfs", flags, options); err != nil {
		testutil.Missing(t, "mounting a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(folder, 0); err != nil {
			t.Error(err)
		}
	})
}
