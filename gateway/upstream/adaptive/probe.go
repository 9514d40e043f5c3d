package adaptive

import "time"

// Under overload, the latency without load can only be seen by admitting less for a moment. Nodes that share a backend
// must do so together. So probes begin at multiples of their period on the wall clock, and periods are powers of two.

const (
	minProbe = 256 * time.Millisecond
	// probeEvery is the period of probes, in their lengths.
	probeEvery = 16
	// probeShare is the part of the limit that a probe admits, divided by the tolerance: half of the backend's capacity.
	probeShare      = 0.5
	minProbeSamples = 3
)

// probe is the next or current measurement of the baseline. The queue drains in its first half, and the second counts.
type probe struct {
	start   time.Time // zero if none is planned
	length  time.Duration
	kind    probeKind
	running bool
	// rejectedAt is the limiter's value from before the probe. A probe's rejections are no sign of overload.
	rejectedAt int64
}

// probeKind determines when a probe begins. Only a regular one raises the baseline, because the others may see the load of
// nodes that don't take part.
type probeKind int

const (
	regular  probeKind = iota
	first              // as soon as the queue is short, because the baseline may date from the overload
	repeated           // after a quarter of the period, because the last probe has found a much lower latency
)

// planProbe is called at the end of each window.
func (l *Limiter) planProbe(now time.Time) {
	p := &l.probe
	for p.length = minProbe; p.length < 4*l.window.span(); {
		p.length *= 2
	}
	period := probeEvery * p.length
	if p.kind == repeated {
		period /= 4
	}
	switch p.start = (time.Time{}); {
	case now.UnixNano()-l.rejectedAt.Load() > int64(p.length):
	case p.kind != first:
		p.start = now.Truncate(period).Add(period)
	case l.window.mean() < 2*l.target() || l.limit <= 2*float64(l.policy.Min):
		p.start = now.Round(0)
	}
}

// probing begins, continues or ends a probe, and reports whether the request belongs to one.
func (l *Limiter) probing(now time.Time, latency time.Duration) bool {
	p, w := &l.probe, &l.window
	if p.start.IsZero() || !p.running && now.Before(p.start) {
		return false
	}
	if !p.running {
		p.running, p.rejectedAt, l.window = true, l.rejectedAt.Load(), window{start: now}
		l.admits.Store(max(int64(l.policy.Min), int64(l.limit*probeShare/l.policy.Tolerance)))
	}
	elapsed := now.Sub(p.start)
	if elapsed >= p.length/2 && latency > 0 {
		w.add(latency.Seconds(), l.target())
	}
	if elapsed >= 0 && elapsed < p.length { // otherwise it is over, or the clock was set back
		return true
	}
	before := l.baseline
	switch {
	case w.n < minProbeSamples:
	case w.mean()+w.standardError() < l.baseline:
		l.baseline = max(w.mean()+w.standardError(), l.baseline/2)
	case p.kind == regular && w.mean()-w.standardError() > l.baseline+0.8*(l.target()-l.baseline): // less load hasn't helped
		l.baseline = w.mean()
	}
	l.judgedAt.Store(now.UnixNano())
	l.rejectedAt.Store(p.rejectedAt)
	l.probe, l.window = probe{}, window{start: now}
	if l.baseline < 0.8*before {
		l.probe.kind = repeated
	}
	l.admits.Store(int64(l.limit))
	return true
}
