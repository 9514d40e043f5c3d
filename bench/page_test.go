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
)

// Only a whole run on an idle machine changes the page.
func TestUpdate(t *testing.T) {
	page, err := os.ReadFile("../docs/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	whole := run{Peers: []peerFacts{{Name: oursName, Product: ourProduct, Version: "abc123"}}}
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
		dir, found := t.TempDir(), whole
		file := filepath.Join(dir, "page.md")
		if err := errors.Join(os.Mkdir(filepath.Join(dir, "images"), 0o700), os.WriteFile(file, page, 0o600)); err != nil {
			t.Fatal(err)
		}
		change(&found)
		err := show(found, options{update: true, page: file}, io.Discard)
		got, _ := os.ReadFile(file)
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
