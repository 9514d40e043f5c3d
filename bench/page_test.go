//go:build linux

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Only a whole run on an idle machine changes the page.
func TestUpdate(t *testing.T) {
	page, err := os.ReadFile("../docs/performance.md")
	readme, readmeErr := os.ReadFile("../README.md")
	if err := errors.Join(err, readmeErr); err != nil {
		t.Fatal(err)
	}
	whole := run{Model: "Test CPU", Peers: []peerFacts{{Name: oursName, Product: ourProduct, Version: "abc123"}}}
	for _, w := range allWork {
		whole.rows = append(whole.rows, series(w, oursName, 20)...)
	}
	for name, change := range map[string]func(*run){
		"whole":        func(*run) {},
		"smoke":        func(r *run) { r.Smoke = true },
		"busy":         func(r *run) { r.Others = 0.2 },
		"missing work": func(r *run) { r.rows = r.rows[6:] },
		"missing peer": func(r *run) { r.Peers = append(r.Peers, peerFacts{Name: "nginx", Skipped: "not installed"}) },
		"problem":      func(r *run) { r.rows = append(r.rows, row{Work: "http1", Peer: "nginx", Problem: "it ended"}) },
	} {
		dir, found := filepath.Join(t.TempDir(), "docs"), whole
		file, readmeCopy := filepath.Join(dir, "page.md"), filepath.Join(dir, "..", "README.md")
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, "images"), 0o700), os.WriteFile(file, page, 0o600), os.WriteFile(readmeCopy, readme, 0o600)); err != nil {
			t.Fatal(err)
		}
		change(&found)
		err := show(found, options{update: true, page: file}, io.Discard)
		got, _ := os.ReadFile(file)
		gotReadme, _ := os.ReadFile(readmeCopy)
		if strings.Contains(string(gotReadme), "Test CPU") != (name == "whole") {
			t.Errorf("%s: got the README %s", name, gotReadme)
		}
		_, chartErr := os.Stat(filepath.Join(dir, "images", "performance.svg"))
		if want := name == "whole"; strings.Contains(string(got), "Grapevine abc123") != want || (chartErr == nil) != want || (err == nil) != want {
			t.Errorf("%s: %v, chart: %v, want an update: %v", name, err, chartErr, want)
		}
	}
}

func TestCostOfSingleRequestsIsReported(t *testing.T) {
	w := allWork[slices.IndexFunc(allWork, func(w work) bool { return w.kind == latency })]
	found := run{
		Peers: []peerFacts{{Name: oursName, Product: ourProduct}, {Name: "nginx", Product: "nginx"}},
		rows:  slices.Concat(series(w, oursName, 20), series(w, "nginx", 15)),
	}
	if got := strings.Join(strings.Fields(found.tables()), " "); !strings.Contains(got, "2,000 evenly spaced requests a second, the better peer needs 0.75 [0.75–0.75] times") {
		t.Errorf("got %s", got)
	}
}

func TestWideIntervalsAreRepeatedAndMarked(t *testing.T) {
	w := allWork[0]
	peers := []peerFacts{{Name: oursName, Product: ourProduct}, {Name: "nginx", Product: "nginx"}, {Name: "caddy", Product: "Caddy"}}
	var all []*running
	for _, facts := range peers {
		all = append(all, &running{peer: peer{name: facts.Name, product: facts.Product}})
	}
	for slowest, repeated := range map[int64]int{105: 0, 115: 2} {
		p := &plan{run: run{Peers: peers, rows: slices.Concat(series(w, "nginx", 20), series(w, oursName, 20), series(w, "caddy", 90))}}
		p.run.rows[0].CPU = p.run.rows[0].CPU * time.Duration(slowest) / 100
		if got := len(p.undecided(all, w)); got != repeated {
			t.Errorf("with a slice of %d %%, %d peers are repeated, want %d", slowest, got, repeated)
		}
		if text := p.run.tables() + p.run.summary(); strings.Count(text, "undecided") != repeated {
			t.Errorf("with a slice of %d %%: got %s", slowest, text)
		}
	}
}

func TestCellsOfARowAreFromTheSameSweeps(t *testing.T) {
	w := allWork[0]
	found := run{rows: []row{
		{Work: w.name, Peer: "caddy", Sweep: 0, Requests: 1, CPU: 90 * time.Microsecond},
		{Work: w.name, Peer: oursName, Sweep: 0, Requests: 1, CPU: 20 * time.Microsecond},
		{Work: w.name, Peer: oursName, Sweep: 1, Requests: 1, CPU: 40 * time.Microsecond},
	}}
	if got := found.cell(w, column{peers: []peerFacts{{Name: oursName}}}); got != "20.0" {
		t.Errorf("got %s, want 20.0", got)
	}
}
