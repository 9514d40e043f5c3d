//go:build linux

package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// TestMain lets the test binary act as backend and load client.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "backend", "relay", "load", "service":
			main()
			return
		}
	}
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

// smokeOptions returns the options of the smallest run: only Grapevine, without programs from outside this repository.
func smokeOptions(t *testing.T, work string) options {
	t.Helper()
	testutil.Tool(t, "taskset")
	if cpus, err := allowedCPUs(); err != nil || len(cpus) < 2 {
		t.Skipf("CPUs %v, %v: the benchmark needs two", cpus, err)
	}
	agent := programs.Path(t, "agent")
	t.Setenv("TMPDIR", t.TempDir())         // checkNothingLeft looks for leftover files here
	t.Setenv("GORACE", "atexit_sleep_ms=0") // the race detector would wait a second at each exit
	o, err := parseOptions([]string{
		"-smoke", "-agent", agent, "-peers", "grapevine", "-sweeps", "1", "-duration", "100ms",
		"-results", filepath.Join(t.TempDir(), "results"), "-work", work,
	}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestSmoke(t *testing.T) {
	o := smokeOptions(t, "^(two/small|https/new|http3|websocket|service/.*/100|latency.*|change)$")
	checkRun(t, o, 9)
	files, err := filepath.Glob(filepath.Join(o.results, "*", "runs.jsonl"))
	if err != nil || len(files) != 1 {
		t.Fatalf("raw results: %v, %v", files, err)
	}
	var tables strings.Builder
	if err := bench([]string{"-from", files[0]}, &tables, io.Discard); err != nil || !strings.Contains(tables.String(), "| HTTP/3") {
		t.Errorf("tables from the raw results: %v\n%s", err, &tables)
	}
}

// TestPublicClients runs works that need programs from outside this repository.
func TestPublicClients(t *testing.T) {
	testutil.Slow(t)
	for _, program := range []string{"nginx", "haproxy", "wrk", "h2load"} {
		testutil.Tool(t, program)
	}
	o := smokeOptions(t, "^(backend/h2|http2/post|features|file/link)$")
	t.Chdir("..")
	o.peers, o.duration = "grapevine,nginx,haproxy", 100*time.Millisecond
	checkRun(t, o, 11)
}

// The name is short, because it is a part of the paths of unix sockets.
func TestInstances(t *testing.T) {
	testutil.Slow(t)
	checkRun(t, smokeOptions(t, "^announced/light$"), 1)
}

func checkRun(t *testing.T, o options, rows int) {
	t.Helper()
	found, err := measureAll(t.Context(), o, t.Output())
	if err != nil || len(found.rows) != rows {
		t.Errorf("%d rows, %v, want %d", len(found.rows), err, rows)
	}
	for _, row := range found.rows {
		if row.Problem != "" || row.Failed > 0 || row.Requests == 0 {
			t.Errorf("%+v", row)
		}
	}
	checkNothingLeft(t)
}

// TestInterrupted interrupts a run in the middle.
func TestInterrupted(t *testing.T) {
	o := smokeOptions(t, "^two/small$")
	o.sweeps = 1000
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	found, err := measureAll(ctx, o, &firstRow{seen: cancel})

	if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want %v", err, context.Canceled)
	}
	if len(found.rows) == 0 {
		t.Error("the results before the interrupt are lost")
	}
	checkNothingLeft(t)
}

// firstRow is a writer that signals when the first measurement is printed.
type firstRow struct {
	seen func()
	once sync.Once
}

func (f *firstRow) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "sweep 1") {
		f.once.Do(f.seen)
	}
	return len(line), nil
}

func checkNothingLeft(t *testing.T) {
	t.Helper()
	all, err := processes()
	if err != nil {
		t.Fatal(err)
	}
	for pid, s := range all {
		if s.parent == os.Getpid() {
			t.Errorf("process %d is still running", pid)
		}
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("files left behind: %v, %v", left, err)
	}
}
