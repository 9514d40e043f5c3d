//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestAllColumnsGetTheSameArrivals(t *testing.T) {
	o := options{seed: 1}
	first := usualService.arrivals(o)
	if !slices.Equal(first, usualService.arrivals(o)) {
		t.Error("two sites get different requests")
	}
	if n := len(singleWorkers.arrivals(o)); n != len(first) {
		t.Errorf("%d requests for single workers, want %d", n, len(first))
	}
}

func TestUpdateReplacesOnlyItsPart(t *testing.T) {
	read := func(path ...string) []byte {
		data, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	docs := t.TempDir()
	if err := os.CopyFS(docs, fstest.MapFS{"performance.md": {Data: read("../../docs/performance.md")}, "images/faults.svg": {}}); err != nil {
		t.Fatal(err)
	}
	var report faultReport
	for _, s := range situations {
		took := figures{time.Second}
		results := slices.Repeat([]faultResult{{took: took}}, len(faultProxies))
		results[0].lostGets, results[0].lostPosts, results[2].lostPosts, results[3].lostGets = 1000, 2, 30, 400
		report.rows = append(report.rows, faultRow{s, results})
	}
	for range 2 {
		if err := report.update(docs); err != nil {
			t.Fatal(err)
		}
	}
	page := string(read(docs, "performance.md"))
	for _, want := range []string{"# Performance", "500 at once | 1,000 + 2 | 0 + 0 | 0 + 30 | 400 + 0 |", "healthy | 1,000 (1,002 lost) | 1,000 |", "## Run it"} {
		if n := strings.Count(page, want); n != 1 {
			t.Errorf("the page has %q %d times, want once", want, n)
		}
	}
	if err := xml.Unmarshal(read(docs, "images/faults.svg"), new(struct{})); err != nil {
		t.Errorf("the chart: %v", err)
	}
}
