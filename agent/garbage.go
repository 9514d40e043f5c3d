package agent

import (
	"cmp"
	"context"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

// This file tunes Go's garbage collector. Its default lets the heap grow to twice the live data. That wastes memory on a node
// with a large route table, and collects too often on a node with a small one. So GOGC is adapted after each collection.

const (
	// defaultGarbage is the default of GOGC: garbage may take as much memory as the data that is in use.
	defaultGarbage = 100
	// leastGarbage is the lowest percentage that is set. With less, the collector would need too much CPU time.
	leastGarbage = 33
	// freeGarbage is how many bytes of garbage are allowed however little data is in use.
	freeGarbage = 64 << 20
	// controllerGarbage replaces freeGarbage in a node with the Kubernetes controller. It has each route three times: as a
	// resource, as its translation and in the table. Its heap would double even with a few thousand routes.
	controllerGarbage = 24 << 20
	// smallHeap is the minimum size of the heap at which garbage is collected. With the runtime's own minimum, a
	// process with little data would collect garbage after every fifty new TLS connections.
	smallHeap = 16 << 20
	// runtimeHeap is the runtime's own minimum when GOGC is 100. It is proportional to GOGC.
	runtimeHeap = 4 << 20
)

// garbagePercent returns the value of GOGC for a process that has live bytes in use, and may have free bytes of garbage.
func garbagePercent(live, free uint64) int {
	if live <= free {
		times := smallHeap / max(live, runtimeHeap) // whole numbers, because each change of GOGC stops all goroutines
		return defaultGarbage * max(1, int(times))
	}
	return max(leastGarbage, int(defaultGarbage*free/live))
}

// limitGarbage adapts GOGC to the amount of data in use, after each garbage collection. With the default of GOGC, a process
// takes twice the memory of its data.
func limitGarbage() {
	garbage.mu.Lock()
	defer garbage.mu.Unlock()
	garbage.percent = defaultGarbage
	runtime.SetFinalizer(&collection{&garbage}, (*collection).ended)
}

// garbage is global because GOGC applies to the whole process.
var garbage garbageLimit

// garbageLimit holds the state for adapting GOGC.
type garbageLimit struct {
	mu      sync.Mutex // guards the fields below
	percent int        // the current GOGC; 0 without limitGarbage
	least   int        // lower limit of percent
	free    uint64     // 0: freeGarbage
}

// setLeast keeps GOGC at or above percent. It has no effect without limitGarbage.
func (g *garbageLimit) setLeast(percent int) {
	g.mu.Lock()
	g.least = percent
	g.mu.Unlock()
	g.adapt()
}

// setFree replaces freeGarbage from the next collection on.
func (g *garbageLimit) setFree(bytes uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.free = bytes
}

// adapt sets GOGC for the amount of data that is now in use.
func (g *garbageLimit) adapt() {
	g.mu.Lock()
	defer g.mu.Unlock()
	live := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
	runtimemetrics.Read(live)
	if percent := max(g.least, garbagePercent(live[0].Value.Uint64(), cmp.Or(g.free, freeGarbage))); g.percent != 0 && percent != g.percent {
		debug.SetGCPercent(percent)
		g.percent = percent
	}
}

// giveBack returns unused memory to the system, at once and after each value from reloaded, until ctx is done. Reading a
// large file takes several times the memory that stays in use, and an idle process would keep it for minutes. It has no
// effect without limitGarbage.
func (g *garbageLimit) giveBack(ctx context.Context, reloaded <-chan struct{}) error {
	for {
		heap := []runtimemetrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"}}
		runtimemetrics.Read(heap)
		g.mu.Lock()
		limited := g.percent != 0
		g.mu.Unlock()
		if limited && heap[0].Value.Uint64()+heap[1].Value.Uint64() > freeGarbage {
			debug.FreeOSMemory()
			if sleep.For(ctx, time.Second) { // the services have then processed the new file too
				debug.FreeOSMemory()
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-reloaded:
		}
	}
}

// collection is an object that nothing refers to, so the runtime finalizes it after each garbage collection.
type collection struct{ limit *garbageLimit }

func (c *collection) ended() {
	c.limit.adapt()
	runtime.SetFinalizer(c, (*collection).ended)
}
