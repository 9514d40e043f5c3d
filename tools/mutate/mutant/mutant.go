// Package mutant has the switches that mutate compiles into a program. The variable MUTANT has the number of the change that
// is on. If MUTANT_TRACE names a file, the numbers of the changes that would have made a difference are appended to it.
package mutant

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
)

// Limit is above the number of each change.
const Limit = 1 << 18

var (
	active, _ = strconv.Atoi(os.Getenv("MUTANT")) // changes are numbered from 1
	trace     = os.Getenv("MUTANT_TRACE")
	traced    [Limit]atomic.Bool
)

// On reports whether the change is on. It is called only where that makes a difference.
func On(change int) bool {
	if trace != "" && !traced[change].Load() {
		record(change)
	}
	return change == active
}

func record(change int) {
	traced[change].Store(true)
	file, err := os.OpenFile(trace, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	fmt.Fprintln(file, change)
}

// Not negates b.
func Not[B ~bool](change int, b B) B { return B(bool(b) != On(change)) }

// True makes && ignore its operand b.
func True[B ~bool](change int, b B) B { return b || B(On(change)) }

// False makes || ignore its operand b.
func False[B ~bool](change int, b B) B { return b && B(!On(change)) }

// Less is < and becomes <=.
func Less[T cmp.Ordered](change int, a, b T) bool { return a < b || (a == b && On(change)) }

// Greater is > and becomes >=.
func Greater[T cmp.Ordered](change int, a, b T) bool { return Less(change, b, a) }

// AtMost is <= and becomes <.
func AtMost[T cmp.Ordered](change int, a, b T) bool { return a < b || (a == b && !On(change)) }

// AtLeast is >= and becomes >.
func AtLeast[T cmp.Ordered](change int, a, b T) bool { return AtMost(change, b, a) }
