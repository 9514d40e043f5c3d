//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestWrkOutput(t *testing.T) {
	const good = `Running 2s test @ http://127.0.0.1:19001/bench/100
  1 threads and 64 connections
  Thread Stats   Avg      Stdev     Max   +/- Stdev
    Latency     2.83ms    4.71ms  66.91ms   88.58%
    Req/Sec    42.31k     8.99k   55.10k    70.00%
  Latency Distribution
     50%    1.00ms
     75%    2.87ms
     90%    8.62ms
     99%    0.02s
  84930 requests in 2.02s, 31.75MB read
`
	const failures = "  Socket errors: connect 1, read 2, write 3, timeout 4\n  Non-2xx or 3xx responses: 5\nRequests/sec:  42043.12\n"
	tests := []struct {
		name, out string
		want      row
	}{
		{"good", good, row{Client: "wrk", Requests: 84930, Seconds: 2.02}},
		{"failures", good + failures, row{Client: "wrk", Requests: 84940, Failed: 15, Seconds: 2.02}},
	}
	for _, test := range tests {
		if got, err := parseWrk(test.out); err != nil || got != test.want {
			t.Errorf("%s: %+v, %v, want %+v", test.name, got, err, test.want)
		}
	}
	if _, err := parseWrk("unable to connect"); err == nil {
		t.Error("output without a total was accepted")
	}
}

func TestH2loadOutput(t *testing.T) {
	const out = `Application protocol: h2
Main benchmark duration is over for thread #0. Stopping all clients.

finished in 504.50ms, 6728.00 req/s, 13.61MB/s
requests: 3364 total, 3428 started, 3364 done, 3360 succeeded, 4 failed, 0 errored, 0 timeout
status codes: 3360 2xx, 0 3xx, 0 4xx, 4 5xx
traffic: 6.87MB (7200480) total, 252.66KB (258720) headers (space savings 38.46%), 6.56MB (6881280) data
`
	if got, err := parseH2load(out, true); err != nil || got != (row{Client: "h2load", Requests: 3364, Failed: 4, Seconds: 0.5045, Bytes: 6881280}) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{"", strings.Replace(out, "h2", "http/1.1", 1)} {
		if _, err := parseH2load(bad, true); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestProcessStat(t *testing.T) {
	// The name of a process may contain spaces and parentheses.
	const line = "42 (a ) (b) S 7 42 42 0 -1 4194560 100 200 0 0 11 22 33 44 20 0 1 0 500 1000000 77 18446744073709551615 1 1"

	pid, got, err := parseStat(line)

	want := stat{parent: 7, ticks: 11 + 22 + 33 + 44, endedTicks: 33 + 44, pages: 77}
	if pid != 42 || got != want || err != nil {
		t.Errorf("process %d: %+v, %v, want 42: %+v", pid, got, err, want)
	}
	if _, _, err := parseStat("42 (cut) S 7"); err == nil {
		t.Error("a truncated line was accepted")
	}
}

func TestProcessTree(t *testing.T) {
	all := map[int]stat{1: {}, 10: {parent: 1}, 11: {parent: 10}, 12: {parent: 11}, 20: {parent: 1}}
	for pid, want := range map[int]bool{10: true, 11: true, 12: true, 20: false, 1: false} {
		if got := descends(all, pid, 10); got != want {
			t.Errorf("%d descends from 10: %v, want %v", pid, got, want)
		}
	}
}

func TestCPUList(t *testing.T) {
	got, err := parseCPUs("0-2,8")
	if want := []int{0, 1, 2, 8}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v, want %v", got, err, want)
	}
	for _, bad := range []string{"", "0-", "x"} {
		if got, err := parseCPUs(bad); err == nil {
			t.Errorf("%q was accepted as %v", bad, got)
		}
	}
}

func TestSpread(t *testing.T) {
	tests := []struct {
		figures []float64
		want    spread
	}{
		{[]float64{3}, spread{3, 3, 3}},
		{[]float64{3, 1}, spread{1, 2, 3}},
		{[]float64{9, 1, 2}, spread{1, 2, 9}},
	}
	for _, test := range tests {
		if got := spreadOf(test.figures); got != test.want {
			t.Errorf("%v: %v, want %v", test.figures, got, test.want)
		}
	}
}

func TestPageWithoutMarks(t *testing.T) {
	for _, page := range []string{"", markTables + "\n", markEnd + "\n"} {
		file := filepath.Join(t.TempDir(), "page.md")
		if err := os.WriteFile(file, []byte(page), 0o600); err != nil {
			t.Fatal(err)
		}
		if replacePart(file, markTables, "tables") == nil {
			t.Errorf("%q is accepted", page)
		}
	}
}

func TestThousands(t *testing.T) {
	for n, want := range map[int]string{0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567"} {
		if got := thousands(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

func TestBadOptions(t *testing.T) {
	for _, args := range [][]string{
		{"-sweeps", "0"},
		{"-duration", "0s"},
		{"-update", "-work", "^http1$"},
		{"surplus"},
		{"-smoke", "-update"},
		{"-peers", "nobody"},
		{"-work", "nothing"},
		{"-work", "("},
		{"-agent", "no/such/file"},
		{"-from", "no/such/file"},
	} {
		if err := bench(append(args, "-results", t.TempDir()), io.Discard, io.Discard); err == nil {
			t.Errorf("%q is taken", args)
		}
	}
}

// Each work has its own name in the raw results.
func TestWorkNames(t *testing.T) {
	seen := map[string]bool{}
	for _, w := range allWork {
		if seen[w.name] {
			t.Errorf("two measurements have the name %s", w.name)
		}
		seen[w.name] = true
	}
}

func TestH2loadLog(t *testing.T) {
	text := "1\t502\t9000\n"
	for i := range 200 {
		text += fmt.Sprintf("1\t200\t%d\n", 200-i)
	}
	got, err := parseH2loadLog(text)
	if err != nil || got.Requests != 201 || got.Failed != 1 || got.P99 != 199 {
		t.Errorf("got %+v, %v", got, err)
	}
}
