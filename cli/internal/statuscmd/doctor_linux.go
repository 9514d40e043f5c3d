//go:build !portable

package statuscmd

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

const (
	// enoughFiles is the limit of open files below which agent doctor recommends a higher limit. Each request in
	// flight needs two files.
	enoughFiles = 65_536
	// enoughDisk is the percentage of free disk space below which agent doctor reports a problem.
	enoughDisk = 10
	// unsynchronized is the flag STA_UNSYNC of adjtimex(2).
	unsynchronized = 0x40
)

// checkHost checks the agent's host. It must be the host that runs this command.
func (e *examination) checkHost() {
	if limit, known := openFiles(e.status.PID); known && limit < enoughFiles {
		e.add(levelAdvice, "set LimitNOFILE=1048576 in the systemd unit, or use ulimit -n", "the agent can open only %d files, and each request in flight needs two", limit)
	}
	var clock syscall.Timex
	if _, err := syscall.Adjtimex(&clock); err == nil && clock.Status&unsynchronized != 0 {
		e.add(levelAdvice, "run timedatectl set-ntp true, or install chrony", "the clock is not synchronized, but certificates and tokens depend on the time")
	}
	var disk syscall.Statfs_t
	if dir := e.status.DataDir; dir != "" && syscall.Statfs(dir, &disk) == nil && disk.Blocks > 0 {
		if free := 100 * disk.Bavail / disk.Blocks; free < enoughDisk {
			e.add(levelProblem, "free space on the disk of "+dir, "only %d %% of the disk is free", free)
		}
	}
}

// openFiles returns the limit of open files of a process.
func openFiles(pid int) (limit int, known bool) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(data)) {
		if rest, is := strings.CutPrefix(line, "Max open files"); is {
			limit, err := strconv.Atoi(strings.Fields(rest)[0])
			return limit, err == nil
		}
	}
	return 0, false
}
