//go:build linux

package main

import (
	"errors"
	"fmt"
)

// losses returns an error that names each row in which the earlier build is better beyond the confidence interval, or that
// has too few figures to tell.
func (r run) losses() (err error) {
	for _, w := range r.present(func(w work) bool { return w.kind == cpuCost }) {
		if e := ratio(r.of(w, beforeName), r.of(w, oursName)); e.high < 1 || e.low == 0 {
			err = errors.Join(err, fmt.Errorf("%s: before ÷ Grapevine is %s", w.name, e))
		}
	}
	return err
}
