package announcing

import (
	"cmp"
	"context"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// This file tells clients about conflicts. An instance has a conflict if it gets no requests because of another definition, if it
// takes the requests of another instance, or if gateways on other hosts can't use its loopback address. For example, if the same
// instance id is announced at two nodes, one client is told "unused", and the other "displacing".

const (
	// conflictInterval is the minimum time between two searches for conflicts, each of which reads all instances.
	conflictInterval = time.Second
	// Among thousands of instances, the pause is conflictRest times as long as the last search, up to maxConflictInterval.
	conflictRest        = 100
	maxConflictInterval = 10 * time.Second
	// conflictDelay is how long a conflict must have existed, or been over, before the client is told. During a restart, the old and
	// the new instance overlap briefly.
	conflictDelay = 2 * time.Second
)

// conflictState is what watchConflicts remembers about a lease. The zero Conflict means no conflict.
type conflictState struct {
	told, seen Conflict  // the conflict last sent to the client, and the conflict last found
	since      time.Time // when seen last changed
}

// watchConflicts tells the leases about their conflicts until ctx is done.
func (l *Leases) watchConflicts(ctx context.Context) {
	pause := conflictInterval
	for sleep.For(ctx, pause) {
		announced := l.receipts.wanted.Next()
		var owners, table <-chan struct{}
		if l.Len() > 0 {
			var conflicts map[kv.Key]Conflict
			owners = l.o.Store.OwnerChanged()
			began := time.Now()
			conflicts, table = l.findConflicts()
			pause = min(max(conflictInterval, conflictRest*time.Since(began)), maxConflictInterval)
			if pending := l.tellConflicts(conflicts); pending {
				continue
			}
		}
		select {
		case <-announced:
		case <-owners:
		case <-table:
		case <-ctx.Done():
		}
	}
}

// findConflicts returns the worst conflict of each instance, and a channel that is closed when the gateway's table changes.
func (l *Leases) findConflicts() (all map[kv.Key]Conflict, changed <-chan struct{}) {
	var unused, displacing map[kv.Key]string
	if l.o.Gateway != nil {
		unused, displacing, changed = l.o.Gateway.Conflicts()
	}
	all = map[kv.Key]Conflict{}
	for key, why := range l.LoopbackAdvice(l.onLoopback()) {
		all[key] = Conflict{EventConflict, ConflictPartial, why}
	}
	for key, why := range displacing {
		all[key] = Conflict{EventConflict, ConflictDisplacing, why}
	}
	for key, why := range unused {
		all[key] = Conflict{EventConflict, ConflictUnused, why}
	}
	const why = "an instance with the same id is announced at another node, and only one of them is used; give each its own instance id"
	for key, used := range l.o.Store.Duplicates(prefix) {
		if used != l.o.Node {
			all[key] = Conflict{EventConflict, ConflictUnused, why}
		} else if unused[key] == "" {
			all[key] = Conflict{EventConflict, ConflictDisplacing, why}
		}
	}
	return all, changed
}

// tellConflicts sends an event to each lease whose conflict has changed and then stayed the same for conflictDelay. all has the
// current conflicts. pending reports whether some changes are still too recent to be sent.
func (l *Leases) tellConflicts(all map[kv.Key]Conflict) (pending bool) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, lease := range l.byKey {
		s, current := &lease.conflict, all[key]
		if lease.draining != "" || lease.announcement.Instance.Unready { // it expects no requests
			current = s.told
		}
		if current != s.seen {
			s.seen, s.since = current, now
		}
		switch {
		case current == s.told:
		case now.Sub(s.since) < conflictDelay:
			pending = true
		default:
			s.told = current
			lease.out.put(cmp.Or(current, Conflict{Event: EventConflict, State: ConflictEnded}))
		}
	}
	return pending
}
