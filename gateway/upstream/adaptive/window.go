package adaptive

import (
	"math"
	"time"
)

// window summarizes the latencies of the requests that have succeeded in a period. Latencies are in seconds.
type window struct {
	start           time.Time
	n, sum, squares float64
	fast            float64 // requests within the accepted latency
}

func (w *window) add(latency, accepted float64) {
	if latency <= accepted {
		w.fast++
	}
	w.n, w.sum, w.squares = w.n+1, w.sum+latency, w.squares+latency*latency
}

// mean is used instead of a percentile, because it alone relates throughput to concurrency (Little's law). A percentile
// also jumps between a fast and a slow path.
func (w *window) mean() float64 { return w.sum / w.n }

// standardError returns the standard error of the mean. It is large if fast and slow paths are mixed.
func (w *window) standardError() float64 {
	return math.Sqrt(max(w.squares/w.n-w.mean()*w.mean(), 0) / w.n)
}

// span is the mean latency of the requests in flight at some moment, among which slow ones prevail. A change of the
// limit takes about this long to have an effect.
func (w *window) span() time.Duration { return time.Duration(w.squares / w.sum * float64(time.Second)) }
