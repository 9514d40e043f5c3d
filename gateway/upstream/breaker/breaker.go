package breaker

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"
)

// State is the state of a Breaker.
type State int

// States of a Breaker, in the order of the metric's values.
const (
	Closed State = iota
	HalfOpen
	Open
)

var stateNames = [...]string{"closed", "half-open", "open"}

// String returns the state's name in lists, logs and metrics.
func (s State) String() string { return stateNames[s] }

// Outcome is the result of a call.
type Outcome int

// Outcomes of a call.
const (
	// Success means that the called service works.
	Success Outcome = iota
	// Failure means that it does not.
	Failure
	// Void means that nothing is known about the service: the caller gave up, or the service was not reached. A
	// probe with this outcome is replaced by another one.
	Void
)

var (
	errFailure = errors.New("failure")
	errVoid    = errors.New("void")
)

func (o Outcome) err() error {
	switch o {
	case Failure:
		return errFailure
	case Void:
		return errVoid
	}
	return nil
}

// Change is a change of state.
type Change struct {
	From, To State
	At       time.Time
	// Reset means that a user made the change.
	Reset bool
}

// machine is the library's breaker. Its one-step form needs no allocation if the function value is reused; its
// two-step form always allocates.
type machine = gobreaker.CircuitBreaker[struct{}]

// Breaker counts the outcomes of calls, and allows or rejects further calls. Create it with New.
type Breaker struct {
	policy    Policy
	tell      func(Change)
	review    Review // may be nil
	createdAt time.Time
	machine   atomic.Pointer[machine]
	// until is when an open breaker becomes half-open, as Unix time in nanoseconds.
	until atomic.Int64
	// phase gets a new value at each state change: an even number if the breaker is now
	// closed, an odd one otherwise.
	phase atomic.Uint64
	// probes counts the probes in progress. It is replaced when their outcomes no longer count.
	probes atomic.Pointer[atomic.Int64]
	// hints is the number of other nodes whose breakers are open. early is set if the breaker has opened only because of
	// them. openedAfter is when it last opened, relative to createdAt.
	hints       atomic.Int64
	early       atomic.Bool
	openedAfter atomic.Int64
	// opening is nil until the breaker first opens. gobreaker clears its own counts at that moment.
	opening atomic.Pointer[windowCounts]

	// hasChanges is set while changes is not empty.
	hasChanges atomic.Bool
	// mu guards changes. It is only held briefly, because it may be locked while the machine's own lock is held.
	mu      sync.Mutex
	changes []Change
	// reporting is held while tell is called, so that changes are reported in order.
	reporting sync.Mutex
}

// New returns a closed breaker. It calls tell with each change, one at a time and in order, in the goroutine of
// some call. tell must not call the breaker, except for Tripped, OpenedBy and OpenedEarly. review is for a service with
// several parts that can fail, and may be nil.
func New(policy Policy, tell func(Change), review Review) *Breaker {
	b := &Breaker{policy: policy, tell: tell, review: review, createdAt: time.Now()}
	b.machine.Store(b.newMachine(policy.Break))
	return b
}

func (b *Breaker) newMachine(pause time.Duration) *machine {
	var m *machine
	m = gobreaker.NewCircuitBreaker[struct{}](gobreaker.Settings{
		MaxRequests:  uint32(b.policy.Probes),
		Interval:     b.policy.Window,
		BucketPeriod: b.policy.bucket(),
		Timeout:      pause,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return b.machine.Load() != m || b.trips(c) }, // see openMachine
		IsExcluded:   func(err error) bool { return err == errVoid },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			switch {
			case b.machine.Load() != m: // the breaker was reset, and an earlier call has ended
				return
			case pause != b.policy.Break && to == gobreaker.StateHalfOpen: // EndBreak has reported it
				return
			case pause != b.policy.Break && to == gobreaker.StateOpen:
				b.machine.Store(b.openMachine(b.policy.Break))
			}
			b.changed(Change{From: states[from], To: states[to], At: time.Now()})
		},
	})
	return m
}

// openMachine returns a machine that has just opened. gobreaker can't be put into a state, nor can its pause be changed.
func (b *Breaker) openMachine(pause time.Duration) *machine {
	m := b.newMachine(pause)
	_, _ = m.Execute(func() (struct{}, error) { return struct{}{}, errFailure })
	return m
}

var states = map[gobreaker.State]State{gobreaker.StateClosed: Closed, gobreaker.StateHalfOpen: HalfOpen, gobreaker.StateOpen: Open}

// Policy returns the breaker's policy.
func (b *Breaker) Policy() Policy { return b.policy }

