package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
)

// Follow exchanges check results with the peers until ctx ends. Without peers it returns at once. Call it once.
func (m *Monitor) Follow(ctx context.Context) {
	if m.peers == nil {
		return
	}
	ticker := time.NewTicker(updateInterval)
	defer ticker.Stop()
	defer func() {
		m.Rest()
		m.update(m.peers.Look())
	}()
	m.followsSince = time.Now()
	for {
		look := m.peers.Look()
		m.update(look)
		select {
		case <-look.NodesChanged:
		case <-look.SaidChanged:
		case <-m.wakeFollow:
		case <-ticker.C:
			continue
		case <-ctx.Done():
			return
		}
		if !sleep.For(ctx, batchDelay) {
			return
		}
	}
}

// Rest permanently withdraws the results that were shared with the peers, so that others can take over the
// checks before this node stops.
func (m *Monitor) Rest() {
	m.resting.Store(true)
	m.wake()
}

// settled reports whether the node has had enough time to find its peers.
func (m *Monitor) settled(now time.Time) bool {
	return now.Sub(m.followsSince) >= startupDelay
}

func (m *Monitor) wake() {
	select {
	case m.wakeFollow <- struct{}{}:
	default: // an update is already pending
	}
}

// update applies the peers' results to all members, and shares new results.
func (m *Monitor) update(look Outlook) {
	now, e := time.Now(), newElectorate(look.Self, look.Nodes)
	changed := map[*Group]struct{}{}
	for _, member := range m.sharing() {
		g := member.group
		g.mu.Lock()
		p := member.sharedCheck
		if p == nil || member.users == 0 { // changed in the meantime
			g.mu.Unlock()
			continue
		}
		if member.updateFromPeers(now, e, look.Said[p.subject]) {
			changed[g] = struct{}{}
		}
		finding, tell, withdraw := member.finding(now)
		g.mu.Unlock()
		switch {
		case withdraw:
			m.peers.Withdraw(p.subject)
		case tell:
			m.shareResult(p, finding)
		}
	}
	for _, subject := range m.removedSubjects() {
		m.peers.Withdraw(subject)
	}
	for g := range changed {
		g.changed()
	}
}

// shareResult shares a result with the peers. If that fails, they make their own checks. The first failure is
// logged.
func (m *Monitor) shareResult(p *sharedCheck, f Finding) {
	err := m.peers.Tell(f)
	if err != nil && !p.shareFailed {
		m.logger.Warn("health check results can't be shared: the other nodes make their own checks",
			"cluster", f.Subject.Cluster, "destination", f.Address, "err", err)
	}
	p.shareFailed = err != nil
}

func (m *Monitor) sharing() []*Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.shared))
}

// share adds a member with shared checks. The caller of share and unshare holds the group's mu.
func (m *Monitor) share(member *Member) {
	m.mu.Lock()
	m.shared[member] = struct{}{}
	m.mu.Unlock()
	m.wake()
}

func (m *Monitor) unshare(member *Member) {
	m.mu.Lock()
	delete(m.shared, member)
	if member.sharedCheck.shared != unknown {
		m.gone = append(m.gone, member.sharedCheck.subject)
	}
	m.mu.Unlock()
	m.wake()
}

// removedSubjects returns the subjects for which this node has shared a result but no longer has a member.
func (m *Monitor) removedSubjects() []Subject {
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := m.gone
	m.gone = nil
	for member := range m.shared { // it may have been added again
		gone = slices.DeleteFunc(gone, func(s Subject) bool { return s == member.sharedCheck.subject })
	}
	return gone
}

// currentVerdict returns the verdict of a subscription's checks, or unknown if there is no current result.
func (m *Monitor) currentVerdict(s *subscription) verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !s.probe.answered || s.probe.skipped.Load() {
		return unknown
	}
	return s.probe.verdict
}

func (m *Monitor) checkCounts(address string) (good, bad uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.turns[address]; t != nil {
		good, bad = t.results[1], t.results[0]
	}
	return good, bad
}
