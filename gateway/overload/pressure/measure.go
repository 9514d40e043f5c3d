package pressure

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// fastestGrowth is about how many bytes of new memory a process can fill in a second.
	fastestGrowth = 1 << 30
	// These are the bounds of the pause between two measurements.
	minPause, maxPause = 5 * time.Millisecond, time.Second
	// forgetEvery is the interval at which consumers without requests are removed.
	forgetEvery = 10 * time.Second

	// collectFrom is the share of the limit from which the guard forces garbage collections, so that garbage causes no refusal.
	collectFrom = twoThirds
	// collectEach is the share of the limit that may be allocated between two forced collections.
	collectEach = 0.04
	// collectEvery is the longest pause between them. Requests that end leave garbage without allocating anything, so
	// collectEach alone would not free it.
	collectEvery = 2 * time.Second

	// maxUntouched limits how much allocated but never written memory counts as used, as a share of the limit. The kernel
	// provides a page only at its first use.
	maxUntouched = 0.07
)

// reading is the memory of the process, in bytes.
type reading struct {
	used     int64 // by the Go runtime, including garbage
	recent   int64 // the part of used that was allocated since the last collection
	stacks   int64 // a part of used
	idle     int64 // free, but not returned to the system yet
	resident int64 // see residentMemory
	kernel   int64 // the kernel's objects for sockets, without their buffers
}

// residentMemory returns the bytes that the process has in memory, without mapped files. It returns 0 on other systems than Linux.
func residentMemory() int64 {
	var size, resident, shared int64
	pages, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(pages), &size, &resident, &shared); err != nil {
		return 0
	}
	return (resident - shared) * int64(os.Getpagesize())
}

// newMeter returns a function that measures the process. That takes some microseconds, and is not safe for concurrent use.
func newMeter() func() reading {
	const (
		total = iota
		released
		free
		objects
		live
		stacks
	)
	samples := []metrics.Sample{
		total:    {Name: "/memory/classes/total:bytes"},
		released: {Name: "/memory/classes/heap/released:bytes"},
		free:     {Name: "/memory/classes/heap/free:bytes"},
		objects:  {Name: "/memory/classes/heap/objects:bytes"},
		live:     {Name: "/gc/heap/live:bytes"},
		stacks:   {Name: "/memory/classes/heap/stacks:bytes"},
	}
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	descriptors := descriptorCount{dir: "/proc/self/fd"}
	return func() reading {
		metrics.Read(samples)
		return reading{
			used:     value(total) - value(released) - value(free),
			recent:   value(objects) - value(live),
			stacks:   value(stacks),
			idle:     value(free),
			resident: residentMemory(),
			kernel:   socketBytes * descriptors.read(),
		}
	}
}

// Run measures the memory until ctx is done. It logs when pressure begins and ends.
func (g *Guard) Run(ctx context.Context, logger *slog.Logger) {
	g.run(ctx, logger, newMeter(), debug.FreeOSMemory)
}

func (g *Guard) run(ctx context.Context, logger *slog.Logger, measure func() reading, collect func()) {
	// Collections run in their own goroutine, because the measurements must go on meanwhile.
	collections := make(chan struct{})
	var collector sync.WaitGroup
	defer collector.Wait()
	collector.Go(func() {
		for sleep.On(ctx, collections) {
			began := time.Now()
			collect()
			// Pause for as long as the collection took, to leave CPU time for requests. The pause is capped, because under heavy
			// load a collection mostly waits for the scheduler, and garbage would stay in memory long after the load.
			sleep.For(ctx, min(time.Since(began), collectEvery))
		}
	})

	var collectedAt, forgotAt time.Time
	var noHugePages sync.Once
	wasShort := false
	for ctx.Err() == nil {
		if isShort := g.Level() >= Short; isShort != wasShort {
			g.logChange(logger, isShort)
			wasShort = isShort
		}
		if time.Since(forgotAt) >= forgetEvery {
			g.forgetIdle()
			forgotAt = time.Now()
		}
		if !g.On() {
			g.judge(usage{}) // the last result must not apply when the guard is turned on again
			sleep.For(ctx, maxPause)
			continue
		}
		r := measure()
		r.used = g.apply(r)
		if g.isTight() {
			noHugePages.Do(disableHugePages)
		}
		if g.needsCollection(r, time.Since(collectedAt)) {
			select {
			case collections <- struct{}{}:
				collectedAt = time.Now()
			default: // the collector is busy or pauses
			}
		}
		sleep.For(ctx, g.pause(r.used))
	}
}

func (g *Guard) logChange(logger *slog.Logger, isShort bool) {
	if isShort {
		logger.Warn("memory is short: the clusters that hold the most lose compression and mirrors", "limit", g.Limit())
	} else {
		logger.Info("memory is no longer short")
	}
}

// apply updates the level and the allowed growth from a reading. It returns the bytes that count as used.
func (g *Guard) apply(r reading) int64 {
	sockets := g.sockets()
	kernel := r.kernel + sockets
	allocated := r.used + kernel
	u := usage{filled: allocated, used: allocated, allocated: allocated, sockets: sockets}
	if r.resident > 0 { // only Linux reports it
		u.filled = r.resident + kernel
		// Leave room for a collection, which may copy each stack to one of half the size before it frees any.
		u.used = min(allocated+r.stacks/2, u.filled+g.share(maxUntouched))
		// Resident memory can exceed what the runtime knows of, because the kernel refills returned pages to form huge pages.
		u.used = max(u.used, u.filled-r.idle)
	}
	// Until the next measurement, the process may grow up to the level Exhausted, or by a quarter of the free memory.
	growth := max(g.share(thresholds[Exhausted].used)-u.used, g.free(u.used)/4)
	g.allowance.maxResident.Store(cmp.Or(r.resident, u.used) + growth)
	g.judge(u)
	return u.used
}

func (g *Guard) needsCollection(r reading, sinceLast time.Duration) bool {
	if g.Level() == Normal || r.used+r.idle < g.share(collectFrom) {
		return false
	}
	return r.recent+r.idle >= g.share(collectEach) || sinceLast >= collectEvery
}

// pause returns the time until the next measurement. In that time, requests can fill at most a quarter of the free memory,
// or a sixteenth under pressure.
func (g *Guard) pause(used int64) time.Duration {
	bytes := (g.Limit() - used) / 4
	if g.Level() >= Short {
		bytes /= 4
	}
	pause := time.Duration(float64(bytes) / fastestGrowth * float64(time.Second))
	return min(max(pause, minPause), maxPause)
}
