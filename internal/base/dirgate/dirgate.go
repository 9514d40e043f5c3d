// Package dirgate bounds the file operations in progress for each directory. A system call on a file system that hangs
// keeps its thread, and Go ends a process at 10,000 threads. See docs/design/http.md#directories-that-hang.
package dirgate

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/notify"
)

const (
	// Limit is the number of operations that may be in progress for a directory.
	Limit = 64
	// totalLimit is the number of operations of the process from which each directory gets only one.
	totalLimit = 2048
	// refuseAfter is the time without progress after which waiting operations fail. File servers often recover from shorter stalls.
	refuseAfter = 30 * time.Second
	pollEvery   = 100 * time.Millisecond
)

// ErrHangs means that the operations in progress are stuck.
var ErrHangs = errors.New("the file system does not respond")

var (
	gates sync.Map     // weak.Pointer[Gate] by path
	total atomic.Int32 // the sum of Gate.running
	epoch = time.Now()
)

// Gate admits the operations on one directory, or on a single file. Operations must not be nested.
type Gate struct {
	path             string
	running, waiting atomic.Int32
	progress         atomic.Int64  // when an operation last ended, or began as the only one; since epoch
	stuckAt          atomic.Int64  // the value of progress for which a waiter has confirmed a hang
	turn             chan struct{} // held by the first waiter
	freed            chan struct{} // wakes the first waiter
}

// For returns the Gate of a path. All routes and tables share it, so that a change of the configuration admits no further
// operations.
func For(path string) *Gate {
	for {
		if known, ok := gates.Load(path); ok {
			if g := known.(weak.Pointer[Gate]).Value(); g != nil {
				return g
			}
			gates.CompareAndDelete(path, known)
		}
		g := &Gate{path: path, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
		entry := weak.Make(g)
		if _, taken := gates.LoadOrStore(path, entry); !taken {
			runtime.AddCleanup(g, func(path string) { gates.CompareAndDelete(path, entry) }, path)
			return g
		}
	}
}

func now() int64 { return int64(time.Since(epoch)) }

func (g *Gate) hangs() bool { return g.stalledFor(diskwatch.HangAfter) }

// stalledFor reports whether operations are in progress, and none has ended for longer than d.
func (g *Gate) stalledFor(d time.Duration) bool {
	return g.running.Load() > 0 && now()-g.progress.Load() > int64(d)
}

func (g *Gate) tryEnter() bool {
	for {
		n := g.running.Load()
		switch {
		case n == 0:
			g.progress.Store(now())
		case n >= Limit || total.Load() >= totalLimit:
			return false
		}
		if g.running.CompareAndSwap(n, n+1) {
			total.Add(1)
			return true
		}
	}
}

// Enter begins an operation, which Leave ends. It waits while the directory is busy, and only then calls ctx.Done. The error
// comes from ctx, or is ErrHangs after 30 seconds without progress.
func (g *Gate) Enter(ctx context.Context) error {
	if g.tryEnter() {
		return nil
	}
	g.waiting.Add(1)
	defer g.waiting.Add(-1)
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !g.tryEnter() {
		progress := g.progress.Load()
		stuck := g.stalledFor(refuseAfter)
		if stuck && g.stuckAt.Load() == progress {
			return ErrHangs
		}
		select {
		case <-g.freed:
		case <-time.After(pollEvery):
			if stuck { // looking twice tells a hang from a pause of the whole process
				g.stuckAt.Store(progress)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Await is like Enter, but waits until a hang is over. It is for responses that have begun.
func (g *Gate) Await() {
	for g.Enter(context.Background()) != nil {
		time.Sleep(time.Second)
	}
}

// Leave ends an operation.
func (g *Gate) Leave() {
	if g.running.Add(-1) > 0 { // otherwise the next operation reads the clock
		g.progress.Store(now())
	}
	total.Add(-1)
	if g.waiting.Load() > 0 {
		notify.Wake(g.freed)
	}
}
