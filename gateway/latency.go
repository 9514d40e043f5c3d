package gateway

import (
	"math"
	"time"
)

// Statistics have a finer histogram than the metrics. It has four buckets of equal width for each doubling, so the
// exponent and the first two bits of the fraction of a float are the index.
const (
	// LatencyBuckets is their number. The first is for up to 80 µs, and the last for more than 15 minutes.
	LatencyBuckets = 96

	shortestMicros = 64
	fractionShift  = 21
)

var firstLatencyIndex = int(math.Float32bits(shortestMicros) >> fractionShift)

func latencyBucket(d time.Duration) int {
	index := int(math.Float32bits(float32(max(0, d.Microseconds()))) >> fractionShift)
	return min(max(0, index-firstLatencyIndex), LatencyBuckets-1)
}

// LatencyOf returns the duration in the middle of an element of RequestCounts.ByLatency. It differs from all others in
// that element by at most 12 %.
func LatencyOf(bucket int) time.Duration {
	lower := float64(math.Float32frombits(uint32(firstLatencyIndex+bucket) << fractionShift))
	upper := float64(math.Float32frombits(uint32(firstLatencyIndex+bucket+1) << fractionShift))
	return time.Duration(math.Sqrt(lower*upper) * float64(time.Microsecond))
}
