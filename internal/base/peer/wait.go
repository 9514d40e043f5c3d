package peer

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/base/notify"
)

// Wait is a wait until the gateways have confirmed something. Writes, purges, resets and drains all use it.
type Wait struct {
	// Gateways and Absent are the methods of Cluster. Absent may be nil.
	Gateways func() (names map[string]string, changed <-chan struct{})
	Absent   func() (names []string, cutOff bool)
	// Progress returns which of the gateways have confirmed, and a channel that is closed when more may have.
	Progress func(names map[string]string) (confirmed Confirmed, changed <-chan struct{})
	Enough   func(Receipt) bool
	// Pace may delay the next look, or is nil.
	Pace func(context.Context)
}

// Confirmed reports whether a node has confirmed, and when. The time may be zero.
type Confirmed func(id string) (at time.Time, ok bool)

// Receipt says which gateways have confirmed. Its lists have their names, sorted.
type Receipt struct {
	Nodes, Of int
	Slowest   string
	Missing   []string
	// Unreachable are not counted, because they seem to be dead.
	Unreachable []string
}

// Run returns when the receipt is enough, or ctx is done.
func (w Wait) Run(ctx context.Context) Receipt {
	for {
		names, members := w.Gateways()
		confirmed, progress := w.Progress(names)
		r := count(names, confirmed)
		if w.Absent != nil && (w.Enough(r) || ctx.Err() != nil) {
			r.AddAbsent(w.Absent())
		}
		if (!notify.IsClosed(members) && w.Enough(r)) || ctx.Err() != nil { // a node that has just returned is in neither list
			return r
		}
		if w.Pace != nil {
			w.Pace(ctx)
		}
		select {
		case <-members:
		case <-progress:
		case <-ctx.Done():
		}
	}
}

func count(names map[string]string, confirmed Confirmed) Receipt {
	r := Receipt{Of: len(names)}
	var latest time.Time
	for id, name := range names {
		if at, ok := confirmed(id); !ok {
			r.Missing = append(r.Missing, name)
		} else if at.After(latest) {
			r.Slowest, latest = name, at
		}
	}
	r.Nodes = r.Of - len(r.Missing)
	slices.Sort(r.Missing)
	return r
}

// AddAbsent adds the result of Cluster.Absent.
func (r *Receipt) AddAbsent(names []string, cutOff bool) {
	awaited, unreachable := SplitAbsent(names, cutOff)
	r.Of += len(awaited)
	r.Missing = append(r.Missing, awaited...)
	r.Unreachable = unreachable
	slices.Sort(r.Missing)
}

// SplitAbsent returns the absent nodes that a wait must include, and those that it only names. A node that is cut off must not
// take itself for the cluster.
func SplitAbsent[T any](absent []T, cutOff bool) (awaited, unreachable []T) {
	if cutOff {
		return absent, nil
	}
	return nil, absent
}
