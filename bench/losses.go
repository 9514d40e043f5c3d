//go:build linux

package main

import (
	"errors"
	"fmt"
)

// toleratedRatio allows a loss of 3 %, because less is not worth more complex code.
const toleratedRatio = 0.97

// losses returns an error that names each row whose whole confidence interval is below toleratedRatio, or that
// has too few figures to tell.
func (r run) losses() (err error) {
	for _, w := range r.present(func(w work) bool { return w.kind == cpuCost }) {
		if e := ratio(r.of(w, beforeName), r.of(w, oursName)); e.high < toleratedRatio || e.low == 0 {
			err = errors.Join(err, fmt.Errorf("%s: before ÷ Grapevine is %s", w.name, e))
		}
	}
	return err
}
