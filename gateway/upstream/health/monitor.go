package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

// Monitor runs the health checks of all groups.
type Monitor struct {
	// IsMaintained reports whether a cluster is under maintenance. It may be nil, must not block, and must be set before the first use.
	IsMaintained func(cluster string) bool
	// Starvation makes the checks more patient while the node is short of CPU time. It may be nil, and must be set before the first use.
	Starvation *sleep.Starvation

	logger             *slog.Logger
	ctx                context.Context
	cancel             context.CancelFunc
	running            sync.WaitGroup
	peers              Peers         // nil: this node makes all checks itself
	wakeFollow         chan struct{} // wakes Run; one element is enough, because Run takes all that is pending
	followsSince       time.Time     // when Run started; only used by its goroutine
	resting            atomic.Bool
	inherited          sync.Map // the reason by memberKey, see Inherit
	inheritedEjections sync.Map // restart.Ejection by memberKey
	inheritUntil       time.Time

	// mu guards the fields below, and the statuses and subscribers of probes. It is locked after a group's mu,
	// and no callbacks are called while it is held.
	mu     sync.Mutex
	probes map[Check]*probe
	turns  map[string]*turn
	// nextFirst is the earliest time for the first check of another probe.
	nextFirst time.Time
	// shown contains the members that Each yields.
	shown map[*Member]struct{}
	// failing contains the members that Failures returns, with the reasons.
	failing    map[*Member]failure
	recoveries map[*Member]recovery
	// shared contains the members with shared checks. gone contains the subjects of removed members whose
	// results are still shared.
	shared map[Subject][]*Member
	gone   []Subject
	// lingering contains the subjects of removed destinations whose good results are withdrawn with the next batch.
	lingering map[Subject]struct{}
	// pending contains the subjects whose members Run must update.
	pending map[Subject]struct{}
}

// turn ensures that only one check of an address is made at a time.
type turn struct {
	free    chan struct{} // contains an element while a check is in progress
	probes  int
	results [2]uint64 // numbers of failed and successful checks
}

// NewMonitor returns a monitor that does nothing until a group has members. If peers is nil, it makes all checks
// itself. Otherwise the caller must run Run.
func NewMonitor(logger *slog.Logger, peers Peers) *Monitor {
	m := &Monitor{
		logger: logger, peers: peers, wakeFollow: make(chan struct{}, 1), failing: map[*Member]failure{}, recoveries: map[*Member]recovery{},
		probes: map[Check]*probe{}, turns: map[string]*turn{}, shown: map[*Member]struct{}{},
		shared: map[Subject][]*Member{}, pending: map[Subject]struct{}{}, lingering: map[Subject]struct{}{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Close ends all checks and waits for them.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.cancel() // under mu, so that nothing is started after it
	m.mu.Unlock()
	m.running.Wait()
}

// subscribe returns the current status of a check, and calls tell with each new one. It starts the check if
// necessary, with presumed as the initial status.
func (m *Monitor) subscribe(c Check, dial Dial, presumed status, tell func(*subscription, status, string)) (s *subscription, v status, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.probes[c]
	if p == nil {
		p = m.start(c, dial)
		p.status = presumed
	}
	s = &subscription{probe: p, tell: tell}
	p.subscribers = append(slices.Clone(p.subscribers), s) // count reads the old list without the lock
	return s, p.status, p.why
}

// start starts a probe. The caller holds mu.
func (m *Monitor) start(c Check, dial Dial) *probe {
	t := m.turns[c.Address]
	if t == nil {
		t = &turn{free: make(chan struct{}, 1)}
		m.turns[c.Address] = t
	}
	t.probes++
	ctx, cancel := context.WithCancel(m.ctx)
	p := &probe{monitor: m, check: c, checker: newChecker(c, dial), turn: t, timer: time.NewTimer(m.firstDelay(c)), stop: cancel}
	m.probes[c] = p
	if m.ctx.Err() == nil {
		m.running.Go(func() { p.run(ctx) })
	}
	return p
}

// unsubscribe ends a subscription, which may be nil. The probe ends with its last subscription.
func (m *Monitor) unsubscribe(s *subscription) {
	if s == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := s.probe
	p.subscribers = slices.DeleteFunc(slices.Clone(p.subscribers), func(other *subscription) bool { return other == s })
	if len(p.subscribers) > 0 {
		return
	}
	p.stop()
	delete(m.probes, p.check)
	if p.turn.probes--; p.turn.probes == 0 {
		delete(m.turns, p.check.Address)
	}
}

// addResult counts a check of an address. The caller holds mu. The counts are dropped when the last probe of the
// address ends.
func (m *Monitor) addResult(address string, good bool) {
	if t := m.turns[address]; t != nil && good {
		t.results[1]++
	} else if t != nil {
		t.results[0]++
	}
}

// Checks yields each address that is checked, with the numbers of successful and failed checks so far.
func (m *Monitor) Checks(yield func(address string, good, bad uint64)) {
	type row struct {
		address   string
		good, bad uint64
	}
	m.mu.Lock()
	rows := make([]row, 0, len(m.turns))
	for address, t := range m.turns {
		rows = append(rows, row{address, t.results[1], t.results[0]})
	}
	m.mu.Unlock()
	for _, r := range rows {
		yield(r.address, r.good, r.bad)
	}
}

// Each calls yield with each member that is checked, or has failed repeatedly.
func (m *Monitor) Each(yield func(*Member)) {
	m.mu.Lock()
	members := slices.Collect(maps.Keys(m.shown))
	m.mu.Unlock()
	for _, member := range members {
		yield(member)
	}
}

func (m *Monitor) show(member *Member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shown[member] = struct{}{}
}

func (m *Monitor) hide(member *Member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.shown, member)
	delete(m.failing, member)
}
