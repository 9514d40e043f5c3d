package http2

import (
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/internal/base/percpu"
)

// job is a task for a worker.
type job interface{ run() }

// workers is a pool of goroutines. They are reused because a new goroutine would first have to grow its stack.
type workers struct {
	idle percpu.Shards[idleWorkers]
	// closed means that workers end after their job. It is set before the idle ones are ended, and read with the lock
	// of their list.
	closed atomic.Bool
	// lowMemory also ends workers after their job. See docs/design/http.md#memory-pressure.
	lowMemory atomic.Bool
}

// idleWorkers is the idle workers of one processor, or of all.
type idleWorkers struct {
	// mu guards the fields below.
	mu   sync.Mutex
	list []*worker // the most recently used worker is last
	// unused is the minimum number of idle workers since the last trim.
	unused int
}

type worker struct{ next chan job } // nil ends the worker

// run executes j in another goroutine.
func (w *workers) run(j job) {
	local := w.idle.Local()
	if local.pass(j) {
		return
	}
	for other := range w.idle.All {
		if other != local && other.pass(j) {
			return
		}
	}
	go w.serve(&worker{make(chan job, 1)}, j)
}

// pass returns false if there is no worker for j.
func (s *idleWorkers) pass(j job) bool {
	s.mu.Lock()
	last := len(s.list) - 1
	if last < 0 {
		s.mu.Unlock()
		return false
	}
	one := s.list[last]
	s.list[last] = nil
	s.list, s.unused = s.list[:last], min(s.unused, last)
	s.mu.Unlock()
	one.next <- j
	return true
}

func (w *workers) serve(one *worker, j job) {
	for ; j != nil; j = <-one.next {
		j.run()
		if w.lowMemory.Load() || !w.park(one) {
			return
		}
	}
}

func (w *workers) park(one *worker) bool {
	s := w.idle.Local()
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.closed.Load() {
		return false
	}
	s.list = append(s.list, one)
	return true
}

// trim ends the workers that have not been needed since the last call. After close, it ends all idle ones.
func (w *workers) trim() {
	for s := range w.idle.All {
		s.mu.Lock()
		if w.closed.Load() {
			s.unused = len(s.list)
		}
		for _, one := range s.list[:s.unused] {
			one.next <- nil
		}
		s.list = slices.Delete(s.list, 0, s.unused)
		s.unused = len(s.list)
		s.mu.Unlock()
	}
}

// open allows workers to become idle. close ends all idle workers at once, and the busy ones after their job.
func (w *workers) open() { w.closed.Store(false) }

func (w *workers) close() {
	w.closed.Store(true)
	w.trim()
}
