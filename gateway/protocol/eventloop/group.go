package eventloop

import (
	"cmp"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	defaultCheckEvery = 10 * time.Millisecond
	// pauseFor is how long a group detaches all tasks after one has blocked its loop. Other tasks may have the same
	// reason to block, such as a slow disk.
	pauseFor = time.Second
)

// Group is a set of loops, which it starts when they are needed. The zero value is ready for use. It is safe for
// concurrent use. Its fields must not be changed after the first Serve.
type Group struct {
	// CheckEvery is the interval at which the group looks for a task that blocks its loop. Zero means 10 ms.
	CheckEvery time.Duration
	// OnPause, if not nil, is called when the group finds such a task.
	OnPause func()

	checking atomic.Bool // timer is running
	paused   atomic.Bool
	waiters  atomic.Int32 // loops that wait for an event

	// mu guards the fields below.
	mu       sync.Mutex
	loops    []*loop
	turn     int         // index of the loop that got the last socket
	timer    *time.Timer // calls check
	pauseEnd time.Time
}

// Stop ends the group's goroutines, but doesn't wait for them. Call it only after all sockets that were passed to
// Serve have left their loops. The group can be used again.
func (g *Group) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.loops {
		l.poller.close()
	}
	g.loops = nil
}

// Serve adds a socket to one of the loops. Each time that data has been received, the loop calls serve in a task.
// serve returns true to wait for more data. Otherwise, it must call s.Leave. If the loop can't wait any longer, because
// the socket was interrupted or the task was detached, serve is called with a nil task, and must return false.
//
// Serve returns false if the socket was not added: the group pauses, the socket was interrupted, or the kernel has no
// resources left. Otherwise, the caller must no longer use the socket.
func (g *Group) Serve(s *Socket, serve func(*Task) (again bool)) bool {
	l := g.nextLoop()
	if l == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serve = serve
	s.waiting = !s.interrupted && s.join(l)
	s.interrupted = false
	return s.waiting
}

func (g *Group) nextLoop() *loop {
	if g.paused.Load() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.turn = min((g.turn+1)%runtime.GOMAXPROCS(0), len(g.loops)); g.turn == len(g.loops) {
		l := &loop{group: g, number: len(g.loops), poller: poller{waiters: &g.waiters}}
		if l.poller.open() != nil {
			return nil
		}
		g.loops = append(g.loops, l)
		go l.run()
	}
	return g.loops[g.turn]
}

// startChecks makes sure that check will be called.
func (g *Group) startChecks() {
	if g.checking.Load() || g.checking.Swap(true) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	interval := cmp.Or(g.CheckEvery, defaultCheckEvery)
	if g.timer == nil {
		g.timer = time.AfterFunc(interval, g.check)
		return
	}
	g.timer.Reset(interval)
}

// check repeats itself until all loops are idle.
func (g *Group) check() {
	g.checking.Store(false) // first, so that a loop that starts a round now is either seen or starts the timer
	active, blocked := g.detachBlocked()
	if active {
		g.startChecks()
	}
	if blocked && g.OnPause != nil {
		g.OnPause()
	}
}

// detachBlocked detaches the current task of each loop that has been running tasks since the previous call.
func (g *Group) detachBlocked() (active, blocked bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for _, l := range g.loops {
		phase := l.phase.Load()
		moved, resuming := phase != l.checkedPhase, phase%2 == 1
		if t := l.current.Load(); resuming && !moved && t != nil {
			g.pauseEnd, blocked = now.Add(pauseFor), true
			g.paused.Store(true)
			t.Detach()
		}
		l.checkedPhase = phase
		active = active || moved || resuming
	}
	g.paused.Store(now.Before(g.pauseEnd))
	return active || g.paused.Load(), blocked
}
