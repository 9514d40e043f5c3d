package spec

import (
	"fmt"

	"grapevine/gateway/internal/syntax"
)

// Limits of the work for an input. docs/concepts/configuration.md lists them.
const (
	// maxFaults is the number of faults after which a value is not checked any further, and maxFileFaults that for files.
	// A fault takes a hundred times as much memory as its cause.
	maxFaults     = syntax.MaxErrors
	maxFileFaults = 200_000
	// maxFilled is the number of bytes that the variables in all files can insert.
	maxFilled = 64 << 20
)

// usage is what the values that are read together have used of their common limits.
type usage struct {
	filled   int // bytes that variables have inserted
	patterns patternBudget
	exceeded bool // a fault says so
}

// stops reports whether a limit ends the decoding of the value. The faults then contain the reason.
func (d *decoder) stops(at syntax.Place) bool {
	if len(d.faults) >= maxFaults && !d.stopped {
		d.stop(at, "", syntax.TooManyFaults, maxFaults)
	}
	return d.stopped
}

// stop reports a fault after which the rest of the value is skipped.
func (d *decoder) stop(at syntax.Place, path, problem string, args ...any) {
	d.faults, d.stopped = append(d.faults, d.note(at, path, "", fmt.Sprintf(problem, args...))), true
}
