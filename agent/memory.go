package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"grapevine/kv"
)

// MaxStoreSize is the upper limit of Config.MaxStoreSize. A snapshot of the store, including request ids, must fit in
// kv.MaxSnapshotBytes, or no node could join.
const MaxStoreSize = kv.MaxSnapshotBytes - 32<<20

// memoryPerStore is how many bytes of memory a node needs for each byte of its store. The node may hold two states while
// one replaces the other, and the garbage collector and the gateway need memory too.
const memoryPerStore = 4

// nodeMemory returns how many bytes of memory the process may use: the limit of its cgroup, or else the memory of the
// machine. It returns 0 if neither is known.
func nodeMemory() uint64 {
	memory, err := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)()
	if err != nil {
		return 0
	}
	return memory
}

// startMemory is the first result of nodeMemory, which reads files.
var startMemory = sync.OnceValue(nodeMemory)

// protectedMemory returns MemoryLimit of gateway.Options.
func (c Config) protectedMemory() int64 {
	if !c.ProtectMemory {
		return 0
	}
	return int64(startMemory())
}

// cgroupStatistics returns the path of the file memory.stat of the process's cgroup, or "". Only version 2 of cgroups counts
// sockets against the limit.
var cgroupStatistics = sync.OnceValue(func() string {
	groups, _ := os.ReadFile("/proc/self/cgroup") // only Linux has it
	group := lineAfter(groups, "0::")
	if group == "" {
		return ""
	}
	return filepath.Join("/sys/fs/cgroup", group, "memory.stat")
})

// socketMemory returns the bytes of a cgroup's sockets and their buffers, or 0 if the file doesn't have them. The kernel may hold
// megabytes for one stalled transfer, so no fixed margin would do.
func socketMemory(statistics string) (sum int64) {
	content, _ := os.ReadFile(statistics)
	for _, name := range []string{"sock ", "slab_unreclaimable "} {
		bytes, _ := strconv.ParseInt(lineAfter(content, name), 10, 64)
		sum += bytes
	}
	return sum
}

// lineAfter returns the rest of the first line that begins with prefix, or "".
func lineAfter(content []byte, prefix string) string {
	for line := range strings.Lines(string(content)) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}

// defaultStoreSize returns the size of the largest store that the node has memory for, in bytes. If the memory is unknown,
// it returns MaxStoreSize.
func defaultStoreSize() int64 {
	memory := nodeMemory()
	if memory == 0 || memory/memoryPerStore > MaxStoreSize {
		return MaxStoreSize
	}
	return int64(memory / memoryPerStore)
}

// memoryShare is the share of the node's memory that the Go runtime tries not to exceed. The rest is for memory that the
// runtime doesn't count, such as pages of mapped files.
const memoryShare = 0.9

// LimitMemory sets the memory limit of the Go runtime, so that the garbage collector works harder before the process
// reaches the limit of its cgroup or machine. It also limits how much garbage a process with much data collects before it
// is freed. Call it only from a program, not from a library, because both apply to the whole process. GOMEMLIMIT and GOGC
// take precedence.
func LimitMemory() {
	// If the available memory is unknown, no limit is set.
	_, _ = memlimit.Set(memlimit.WithRatio(memoryShare), memlimit.WithProvider(memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)))
	if os.Getenv("GOGC") == "" {
		limitGarbage()
	}
}
