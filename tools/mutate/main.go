// Mutate measures whether the tests notice a broken line.
//
//	mutate [-seed N] [-changes N] [-only REGEXP] [-tests 'PATTERN...'] [-run REGEXP] [-unreached FILE] PACKAGE...
//
// It compiles all possible changes of the packages into one build, each behind a switch, and runs each test once to see which
// changes it reaches. Then it switches on a sample, one at a time, and runs the tests that reach each. Gremlins has similar
// changes, but takes no sample, and compiles again for each change.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

type options struct {
	packages  []string
	tests     string
	only, run regexp.Regexp
	seed      uint64
	changes   int
	limit     time.Duration
	unreached string
}

func main() {
	var o options
	flag.StringVar(&o.tests, "tests", "", "further `packages` whose tests run")
	flag.TextVar(&o.run, "run", regexp.MustCompile(""), "run only the tests whose names match this `regexp`")
	flag.TextVar(&o.only, "only", regexp.MustCompile(""), "in place of a sample, try all changes whose descriptions match this `regexp`")
	flag.Uint64Var(&o.seed, "seed", 1, "selects the sample")
	flag.IntVar(&o.changes, "changes", 13, "size of the sample for each package")
	flag.DurationVar(&o.limit, "limit", time.Minute, "time for the tests of one change")
	flag.StringVar(&o.unreached, "unreached", "", "`file` for all changes that no test reaches, also outside the sample")
	flag.Parse()
	o.packages = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, o); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, o options) error {
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	changes, tests, err := prepare(ctx, dir, o)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return !o.run.MatchString(t.name) })
	fmt.Fprintf(out, "%d possible changes, %d tests\n", len(changes), len(tests))

	var mu sync.Mutex // guards out and noticed
	each(ctx, tests, func(t *test) {
		if err := t.trace(ctx, o.limit); err != nil {
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprintf(out, "left out %s, which doesn't pass in %s without a change: %v\n", t, o.limit, err)
		}
	})
	if o.unreached != "" {
		if err := writeUnreached(o.unreached, tests, changes); err != nil {
			return err
		}
	}

	sampled, selection := sample(changes, o.seed, o.changes), fmt.Sprint("seed ", o.seed)
	if o.only.String() != "" {
		sampled = slices.DeleteFunc(changes, func(c change) bool { return !o.only.MatchString(c.String()) })
		selection = "only " + o.only.String()
	}
	if len(sampled) == 0 && o.changes > 0 {
		return fmt.Errorf("%s: there is no change", selection)
	}
	noticed := 0
	each(ctx, sampled, func(c change) {
		ok, verdict := judge(ctx, o.limit, tests, c)
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(out, "%s: %s\n", c, verdict)
		if ok {
			noticed++
		}
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	fmt.Fprintf(out, "%s: %d tests noticed %d of %d changes\n", selection, len(tests), noticed, len(sampled))
	return nil
}

func prepare(ctx context.Context, dir string, o options) ([]change, []*test, error) {
	changed, err := list(ctx, o.packages)
	if err != nil {
		return nil, nil, err
	}
	tested, err := list(ctx, slices.Concat(o.packages, strings.Fields(o.tests)))
	if err != nil {
		return nil, nil, err
	}
	files, changes, err := instrument(changed)
	if err != nil {
		return nil, nil, err
	}
	tests, err := compile(ctx, dir, files, tested)
	return changes, tests, err
}

// sample returns up to n changes of each package, on different lines.
func sample(changes []change, seed uint64, n int) []change {
	changes = slices.Clone(changes)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	counts := map[string]int{}
	taken := map[change]bool{}
	var sampled []change
	for _, c := range changes {
		line := change{file: c.file, line: c.line}
		if counts[c.pkg] < n && !taken[line] {
			counts[c.pkg]++
			taken[line] = true
			sampled = append(sampled, c)
		}
	}
	slices.SortFunc(sampled, func(a, b change) int { return a.number - b.number })
	return sampled
}

func writeUnreached(path string, tests []*test, changes []change) error {
	var text []byte
	for _, c := range changes {
		if !slices.ContainsFunc(tests, func(t *test) bool { return t.reaches[c.number] }) {
			text = fmt.Appendln(text, c)
		}
	}
	return os.WriteFile(path, text, 0o644)
}

// each calls f for the items until ctx ends. Many tests wait, so it makes two calls at a time for each processor.
func each[T any](ctx context.Context, items []T, f func(T)) {
	slots := make(chan struct{}, 2*runtime.GOMAXPROCS(0))
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, item := range items {
		slots <- struct{}{}
		if ctx.Err() != nil {
			return
		}
		calls.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
}
