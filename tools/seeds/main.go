// Seeds runs TestSeeds of a package so that a seed almost always gives the same run.
//
//	seeds [flags] PACKAGE
//
// It builds the test with an overlay of the installed Go's runtime, and starts one process for each seed.
// docs/design/cluster.md has the reasons.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

func main() {
	r := &runner{out: os.Stdout}
	flag.IntVar(&r.first, "first", 1, "the first `seed`")
	flag.IntVar(&r.count, "count", 1, "the `number` of seeds")
	flag.IntVar(&r.jobs, "jobs", runtime.GOMAXPROCS(0), "the `number` of seeds that run at the same time")
	flag.BoolVar(&r.twice, "twice", false, "run each seed twice, and fail if the runs differ")
	flag.BoolVar(&r.disks, "disks", false, "make each seed a short run with failing disks or damaged files")
	flag.StringVar(&r.dir, "dir", "bin/seeds", "the `directory` for the test program and the logs")
	goCommand := flag.String("go", "go", "the go `command`")
	flag.Parse()
	if flag.NArg() != 1 || r.first < 0 || r.count < 1 || r.jobs < 1 {
		fmt.Fprintln(os.Stderr, "seeds: want one package, a seed that is not negative, and at least one seed and one job")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := build(ctx, *goCommand, flag.Arg(0), r.program())
	if err == nil {
		err = r.run(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "seeds:", err)
		os.Exit(1)
	}
}

// build compiles the tests of a package with the overlay.
func build(ctx context.Context, goCommand, pkg, program string) error {
	installed, err := exec.Command(goCommand, "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("%s env GOROOT: %w", goCommand, err)
	}
	dir, err := os.MkdirTemp("", "overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// A downloaded toolchain is in the module cache, for whose paths go accepts no overlay.
	goroot := filepath.Join(dir, "go")
	if err := os.Symlink(strings.TrimSpace(string(installed)), goroot); err != nil {
		return err
	}
	overlay, err := writeOverlay(goroot, dir)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(goroot, "bin", "go"), "test", "-c", "-trimpath", "-vet=off", "-overlay", overlay, "-o", program, pkg)
	cmd.Env = append(os.Environ(), "GOROOT="+goroot, "GOTOOLCHAIN=local")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, output)
	}
	return nil
}
