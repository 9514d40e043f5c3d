package metric

import (
	"cmp"
	"sync"
	"sync/atomic"
)

const (
	// DefaultLabels is how many routes, and how many clusters, have series of their own by default.
	DefaultLabels = 10_000
	// Other is the label of all others. No id has parentheses.
	Other = "(other)"
)

// Labels limits how many routes or clusters have series of their own. Those that need one first get it.
type Labels struct {
	free    atomic.Int64
	without atomic.Int64
	full    func()
}

// NewLabels returns limit labels; 0 means DefaultLabels. It calls full when the first one is missing.
func NewLabels(limit int, full func(limit int)) *Labels {
	limit = cmp.Or(limit, DefaultLabels)
	l := &Labels{full: sync.OnceFunc(func() { full(limit) })}
	l.free.Store(int64(limit))
	return l
}

// Without returns how many routes or clusters are counted as Other.
func (l *Labels) Without() int { return int(l.without.Load()) }

// Label is the label of one route or cluster: its id, or Other. It never changes after its first use.
type Label struct {
	mu    sync.Mutex // guards state
	state labelState
}

type labelState uint8

const (
	unused labelState = iota
	own
	shared
	released
)

// Value returns id or Other.
func (l *Label) Value(of *Labels, id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == unused {
		if l.state = own; of.free.Add(-1) < 0 {
			of.free.Add(1)
			of.without.Add(1)
			of.full()
			l.state = shared
		}
	}
	if l.state == own {
		return id
	}
	return Other
}

// Release frees the label for another route or cluster.
func (l *Label) Release(of *Labels) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch l.state {
	case own:
		of.free.Add(1)
	case shared:
		of.without.Add(-1)
	case unused, released:
	}
	l.state = released
}
