//go:build linux

package main

import (
	"errors"
	"fmt"

	"grapevine/internal/base/xslices"
)

// toleratedRatio allows a loss of 3 %, because less is not worth more complex code.
const toleratedRatio = 0.97

// losses returns an error that names each row whose whole confidence interval is below toleratedRatio, or that
// has too few figures to tell. If the instructions of a row were counted, they decide in place of its time. It also names
// each counted work that exceeds its budget.
func (r run) losses() (err error) {
	for _, w := range r.present(func(w work) bool { return w.kind == cpuCost }) {
		e := ratio(r.of(w, beforeName), r.of(w, oursName))
		if _, counted := r.Instructions[w.name]; !counted && (e.high < toleratedRatio || e.low == 0) {
			err = errors.Join(err, fmt.Errorf("%s: before ÷ Grapevine is %s", w.name, e))
		}
	}
	for name, counted := range xslices.ByKey(r.Instructions) {
		if counted < toleratedRatio {
			err = errors.Join(err, fmt.Errorf("%s: before ÷ Grapevine is %.3f in instructions", name, counted))
		}
	}
	for _, w := range countedWork {
		if added := r.Added[w.name]; added > w.budget {
			err = errors.Join(err, fmt.Errorf("%s adds %.1f %% to the instructions of a plain request, but may add %.0f %%", w.name, 100*added, 100*w.budget))
		}
	}
	return err
}

// needsRecount reports whether a row for files has lost time. These rows can differ by a tenth between two builds that run
// nearly the same instructions.
func (r run) needsRecount(w work) bool {
	e := ratio(r.of(w, beforeName), r.of(w, oursName))
	return w.file && e.low > 0 && e.high < toleratedRatio
}
