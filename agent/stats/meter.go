package stats

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/gateway"
	"grapevine/internal/base/sleep"
)

const (
	// minWindow and maxWindow limit the period that rates are averaged over. Without Collector.Run, the first query
	// waits for minWindow, and the period then grows while queries keep coming.
	minWindow = 500 * time.Millisecond
	maxWindow = 10 * time.Second
	// maxAge is how long a result is reused, so that more viewers don't cause more work.
	maxAge = time.Second
)

// meter converts the counters of one node to rates.
type meter struct {
	read         iter.Seq2[string, gateway.RequestCounts]
	readClusters iter.Seq2[gateway.ClusterUse, gateway.RequestCounts]

	mu         sync.Mutex // guards the fields below
	samples    []sample   // oldest first
	latest     measurement
	measuredAt time.Time
	stalls     stalls
}

// measurement has the rates of the routes with recent requests. Its maps must not be changed.
type measurement struct {
	routes   map[string]Rates
	cache    map[string]CacheTraffic
	outcomes map[string]Outcomes
	clusters period
}

type sample struct {
	at       time.Time
	counts   map[string]*reading // samples share the readings of idle routes
	clusters map[gateway.ClusterUse]*reading
	stalls   stalls
}

func (m *meter) rates(ctx context.Context) (measurement, error) {
	for {
		rates, wait := m.measure()
		if wait == 0 {
			return rates, nil
		}
		if !sleep.For(ctx, wait) {
			return rates, ctx.Err()
		}
	}
}

// measure returns the rates, or how long the caller must wait for them.
func (m *meter) measure() (rates measurement, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.samples) == 0 {
		m.addSample()
	}
	first := m.samples[0]
	if time.Since(m.measuredAt) < maxAge {
		return m.latest, 0
	}
	if wait := minWindow - time.Since(first.at); wait > 0 {
		return rates, wait
	}
	m.latest, m.measuredAt = measureBetween(first, m.addSample()), time.Now()
	return m.latest, 0
}

func measureBetween(first, last sample) measurement {
	seconds := last.at.Sub(first.at).Seconds()
	m := measurement{map[string]Rates{}, map[string]CacheTraffic{}, map[string]Outcomes{}, period{first.clusters, last.clusters, seconds}}
	for id, latest := range last.counts {
		if latest == first.counts[id] && !latest.waiting {
			continue
		}
		before, counts := first.counts[id].counts(), latest.counts()
		r, stalled := ratesBetween(before, counts, seconds), last.stalled(id)
		if r != nil || stalled > 0 {
			o := outcomesBetween(before, counts, seconds)
			o.Stalled = stalled
			m.routes[id] = r
			m.outcomes[id] = o
		}
		if c := cacheBetween(before, counts, seconds); c != (CacheTraffic{}) {
			m.cache[id] = c
		}
	}
	return m
}

func (m *meter) takeSample() sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.addSample()
}

// addSample reads the counters, and keeps them for maxWindow. The caller holds m.mu.
func (m *meter) addSample() sample {
	var previous sample
	if n := len(m.samples); n > 0 {
		previous = m.samples[n-1]
	}
	s := sample{at: time.Now(), counts: readAll(m.read, previous.counts), clusters: readAll(m.readClusters, previous.clusters)}
	m.stalls = m.stalls.next(s)
	s.stalls = m.stalls
	m.samples = append(m.samples, s)
	time.AfterFunc(maxWindow, m.dropOldest)
	return s
}

// readAll shares the readings that have not changed with previous, or the whole map if none has.
func readAll[K comparable](read iter.Seq2[K, gateway.RequestCounts], previous map[K]*reading) map[K]*reading {
	all := make(map[K]*reading, len(previous))
	for key, counts := range read {
		kept := previous[key]
		if kept == nil || kept.counts() != counts {
			kept = newReading(counts)
		}
		all[key] = kept
	}
	if maps.Equal(all, previous) {
		return previous
	}
	return all
}

func (m *meter) dropOldest() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples = slices.Delete(m.samples, 0, 1)
	if time.Since(m.measuredAt) >= maxAge {
		m.latest = measurement{}
	}
}
