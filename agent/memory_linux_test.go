//go:build !portable

package agent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/overload/pressure"
	"grapevine/internal/testing/testutil"
)

// rootVariable is the environment variable with the root directory for the process that TestMemoryOfCgroup
// starts.
const rootVariable = "GRAPEVINE_TEST_ROOT"

// The node's memory is the limit of the process's cgroup, version 1 or 2, and the default limit of the store is
// a part of it. For the guard, memory.high and MemTotal count too. The test starts itself again in a root directory with the files that the kernel would show.
func TestMemoryOfCgroup(t *testing.T) {
	if root := os.Getenv(rootVariable); root != "" {
		err := syscall.Chroot(root)
		limit, failure := readMemoryLimit()
		fmt.Println("result:", nodeMemory(), defaultStoreSize(), err == nil, limit>>20, failure)
		return
	}
	const v1, v2 = "30 23 0:26 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory", "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup rw"
	lowerLimits := map[string]int{"memory.high": 300, "memory.high of the parent": 300, "MemTotal": 200}
	for name, files := range map[string]map[string]string{
		"version 2": {"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/node", "sys/fs/cgroup/node/memory.max": "419430400"},
		"version 2, limit of the parent": {
			"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/pod/node",
			"sys/fs/cgroup/pod/node/memory.max": "max", "sys/fs/cgroup/pod/memory.max": "419430400",
		},
		"version 2 in a container": {"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/", "sys/fs/cgroup/memory.max": "419430400"},
		"memory.high": {
			"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/", "sys/fs/cgroup/memory.max": "419430400", "sys/fs/cgroup/memory.high": "314572800",
		},
		"memory.high of the parent": {
			"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/pod/node", "sys/fs/cgroup/pod/node/memory.max": "419430400",
			"sys/fs/cgroup/pod/node/memory.high": "max", "sys/fs/cgroup/pod/memory.high": "314572800",
		},
		"MemTotal": {
			"proc/self/mountinfo": v2, "proc/self/cgroup": "0::/", "sys/fs/cgroup/memory.max": "419430400", "proc/meminfo": "MemTotal:     204800 kB",
		},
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
			want := fmt.Sprintf("result: 419430400 104857600 true %d <nil>", cmp.Or(lowerLimits[name], 400))
			if !strings.Contains(string(output), want) {
				t.Errorf("%s; want %s", output, want)
			}
		})
	}
}

func TestSocketMemory(t *testing.T) {
	cgroup := t.TempDir()
	if got := socketMemory(cgroup); got != 0 {
		t.Errorf("without the file: %d", got)
	}
	if err := os.WriteFile(filepath.Join(cgroup, "memory.stat"), []byte("anon 4096\nsock_throttled 7\nsock 8000\nslab_unreclaimable 192\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := socketMemory(cgroup); got != 8000 {
		t.Errorf("got %d, want 8000", got)
	}
}

func TestTheCollectorFollowsTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer limitsCollector.Store(limitsCollector.Swap(true))
	const gibibyte = 1 << 30
	type reading struct {
		limit uint64
		err   error
	}
	synctest.Test(t, func(t *testing.T) {
		a, readings := new(Agent), make(chan reading, 1)
		go a.followMemoryLimit(t.Context(), func() (uint64, error) {
			r := <-readings
			return r.limit * gibibyte, r.err
		}, a.oldProcessMemory)
		for _, step := range []struct {
			name            string
			reading         reading
			variable        string
			node, collector uint64
		}{
			{"raised", reading{2000, nil}, "", 2000, 1800},
			{"an incomplete reading", reading{9000, syscall.EMFILE}, "", 2000, 1800},
			{"lowered", reading{1000, nil}, "", 1000, 900},
			{"with GOMEMLIMIT", reading{3000, nil}, "900GiB", 3000, 900},
		} {
			t.Setenv("GOMEMLIMIT", step.variable)
			readings <- step.reading
			time.Sleep(memoryLimitEvery)
			synctest.Wait()
			if got := a.memoryLimit() / gibibyte; got != step.node {
				t.Errorf("%s: the node has %d GiB, want %d", step.name, got, step.node)
			}
			if got := uint64(debug.SetMemoryLimit(-1)) / gibibyte; got != step.collector {
				t.Errorf("%s: the collector has %d GiB, want %d", step.name, got, step.collector)
			}
		}
	})
}

func TestTheOldProcessReducesOnlyTheLimitsOfCollectorAndGuard(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer limitsCollector.Store(limitsCollector.Swap(true))
	t.Setenv("GOMEMLIMIT", "")
	const gibibyte = 1 << 30
	type reading struct {
		taken uint64
		err   error
	}
	a := &Agent{gateway: gateway.New(gateway.Options{MemoryLimit: gibibyte})}
	defer a.gateway.Close()
	synctest.Test(t, func(t *testing.T) {
		var old atomic.Pointer[reading]
		old.Store(&reading{taken: 1})
		readLimit := func() (uint64, error) { return 800 * gibibyte, nil }
		readOld := func() (uint64, error) { return old.Load().taken * gibibyte, old.Load().err }
		go a.followMemoryLimit(t.Context(), readLimit, readOld)
		for _, step := range []struct {
			name string
			old  reading
			own  int64
		}{
			{"with its cache", reading{500, nil}, 300},
			{"without its cache", reading{100, nil}, 700},
			{"a failed reading", reading{0, syscall.EMFILE}, 700},
			{"more than the limit", reading{900, nil}, 100},
			{"it has ended", reading{0, nil}, 800},
		} {
			old.Store(&step.old)
			time.Sleep(sharedLimitEvery)
			synctest.Wait()
			for _, limit := range []struct {
				of        string
				got, want int64
			}{
				{"the guard", a.gateway.MemoryGuard().Limit(), step.own},
				{"the collector", debug.SetMemoryLimit(-1), step.own * 9 / 10},
				{"the node", int64(a.memoryLimit()), 800},
				{"the cache and maxMemoryPercent", pressure.NominalLimit(), 720},
			} {
				if got := limit.got / gibibyte; got != limit.want {
					t.Errorf("%s: the limit of %s is %d GiB, want %d", step.name, limit.of, got, limit.want)
				}
			}
		}
	})
}
