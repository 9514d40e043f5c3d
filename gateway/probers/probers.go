// Package probers remembers the hosts that probe a node's readiness regularly, such as load balancers. A drain waits until they
// have noticed that the node is not ready.
package probers

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// Refusals is the number of failed probes in a row after which a load balancer is assumed to avoid the node.
	Refusals   = 3
	maxProbers = 100
	// maxPause is the longest time between two probes of a regular prober: 30 seconds, and a margin for a late one.
	maxPause = 35 * time.Second
	// lateness is how much later than twice its longest pause a prober may come without counting as stopped.
	lateness = time.Second
)

// source identifies a prober. A host that probes two listeners judges each of them separately.
type source struct {
	host     netip.Addr
	listener string
}

// prober is the recent history of a source.
type prober struct {
	last    time.Time
	pauses  [3]time.Duration // between the latest probes; several, because some probers send their probes in bursts
	refused int              // failed probes in a row
}

// isActive reports whether the prober has come at least twice, and is expected to come again.
func (p prober) isActive(now time.Time) bool {
	longest := slices.Max(p.pauses[:])
	return longest > 0 && now.Sub(p.last) <= min(2*longest+lateness, maxPause)
}

// Set has the recent probers. The zero value is empty. All methods may be called concurrently.
type Set struct {
	mu      sync.Mutex // guards probers
	probers map[source]prober
}

// Note records a probe of a listener, and whether it has found the node ready.
func (s *Set) Note(host netip.Addr, listener string, ready bool) {
	now, from := time.Now(), source{host.Unmap(), listener}
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.probers[from]
	if !known && !s.makeRoom(now) {
		return
	}
	if pause := now.Sub(p.last); pause <= maxPause {
		p.pauses = [...]time.Duration{pause, p.pauses[0], p.pauses[1]}
	} else {
		p = prober{}
	}
	p.last = now
	p.refused++
	if ready {
		p.refused = 0
	}
	s.probers[from] = p
}

// makeRoom reports whether the set can take another prober. If it is full, it forgets the inactive one that was seen least
// recently, so that single probes displace no load balancer.
func (s *Set) makeRoom(now time.Time) bool {
	if s.probers == nil {
		s.probers = map[source]prober{}
	}
	if len(s.probers) < maxProbers {
		return true
	}
	var oldest source
	seen := now
	for from, p := range s.probers {
		if !p.isActive(now) && !p.last.After(seen) {
			oldest, seen = from, p.last
		}
	}
	delete(s.probers, oldest)
	return len(s.probers) < maxProbers
}

// TimeToNotice returns how long the slowest of the hosts that still probe needs for Refusals probes.
func (s *Set) TimeToNotice() (longest time.Duration) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.probers {
		if p.isActive(now) {
			longest = max(longest, Refusals*slices.Max(p.pauses[:])+lateness)
		}
	}
	return longest
}

// Unaware returns the sorted addresses of the hosts that still probe, and have not got Refusals failed probes in a row.
func (s *Set) Unaware() (hosts []netip.Addr) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for from, p := range s.probers {
		if p.isActive(now) && p.refused < Refusals {
			hosts = append(hosts, from.host)
		}
	}
	slices.SortFunc(hosts, netip.Addr.Compare)
	return slices.Compact(hosts)
}
