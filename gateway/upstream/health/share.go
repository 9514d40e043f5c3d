package health

import (
	"maps"
	"slices"
	"time"

	"grapevine/gateway/spec"
)

// Shared checks reduce the number of checks, but only while a destination is healthy. Results of other nodes
// never make a destination unhealthy: if they report a failure or nothing, or if this node's own requests fail,
// this node makes its own checks and relies only on them.

const (
	// batchDelay is how long changes of the peers are collected before they are processed.
	batchDelay = 100 * time.Millisecond
	// updateInterval is the interval at which timeouts are checked, and updateAllInterval that for steady members.
	updateInterval    = time.Second
	updateAllInterval = 10 * time.Second
	// handOverTime is how long a node continues to check for the others when it is no longer elected. Thus the
	// short absence of a node causes no changes.
	handOverTime = 15 * time.Second
	// distrustFor is how long a node makes its own checks after it had a reason to distrust the others' results.
	distrustFor = time.Minute
	// Results are shared again within shareEveryChecks intervals, or within minShareInterval if that is longer. The
	// other nodes trust them for trustFactor times as long.
	shareEveryChecks = 6
	minShareInterval = time.Minute
	trustFactor      = 3
	// startupDelay is how long a starting node shares no results, because it may not know all nodes yet.
	startupDelay = 5 * time.Second
	// firstMargin is the additional time for sharing a first result.
	firstMargin = 2 * time.Second
)

// sharedCheck is the state of a member's shared check. The group's mu guards it.
type sharedCheck struct {
	subject Subject
	hash    uint64 // of the check's id
	check   Check

	checksUntil   time.Time // when this node stops checking for the others; zero if it never did
	distrustUntil time.Time
	lastSuccess   time.Time // when another node last reported success, or when this state was created
	received      map[string]receivedResult
	elected       bool
	good          bool // other nodes report success, and none of them a failure

	shared      status // the shared result; unknown: none
	sharedIn    int64  // the round in which it was last shared, see Monitor.round
	count       uint64
	shareFailed bool // the last result could not be shared, which was logged
}

type receivedResult struct {
	peerResult PeerResult
	at         time.Time
}

// updateSharing creates or removes the state of the shared check, as the policy requires. The caller holds the
// group's mu.
func (m *Member) updateSharing() {
	p, monitor := m.group.policy.Value(), m.group.monitor
	want, _ := m.activeCheck()
	_, local := spec.Address(m.address).Socket() // each node has a socket of its own at this path
	switch {
	case !p.Active || p.Probers == 0 || monitor.peers == nil || local:
		if m.sharedCheck != nil {
			monitor.unshare(m)
			m.sharedCheck = nil
		}
	case m.sharedCheck == nil || m.sharedCheck.check != want:
		id := want.id()
		if m.sharedCheck != nil {
			monitor.unshare(m)
		}
		m.sharedCheck = &sharedCheck{
			subject: Subject{m.group.cluster, id}, hash: hashOf(id), check: want, lastSuccess: time.Now(), received: map[string]receivedResult{},
		}
		monitor.share(m)
	}
}

func (m *Member) mustCheck(now time.Time) bool {
	p := m.sharedCheck
	switch {
	case !m.group.policy.Value().Active:
		return false
	case p == nil, p.elected:
		return true
	case m.status == unknown && !m.UsedSince().IsZero(): // a new destination of a group in use can't wait for other nodes' results
		return true
	}
	isSilent := !p.good && now.Sub(p.lastSuccess) >= p.maxSilence()
	return now.Before(p.checksUntil) || now.Before(p.distrustUntil) || isSilent
}

// presumed returns the status with which this node's own checks start. A healthy destination stays up until the usual
// number of checks has failed, unless this node currently distrusts the shared results.
func (m *Member) presumed(now time.Time) status {
	if m.sharedCheck != nil && m.status == up && !now.Before(m.sharedCheck.distrustUntil) {
		return up
	}
	return unknown
}

