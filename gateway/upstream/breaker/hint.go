package breaker

import "time"

const (
	// minHints is the number of other nodes that must report a cluster. One may be sick itself.
	minHints = 2
	// hintedFailures is the number of failures in a row that open a hinted breaker. They must be in a row, because a busy
	// node has some failures in every window.
	hintedFailures = 3
)

// SetHints sets the number of other nodes whose breakers for the same service are OpenedLocally.
func (b *Breaker) SetHints(nodes int) { b.hints.Store(int64(nodes)) }

// Hints returns the number given to SetHints, and whether it is high enough for the breaker to open after its first
// failures in a row.
func (b *Breaker) Hints() (nodes int, apply bool) {
	nodes = int(b.hints.Load())
	return nodes, nodes >= minHints
}

// OpenedEarly reports whether the breaker has opened only because of hints, and has not closed since.
func (b *Breaker) OpenedEarly() bool { return b.Tripped() && b.early.Load() }

// OpenedLocally reports whether the breaker has opened by its policy, and has not closed since. Without calls a breaker never
// closes, so this also ends one window after the break.
func (b *Breaker) OpenedLocally() bool {
	return b.Tripped() && !b.early.Load() && time.Since(b.createdAt) < time.Duration(b.openedAfter.Load())+b.policy.Break+b.policy.Window
}
