package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A test is one test function. Its last two fields are set by trace.
type test struct {
	pkg, dir, program, name string

	took    time.Duration
	reaches map[int]bool // the numbers of the changes (mutations) that could affect this test
}

func (t *test) String() string { return t.pkg + "." + t.name }

// run runs the test's short form in its own process, and removes the files and processes that it leaves.
func (t *test) run(ctx context.Context, limit time.Duration, variable string) error {
	temporary, err := os.MkdirTemp("", "")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	command := exec.CommandContext(ctx, t.program, "-test.short", "-test.failfast", "-test.cpu=1", "-test.run=^"+t.name+"$")
	command.Dir = t.dir
	// By default, rapid shrinks a failure for long, and writes a file that would fail the runs of other changes.
	command.Env = append(os.Environ(), variable, "TMPDIR="+temporary, "GRAPEVINE_SEED=1", "RAPID_SHRINKTIME=1ms")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := command.Start(); err != nil {
		return err
	}
	defer syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
	return command.Wait()
}

// trace runs the test without a change. A test that fails then reaches nothing.
func (t *test) trace(ctx context.Context, limit time.Duration) error {
	file, err := os.CreateTemp("", "")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	began := time.Now()
	if err := t.run(ctx, limit, "MUTANT_TRACE="+file.Name()); err != nil {
		return err
	}
	t.took = time.Since(began)
	text, err := os.ReadFile(file.Name())
	if err != nil {
		return err
	}
	t.reaches = map[int]bool{}
	for line := range strings.FieldsSeq(string(text)) {
		number, err := strconv.Atoi(line)
		if err != nil {
			return err
		}
		t.reaches[number] = true
	}
	return nil
}

// passes reports whether the test ends without a failure, in about its usual time. Change 0 means the unchanged code.
func (t *test) passes(ctx context.Context, change int) bool {
	return t.run(ctx, 3*t.took+5*time.Second, fmt.Sprint("MUTANT=", change)) == nil
}

// nearby is the number of changes before and after one that probably belong to the same feature.
const nearby = 30

// reaching returns the tests that reach the change, the most relevant first. A test ranks higher if it is quick, and if it
// reaches nearby changes that few other tests reach. Hundreds of tests execute some lines, but few of them check those lines.
func reaching(tests []*test, c change) []*test {
	those := func(number int) []*test {
		return slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return !t.reaches[number] })
	}
	relevance := map[*test]float64{}
	for number := c.number - nearby; number <= c.number+nearby; number++ {
		all := those(number)
		for _, t := range all {
			relevance[t] += 1 / float64(len(all)) / math.Sqrt(t.took.Seconds())
		}
	}
	found := those(c.number)
	slices.SortStableFunc(found, func(a, b *test) int { return cmp.Compare(relevance[b], relevance[a]) })
	return found
}

// judge runs the tests that reach the change for at most limit. A busy machine can also make a test fail or hang, so one that
// does must then pass without the change, and fail with it again. These two runs don't count towards the limit.
func judge(ctx context.Context, limit time.Duration, tests []*test, c change) (noticed bool, verdict string) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tests = reaching(tests, c)
	if len(tests) == 0 {
		return false, "SURVIVED, no test reaches it"
	}
	for i, t := range tests {
		passed := t.passes(limited, c.number)
		if limited.Err() != nil {
			return false, fmt.Sprintf("SURVIVED %d of %d tests", i, len(tests))
		}
		if !passed && t.passes(ctx, 0) && !t.passes(ctx, c.number) && ctx.Err() == nil {
			return true, "noticed by " + t.String()
		}
	}
	return false, fmt.Sprintf("SURVIVED all %d tests", len(tests))
}
