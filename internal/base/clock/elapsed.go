package clock

import "time"

var start = time.Now()

// Elapsed returns the time since the start of the process. It represents a point in time on the request path: it fits into an
// atomic integer, and reads only the monotonic clock, while time.Now reads two clocks.
func Elapsed() time.Duration { return time.Since(start) }
