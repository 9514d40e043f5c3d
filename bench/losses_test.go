//go:build linux

package main

import (
	"slices"
	"testing"
	"time"
)

func TestLosses(t *testing.T) {
	w := allWork[0]
	for name, c := range map[string]struct {
		before []row
		lost   bool
	}{
		"faster before":     {series(w, beforeName, 90), true},
		"2 % faster before": {series(w, beforeName, 98), false},
		"4 % faster before": {series(w, beforeName, 96), true},
		"the same":          {series(w, beforeName, 100), false},
		"slower before":     {series(w, beforeName, 110), false},
		"too few sweeps":    {series(w, beforeName, 110)[:3], true},
		"not measured":      {nil, true},
	} {
		found := run{rows: slices.Concat(series(w, oursName, 100), c.before)}
		if err := found.losses(); (err != nil) != c.lost {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestInstructionsDecideARowForFiles(t *testing.T) {
	files := allWork[slices.IndexFunc(allWork, func(w work) bool { return w.file })]
	timed := func(w work, before time.Duration) run {
		return run{rows: slices.Concat(series(w, oursName, 100), series(w, beforeName, before))}
	}
	if timed(files, 98).needsRecount(files) || timed(allWork[0], 90).needsRecount(allWork[0]) {
		t.Error("a row is recounted that has not lost time, or is not for files")
	}
	found := timed(files, 90)
	if !found.needsRecount(files) {
		t.Error("a slower row for files is not recounted")
	}
	for instructions, lost := range map[float64]bool{0.98: false, 0.96: true} {
		found.Instructions = map[string]float64{files.name: instructions}
		if err := found.losses(); (err != nil) != lost {
			t.Errorf("with %v in instructions: got %v", instructions, err)
		}
	}
}

func TestCountedWorksHaveABudget(t *testing.T) {
	for _, w := range countedWork {
		for added, lost := range map[float64]bool{w.budget: false, w.budget + 0.001: true} {
			if err := (run{Added: map[string]float64{w.name: added}}).losses(); (err != nil) != lost {
				t.Errorf("%s adds %v: got %v", w.name, added, err)
			}
		}
	}
}
