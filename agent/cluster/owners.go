package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

const (
	// lookEvery is how often the owners' times are checked, in addition to checks after changes.
	lookEvery = 500 * time.Millisecond
	// lookPause is how long changes of owners are combined.
	lookPause = 10 * time.Millisecond
	// askOrphans is how often the addresses of orphaned keys are checked, and asking the number of concurrent
	// checks.
	askOrphans = 5 * time.Second
	asking     = 16
	// keepEvery is the minimum time between two writes of the owners' state.
	keepEvery = time.Second
)

// Owners describes the owners of ephemeral keys according to this node.
type Owners struct {
	// Active, Orphaned and Hidden are the numbers of owners in these states.
	Active, Orphaned, Hidden int
	// Keys is the number of shown ephemeral keys.
	Keys int
	// Frozen means that this node reaches at most half of the unsettled members, and so may be cut off: orphaned keys are
	// kept until that is over. Freezes counts how often that happened.
	Frozen  bool
	Freezes uint64
	// Silenced counts the orphaned keys that were hidden because their address did not respond.
	Silenced uint64
	// Refused counts the changes that were rejected because there were too many owners or bytes.
	Refused uint64
}

// owners tracks whether the owners of ephemeral keys are alive, and updates the store.
type owners struct {
	*roster
	self    kv.OwnerID
	members func() []gossip.Member
	changed func() <-chan struct{}
	pace    func(context.Context)
	answers func(kv.Entry) bool // nil: no checks
	started time.Time

	markReadOnly func(gossip.NodeID)
	died         chan struct{} // wakes watchIsolation

	mu     sync.Mutex // guards the fields below
	lives  map[kv.OwnerID]life
	shown  map[kv.OwnerID]kv.OwnerMark // the owners whose instances another node serves; nil if unknown
	recent map[kv.OwnerID]recentMember
	// settled has the time at which each death was settled, and removed that at which an operator has removed the member.
	settled, removed map[kv.OwnerID]time.Time
	looked           time.Time
	silent           map[claimed]time.Time // since when an address has not responded
	counts           Owners
}

// claimed identifies an owner's claim of a key.
type claimed struct {
	owner kv.OwnerID
	key   kv.Key
}

func (m *member) newOwners() *owners {
	g, o := m.gossip, m.n.o
	all := &owners{
		self: kv.OwnerID(o.ID), members: g.Members, changed: g.Changed, pace: g.Pace, answers: o.IsReachable, started: time.Now(), roster: m.roster, markReadOnly: g.MarkReadOnly,
		looked: time.Now(), lives: map[kv.OwnerID]life{}, recent: map[kv.OwnerID]recentMember{}, silent: map[claimed]time.Time{},
		settled: map[kv.OwnerID]time.Time{}, removed: map[kv.OwnerID]time.Time{}, died: make(chan struct{}, 1),
	}
	all.loadRecent(all.looked)
	callGone.Serve(m.n.router, all.gone)
	callRemoved.Serve(m.n.router, all.isRemoved)
	callSettled.Serve(m.n.router, all.tellSettled)
	return all
}

// follow checks the owners until ctx is done.
func (o *owners) follow(ctx context.Context) {
	ticks := time.Tick(lookEvery)
	for {
		members, keys := o.changed(), o.store.NodesChanged()
		tick := ticks
		if o.look(time.Now()) {
			tick = nil // while all owners live, time changes nothing
		}
		select {
		case <-members:
		case <-keys:
			// Many nodes may start at once, and a new owner can wait a moment.
			if !sleep.For(ctx, lookPause) {
				return
			}
		case <-tick:
		case <-ctx.Done():
			return
		}
		o.pace(ctx)
	}
}

// look updates the owners from the membership list. It reports whether all owners are alive.
func (o *owners) look(now time.Time) (calm bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	passed := now.Sub(o.looked)
	o.looked = now
	seen := map[kv.OwnerID]presence{}
	for _, m := range o.members() {
		seen[kv.OwnerID(m.ID)] = presenceOf(m)
	}
	statuses := map[kv.OwnerID]ephemeral.Status{}
	for _, status := range o.store.Owners() {
		if _, listed := seen[status.Owner]; !listed {
			seen[status.Owner] = noMember
		}
		statuses[status.Owner] = status
		if status.Mark.ReadOnly() {
			o.markReadOnly(gossip.NodeID(status.Owner))
		}
	}
	for owner, s := range seen {
		if owner != o.self {
			o.noteRemoval(owner, s)
			o.decide(owner, s, statuses[owner], passed)
			o.noteRecent(owner, s, now)
		}
	}
	o.forget(seen)
	o.count(statuses)
	if o.counts.Orphaned == 0 {
		o.freeze(false)
	}
	return o.counts.Orphaned+o.counts.Hidden == 0 && !o.anyLost()
}

func (o *owners) anyLost() bool {
	for _, l := range o.lives {
		if l.lost {
			return true
		}
	}
	return false
}

func presenceOf(m gossip.Member) presence {
	switch {
	case alive(m):
		return presentNow
	case m.Status == gossip.Left:
		return departed
	}
	return absent
}

