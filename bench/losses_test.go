//go:build linux

package main

import (
	"slices"
	"testing"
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
