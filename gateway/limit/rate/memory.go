package rate

import (
	"sync/atomic"
	"time"

	"grapevine/gateway/overload/pressure"
)

// memory reports whether the process is short of memory. The zero value is ready for use.
type memory struct {
	checked atomic.Int64 // time of the last check, in Unix nanoseconds
	percent atomic.Int64 // used percentage of the memory limit at the last check
}

// checkEvery is the time between two checks. A check takes some microseconds.
const checkEvery = 100 * time.Millisecond

// exceeds reports whether the process uses more than a percentage of its memory limit.
func (m *memory) exceeds(percent int, now time.Time) bool {
	before := m.checked.Load()
	if now.UnixNano()-before >= int64(checkEvery) && m.checked.CompareAndSwap(before, now.UnixNano()) {
		m.percent.Store(int64(usedMemory()))
	}
	return m.percent.Load() > int64(percent)
}

// usedMemory leaves out garbage, because the runtime frees it before it exceeds its limit. Tests replace it.
var usedMemory = pressure.LivePercent