// Call is a function to call through a Breaker. Frequent callers should keep it, because creating it allocates
// memory, and calling it does not.
type Call struct {
	do      func() Outcome
	release func() // nil unless it runs as a probe
}

// NewCall returns a Call of do.
func NewCall(do func() Outcome) *Call { return &Call{do: do} }

func isClosed(phase uint64) bool { return phase%2 == 0 }

// Do calls c and returns true, or returns false at once if the breaker rejects calls. A Call must not be used by
// two calls of Do at the same time. A panic of its function counts as a failure.
//
// The outcome counts from the time when the call ends. The outcome of a call that began before the breaker's last
// state change is ignored.
func (b *Breaker) Do(c *Call) (passed bool) {
	phase, m := b.phase.Load(), b.machine.Load()
	if !isClosed(phase) {
		return b.probe(m, c)
	}
	b.run(m, phase, c)
	return true
}

func (b *Breaker) run(m *machine, phase uint64, c *Call) {
	outcome := Failure
	defer func() { b.count(m, phase, outcome) }()
	outcome = c.do()
}

// count records the outcome of a call that began in a phase. If the call ran inside gobreaker, it
// would count from the time when it began, so calls to a backend that hangs for longer than the window would never count.
func (b *Breaker) count(m *machine, phase uint64, outcome Outcome) {
	if outcome == Void || b.phase.Load() != phase {
		return
	}
	_, _ = m.Execute(func() (struct{}, error) { return struct{}{}, outcome.err() }) // rejected if the breaker has just opened
	b.reportChanges()
}

// Fail counts a failure that was detected after its call had ended successfully. It is only counted while the
// breaker is closed. While it is half-open, only probes count.
func (b *Breaker) Fail() {
	if b.State() == Closed {
		b.Do(NewCall(func() Outcome { return Failure }))
	}
}

// State returns the current state.
func (b *Breaker) State() State {
	state := states[b.machine.Load().State()]
	b.reportChanges()
	return state
}

// Tripped reports whether the breaker is open or half-open. Unlike State, it takes no lock and changes nothing.
func (b *Breaker) Tripped() bool { return !isClosed(b.phase.Load()) }

// Counts returns the numbers of successes and failures: in the window while the breaker is closed, and of the
// probes while it is half-open.
func (b *Breaker) Counts() (successes, failures int) {
	m := b.machine.Load()
	m.State() // updates the counts
	c := m.Counts()
	b.reportChanges()
	return int(c.TotalSuccesses), int(c.TotalFailures)
}

// Wait returns how long the breaker stays open, or 0 if it is not open.
func (b *Breaker) Wait() time.Duration {
	return max(0, time.Until(time.Unix(0, b.until.Load())))
}

// Reset closes the breaker, clears its counts and ignores calls in progress. It returns the previous state.
func (b *Breaker) Reset() State {
	before := b.State()
	b.machine.Store(b.newMachine(b.policy.Break))
	b.changed(Change{From: before, To: Closed, At: time.Now(), Reset: true})
	b.reportChanges()
	return before
}

// EndBreak makes the breaker half-open unless it is closed, and ignores the probes in progress.
func (b *Breaker) EndBreak() {
	m := b.machine.Load()
	before := states[m.State()]
	// The long pause keeps all calls out until the change is recorded.
	waiting := b.openMachine(b.policy.Break)
	if before != Closed && b.machine.CompareAndSwap(m, waiting) {
		if before == Open {
			b.changed(Change{From: Open, To: HalfOpen, At: time.Now()})
		}
		b.probes.Store(new(atomic.Int64))
		b.machine.CompareAndSwap(waiting, b.openMachine(time.Nanosecond))
	}
	b.reportChanges()
}

// changed records a change. It is called while the machine's lock is held, so it must not block.
func (b *Breaker) changed(c Change) {
	var until int64
	if c.To == Open {
		until = c.At.Add(b.policy.Break).UnixNano()
		b.openedAfter.Store(int64(c.At.Sub(b.createdAt)))
	}
	b.until.Store(until)
	b.probes.Store(new(atomic.Int64))
	next := b.phase.Load()/2*2 + 2
	if c.To != Closed {
		next++
	}
	b.phase.Store(next)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changes = append(b.changes, c)
	b.hasChanges.Store(true)
}

func (b *Breaker) reportChanges() {
	if b.hasChanges.Load() {
		b.reportAll()
	}
}

func (b *Breaker) reportAll() {
	b.reporting.Lock()
	defer b.reporting.Unlock()
	b.mu.Lock()
	changes := b.changes
	b.changes = nil
	b.hasChanges.Store(false)
	b.mu.Unlock()
	for _, c := range changes {
		b.tell(c)
	}
}
