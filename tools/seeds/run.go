package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// timeout ends a seed that hangs. The test's own limit could not, because nothing preempts a goroutine.
const timeout = 20 * time.Minute

// These match lines of the test's output.
var (
	hashLine      = regexp.MustCompile(`hash of events: (\w+)`)
	causeLine     = regexp.MustCompile(`(?m)(violates: |^panic: |^fatal error: ).*`)
	exemptionLine = regexp.MustCompile(`exemption (".*?") applied (\d+)`)
)

// runner runs seeds. It keeps the logs of the seeds that fail, and the log of a single seed.
type runner struct {
	first, count, jobs int
	twice, disks       bool
	dir                string

	mu         sync.Mutex // guards the fields below
	out        io.Writer
	failed     []int
	exemptions map[string]int
}

// result is the outcome of one process.
type result struct {
	log, output, hash string
	cpu               time.Duration
	err               error
}

func (r *runner) program() string { return filepath.Join(r.dir, "seeds.test") }

func (r *runner) run(ctx context.Context) error {
	r.exemptions = map[string]int{}
	var taken atomic.Int64
	var workers sync.WaitGroup
	for range r.jobs {
		workers.Go(func() {
			for i := int(taken.Add(1)); i <= r.count && ctx.Err() == nil; i = int(taken.Add(1)) {
				r.check(ctx, r.first+i-1)
			}
		})
	}
	workers.Wait()
	for _, name := range slices.Sorted(maps.Keys(r.exemptions)) {
		fmt.Fprintf(r.out, "exemption %s applied %d times\n", name, r.exemptions[name])
	}
	if len(r.failed) > 0 {
		slices.Sort(r.failed)
		repeat := fmt.Sprintf("make seeds SEED=%d SEEDS=1", r.failed[0])
		if r.disks {
			repeat += " DISKS=1"
		}
		return fmt.Errorf("these seeds failed: %v; to repeat one: %s", r.failed, repeat)
	}
	return context.Cause(ctx)
}

func (r *runner) check(ctx context.Context, seed int) {
	first := r.play(ctx, seed, ".log")
	if r.twice {
		second := r.play(ctx, seed, ".again.log")
		if second.hash != first.hash || (second.err == nil) != (first.err == nil) {
			first.err = errors.Join(first.err, fmt.Errorf("the second run differs: see %s", second.log))
		} else {
			os.Remove(second.log)
		}
	}
	if ctx.Err() == nil {
		r.report(seed, first)
	}
}

func (r *runner) report(seed int, res result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, match := range exemptionLine.FindAllStringSubmatch(res.output, -1) {
		times, _ := strconv.Atoi(match[2]) // it has only digits
		r.exemptions[match[1]] += times
	}
	summary := fmt.Sprintf("seed %d  %s  %.1fs", seed, res.hash, res.cpu.Seconds())
	switch {
	case res.err != nil:
		r.failed = append(r.failed, seed)
		fmt.Fprintf(r.out, "FAIL %s  %s  %v\n", summary, res.log, res.err)
	case r.count == 1:
		fmt.Fprintf(r.out, "ok   %s  %s\n", summary, res.log)
	default:
		fmt.Fprintf(r.out, "ok   %s\n", summary)
		os.Remove(res.log)
	}
}

// play runs a seed once. suffix ends the name of its log.
func (r *runner) play(ctx context.Context, seed int, suffix string) result {
	res := result{log: filepath.Join(r.dir, strconv.Itoa(seed)+suffix)}
	res.cpu, res.err = r.execute(ctx, seed, res.log)
	output, err := os.ReadFile(res.log)
	res.output = string(output)
	res.err = errors.Join(res.err, err)
	if cause := causeLine.FindString(res.output); cause != "" && res.err != nil {
		res.err = errors.New(cause)
	}
	if match := hashLine.FindStringSubmatch(res.output); match != nil {
		res.hash = match[1]
	} else if res.err == nil {
		res.err = errors.New("the test printed no hash")
	}
	return res
}

func (r *runner) execute(ctx context.Context, seed int, logPath string) (cpu time.Duration, err error) {
	log, err := os.Create(logPath)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	temp, err := os.MkdirTemp("", "seed") // two runs of a seed choose the same random names
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(temp)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.program(), "-test.v", "-test.run=^TestSeeds$")
	cmd.Env = []string{"GRAPEVINE_SLOW=1", "GRAPEVINE_REPLAY=1", "GRAPEVINE_SEED=" + strconv.Itoa(seed), "GRAPEVINE_SEEDS=1", "GOMAXPROCS=1", "GOGC=off", "TZ=UTC", "TMPDIR=" + temp}
	if r.disks {
		cmd.Env = append(cmd.Env, "GRAPEVINE_DISKS=1")
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // prints the stacks
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	err = cmd.Wait()
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}
