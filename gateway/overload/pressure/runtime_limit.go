package pressure

import (
	"cmp"
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
)

// nominalLimit is global because the runtime's limit applies to the whole process.
var nominalLimit atomic.Int64

// NominalLimit returns the memory limit of the Go runtime in bytes, without any temporary reduction. Settings that are a share
// of that limit refer to this value.
func NominalLimit() int64 { return cmp.Or(nominalLimit.Load(), debug.SetMemoryLimit(-1)) }

// SetNominalLimit sets the result of NominalLimit, before the runtime's limit is reduced for a while. 0 undoes that.
func SetNominalLimit(bytes int64) { nominalLimit.Store(bytes) }

// LivePercent returns how much of NominalLimit was in use after the last garbage collection. Without that
// limit, it returns 0.
func LivePercent() int {
	limit := NominalLimit()
	if limit == math.MaxInt64 {
		return 0
	}
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return int(100 * (samples[0].Value.Uint64() + samples[1].Value.Uint64()) / uint64(max(limit, 1)))
}