// decide updates the state of one owner.
func (o *owners) decide(owner kv.OwnerID, seen presence, status ephemeral.Status, passed time.Duration) {
	before, known := o.lives[owner]
	if !known {
		before, passed = life{state: status.State}, 0
	}
	// An owner that was just found dead has not been dead for the whole period.
	if seen != presentNow && before.state == ephemeral.Active && !before.lost {
		passed = 0
	}
	now := before.next(seen, status.Held, o.counts.Frozen && !o.isSettled(owner), passed)
	if _, shown := o.shown[owner]; o.shown != nil && !shown && seen == noMember && before.state == ephemeral.Unlisted && now.state == ephemeral.Orphaned {
		now.state = ephemeral.Hidden
	}
	o.lives[owner] = now
	if now.state != before.state || !known {
		if known && status.Keys > 0 {
			o.log.Info("owner of ephemeral keys is now "+now.state.String(), "owner", string(owner), "keys", status.Keys)
		}
		o.store.SetOwner(owner, now.state)
	}
	if now.purge && !status.Purged && status.Owner != "" {
		o.log.Info("ephemeral keys of a failed member are dropped", "owner", string(owner), "keys", status.Keys)
		o.store.PurgeOwner(owner)
	}
}

// showOnly takes the owners whose instances another node serves; nil: they are unknown. The keys of other owners that never
// were members stay hidden. These owners were gone before this node started, and their instances must not return.
func (o *owners) showOnly(shown map[kv.OwnerID]kv.OwnerMark) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.shown = shown
}

// forget removes owners of which nothing is known any more.
func (o *owners) forget(seen map[kv.OwnerID]presence) {
	for owner := range o.lives {
		if _, there := seen[owner]; !there {
			delete(o.lives, owner)
			delete(o.recent, owner)
			o.store.ForgetOwner(owner)
		}
	}
}

func (o *owners) count(statuses map[kv.OwnerID]ephemeral.Status) {
	o.counts.Active, o.counts.Orphaned, o.counts.Hidden = 1, 0, 0 // this node
	for owner, l := range o.lives {
		switch {
		case l.purge:
		case l.state == ephemeral.Active:
			o.counts.Active++
		case statuses[owner].Purged: // only the store remembers that it has left
		case l.state == ephemeral.Orphaned:
			o.counts.Orphaned++
		default:
			o.counts.Hidden++
		}
	}
}

// now returns the current numbers.
func (o *owners) now() Owners {
	o.mu.Lock()
	defer o.mu.Unlock()
	counts := o.counts
	counts.Keys, counts.Refused = o.store.View().LenOwned(), o.store.OwnedRefused()
	return counts
}

// ask regularly checks the addresses of orphaned keys, and whether this node is cut off, until ctx is done.
func (o *owners) ask(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { o.watchIsolation(ctx) })
	for o.answers != nil && sleep.For(ctx, askOrphans) {
		o.askAll(time.Now())
	}
}

// askAll checks the addresses of all orphaned keys once.
func (o *owners) askAll(now time.Time) {
	orphans := map[claimed]kv.Entry{}
	for _, status := range o.store.Owners() {
		if status.State != ephemeral.Orphaned {
			continue
		}
		for _, entry := range o.store.OwnedBy(status.Owner) {
			orphans[claimed{status.Owner, entry.Key}] = entry
		}
	}
	peer.Each(slices.Collect(maps.Keys(orphans)), asking, func(_ int, c claimed) { o.answered(c, o.answers(orphans[c]), now) })
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.silent, func(c claimed, _ time.Time) bool { _, still := orphans[c]; return !still })
}

// answered records whether the address of a key responds.
func (o *owners) answered(c claimed, answers bool, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	since, silent := o.silent[c]
	switch {
	case answers:
		delete(o.silent, c)
		if o.store.UnsilenceOwned(c.owner, c.key) {
			o.log.Info("the instance of an orphaned key responds and is used again", "key", string(c.key), "owner", string(c.owner))
		}
	case !silent:
		o.silent[c] = now
	case now.Sub(since) >= silentTime:
		o.counts.Silenced++
		o.store.SilenceOwned(c.owner, c.key)
		o.log.Info("the instance of an orphaned key does not respond and is no longer used", "key", string(c.key), "owner", string(c.owner))
		o.silent[c] = now.Add(recentTime) // not again while it is orphaned
	}
}

// keep stores the owners' state regularly until ctx is done, and once more at the end.
func (o *owners) keep(ctx context.Context) {
	told, warned := "", false
	for {
		if refused := o.store.OwnedRefused(); refused > 0 && !warned {
			warned = true
			o.log.Error("ephemeral keys of other nodes are rejected: there are too many", "changes", refused,
				"owners", len(o.store.Owners()), "mostOwners", ephemeral.MaxOwners, "mostBytes", ephemeral.MaxBytes)
		}
		changed := o.store.OwnerChanged()
		err := o.save()
		if err != nil && err.Error() != told {
			told = err.Error()
			o.log.Warn("can't save the ephemeral keys for the next start", "err", err)
		}
		if err == nil {
			told = ""
		}
		awaitsRepair := errors.Is(err, kv.ErrReadOnly)
		if !sleep.For(ctx, keepEvery) || (!awaitsRepair && !sleep.On(ctx, changed)) {
			break
		}
	}
	_ = o.save() // errors have been logged above
}

// save stores the recent members before their keys, because the next start hides the keys of other owners.
func (o *owners) save() error { return errors.Join(o.saveRecent(), o.store.KeepOwned()) }

// Owners returns the state of the owners of ephemeral keys.
func (n *Node) Owners() Owners {
	if m := n.member.Load(); m != nil {
		return m.owners.now()
	}
	return Owners{Active: 1, Keys: n.o.Store.View().LenOwned()}
}
