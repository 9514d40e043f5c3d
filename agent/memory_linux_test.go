//go:build !portable

package agent

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// rootVariable is the environment variable with the root directory for the process that TestMemoryOfCgroup
// starts.
const rootVariable = "GRAPEVINE_TEST_ROOT"

// The node's memory is the limit of the process's cgroup, version 1 or 2, and the default limit of the store is
// a part of it. The test starts itself again in a root directory with the files that the kernel would show.
func TestMemoryOfCgroup(t *testing.T) {
	if root := os.Getenv(rootVariable); root != "" {
		err := syscall.Chroot(root)
		fmt.Println("result:", nodeMemory(), defaultStoreSize(), err == nil)
		return
	}
	const v1, v2 = "30 23 0:26 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory", "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup rw"
	for name, files := range map[string]map[string]string{
		"version 2": {"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/node", "sys/fs/cgroup/node/memory.max": "419430400"},
		"version 2, limit of the parent": {
			"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/pod/node",
			"sys/fs/cgroup/pod/node/memory.max": "max", "sys/fs/cgroup/pod/memory.max": "419430400",
		},
		"version 2 in a container": {"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/", "sys/fs/cgroup/memory.max": "419430400"},
		"version 1": {
			"proc/self/mountinfo": v1, "proc/self/cgroup": "4:memory:/node\n0::/",
			"sys/fs/cgroup/memory/node/memory.limit_in_bytes": "419430400",
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for file, content := range files {
				path := filepath.Join(root, file)
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content+"\n"), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command(os.Args[0], "-test.run=^TestMemoryOfCgroup$")
			cmd.Env = append(os.Environ(), rootVariable+"="+root)
			output, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
			if strings.Contains(string(output), "false") {
				testutil.Missing(t, "only root can change the root directory")
			}
			if want := "result: 419430400 104857600 true"; !strings.Contains(string(output), want) {
				t.Errorf("%s; want %s", output, want)
			}
		})
	}
}

func TestSocketMemory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "memory.stat")
	if got := socketMemory(file); got != 0 {
		t.Errorf("without the file: %d", got)
	}
	if err := os.WriteFile(file, []byte("anon 4096\nsock_throttled 7\nsock 8000\nslab_unreclaimable 192\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := socketMemory(file); got != 8192 {
		t.Errorf("got %d, want 8192", got)
	}
}
