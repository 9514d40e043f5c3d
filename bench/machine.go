//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"grapevine/internal/base/sleep"
)

const (
	// busyLimit is the share of the benchmark's two CPUs that other programs may use.
	busyLimit = 0.1
	// busyWatch is how long the CPUs are watched before a run. /proc/stat counts in steps of 10 ms.
	busyWatch = time.Second
)

// cpuTime reads the CPU-time clock of a process. It is the sum of the nanoseconds in /proc/PID/task/*/schedstat, but
// keeps the time of threads that have exited.
func cpuTime(pid int) (time.Duration, error) {
	clock := ^pid<<3 | 2 // as clock_getcpuclockid(3) computes it; 2 is CPUCLOCK_SCHED
	var t syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, errno)
	}
	return time.Duration(t.Nano()), nil
}

// checkClock returns an error if a CPU-time clock advances in timer ticks, which are 1 ms or longer. Some sandboxes
// emulate it that way.
func checkClock(read func() (time.Duration, error)) error {
	var last time.Duration
	for i := range 1000 {
		now, err := read()
		if err != nil {
			return err
		}
		if step := now - last; i > 0 && step > 0 && step < time.Millisecond/2 {
			return nil
		}
		last = now
	}
	return errors.New("this system counts CPU time in timer ticks, which is too coarse for short slices; nothing was measured")
}

// sample is a reading of the counters that tell how busy the machine is.
type sample struct {
	at   time.Time
	idle int // ticks of the benchmark's two CPUs
	own  int // ticks of this process and all its descendants
}

func (p *plan) sample() (sample, error) {
	all, err := processes()
	if err != nil {
		return sample{}, err
	}
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return sample{}, err
	}
	s := sample{at: time.Now()}
	for pid, process := range all {
		if descends(all, pid, os.Getpid()) {
			s.own += process.ticks
		}
	}
	s.idle, err = idleTicks(string(text), p.load, p.proxies)
	return s, err
}

// idleTicks adds up the columns idle and iowait of some CPUs, as described in proc_stat(5).
func idleTicks(stat string, cpus ...string) (int, error) {
	lines := strings.Split(stat, "\n")
	sum := 0
	for _, cpu := range cpus {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "cpu"+cpu+" ") })
		if i < 0 || len(strings.Fields(lines[i])) < 6 {
			return 0, fmt.Errorf("/proc/stat has no idle time of CPU %s", cpu)
		}
		for _, field := range strings.Fields(lines[i])[4:6] {
			ticks, err := strconv.Atoi(field)
			if err != nil {
				return 0, fmt.Errorf("/proc/stat: %w", err)
			}
			sum += ticks
		}
	}
	return sum, nil
}

// othersSince returns the share of the two CPUs that went to other programs, or that a hypervisor took away.
func (s sample) othersSince(before sample) float64 {
	ticks := 2 * ticksPerSecond * s.at.Sub(before.at).Seconds()
	return max(0, 1-float64(s.idle-before.idle+s.own-before.own)/ticks)
}

// watch calls do, and returns the share of the two CPUs that others used meanwhile.
func (p *plan) watch(do func()) (float64, error) {
	before, err := p.sample()
	if err != nil {
		return 0, err
	}
	do()
	after, err := p.sample()
	return after.othersSince(before), err
}

// checkMachine returns an error if the machine is not fit for a measurement.
func (p *plan) checkMachine(ctx context.Context) error {
	if err := checkClock(func() (time.Duration, error) { return cpuTime(os.Getpid()) }); err != nil {
		return err
	}
	others, err := p.watch(func() { sleep.For(ctx, busyWatch) })
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	if err := checkIdle(others); err != nil {
		return fmt.Errorf("the machine is busy: %w. Nothing was measured. Stop them, or use -smoke (SMOKE=1) to test only that the benchmark works", err)
	}
	return nil
}

func checkIdle(others float64) error {
	if others > busyLimit {
		return fmt.Errorf("other programs used %.0f %% of the benchmark's two CPUs, and the limit is %.0f %%", 100*others, 100*busyLimit)
	}
	return nil
}

// check returns the reason why the figures of a run can't be trusted, or nil.
func (r run) check() error {
	if r.Smoke {
		return errors.New("the run was a smoke test (-smoke)")
	}
	return checkIdle(r.Others)
}

var modelName = regexp.MustCompile(`(?m)^model name\s*: (.*)$`)

// cpuModel returns "" if the kernel doesn't name the model.
func cpuModel() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	if m := modelName.FindSubmatch(text); m != nil {
		return strings.NewReplacer("(R)", "", "(TM)", "", " Processor", "", "@", "at").Replace(string(m[1]))
	}
	return ""
}