// maxSilence is how long this node waits for other nodes' results. Newly elected nodes need this time for their
// first result.
func (p *sharedCheck) maxSilence() time.Duration {
	return maxFirstDelay + p.check.Timeout + firstMargin
}

func (p *sharedCheck) shareInterval() time.Duration {
	return max(shareEveryChecks*p.check.Interval, minShareInterval)
}

// distrustPeers makes this node run its own checks for a while, because its own requests fail. It reports whether the
// state has changed.
func (g *Group) distrustPeers(m *Member) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.sharedCheck == nil || m.users == 0 {
		return false
	}
	now := time.Now()
	m.sharedCheck.distrustUntil = now.Add(distrustFor)
	return m.updateChecks(now)
}

// updateFromPeers updates the member from the other nodes' results and the current election. It reports whether the state
// has changed. The caller holds the group's mu.
func (m *Member) updateFromPeers(now time.Time, e candidates, received []PeerResult) (changed bool) {
	p := m.sharedCheck
	wasElected, wasGood := p.elected, p.good // until now, however long ago the last update was
	p.elected = e.elects(p.hash, m.group.policy.Value().Probers)
	if p.elected || wasElected {
		p.checksUntil = now.Add(handOverTime)
	}
	good, bad := p.recentResults(now, received)
	p.good = good && !bad
	if p.good || wasGood {
		p.lastSuccess = now
	}
	if bad || m.ownChecks != nil && m.status == down { // its own failed result is valid until its own checks succeed
		p.distrustUntil = now.Add(distrustFor)
	}
	changed = m.updateChecks(now)
	if m.ownChecks == nil && p.good {
		m.status, m.why = up, ""
	}
	return m.update() || changed
}

// isSteady reports whether the member checks for the others or relies on them, and no short timeout can change that. The caller holds
// the group's mu.
func (m *Member) isSteady(now time.Time) bool {
	p := m.sharedCheck
	switch {
	case now.Before(p.distrustUntil):
		return false
	case p.elected:
		return p.shared != unknown
	}
	return p.good && m.ownChecks == nil
}

// recentResults reports whether the other nodes' recent results include a success, and whether they include a
// failure.
func (p *sharedCheck) recentResults(now time.Time, received []PeerResult) (good, bad bool) {
	for _, o := range received {
		h, known := p.received[o.Node]
		if !known || h.peerResult != o {
			h = receivedResult{o, now}
			p.received[o.Node] = h
		}
		if now.Sub(h.at) <= trustFactor*p.shareInterval() {
			good, bad = good || o.Up, bad || !o.Up
		}
	}
	if len(p.received) > len(received) {
		maps.DeleteFunc(p.received, func(node string, _ receivedResult) bool {
			return !slices.ContainsFunc(received, func(o PeerResult) bool { return o.Node == node })
		})
	}
	return good, bad
}

// finding returns the result to share now, if tell is set. withdraw means that the shared result must be
// withdrawn. The caller holds the group's mu.
func (m *Member) finding(now time.Time, round int64) (f Finding, tell, withdraw bool) {
	p, found := m.sharedCheck, unknown
	speaks := p.shared != unknown || p.elected && m.group.monitor.settled(now)
	if speaks && m.ownChecks != nil && now.Before(p.checksUntil) && !m.group.monitor.resting.Load() {
		found = m.group.monitor.currentStatus(m.ownChecks)
	}
	if found == unknown {
		withdraw = p.shared != unknown
		p.shared = unknown
		return f, false, withdraw
	}
	if found == p.shared && round-p.sharedIn < int64(p.shareInterval()/minShareInterval) {
		return f, false, false
	}
	p.shared, p.sharedIn = found, round
	p.count++
	f = Finding{Subject: p.subject, Address: m.address, Up: found == up, Count: p.count}
	if !f.Up {
		f.Why = m.why
	}
	f.Good, f.Bad = m.group.monitor.checkCounts(m.address)
	return f, true, false
}
