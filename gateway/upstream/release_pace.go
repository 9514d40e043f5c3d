package upstream

import (
	"cmp"
	"math"
	"time"
)

const (
	// releasedAtOnce is the number of turns for all gateways together, unless holds would run out. It leaves half of a backlog of 128, the
	// smallest in common use, to new requests.
	releasedAtOnce = 64
	// slowResponse is how long a service is assumed to need for a request until it has responded to one.
	slowResponse = 2 * time.Second
	// turnsPerResponse is how many turns a response can add. Their number then reaches releasedAtOnce in three rounds.
	turnsPerResponse = 3
)

// A release aims at latencies within these shares of the timeout.
const (
	easyShare    = 0.33
	hurriedShare = 0.5  // if holds would run out
	fullShare    = 0.85 // while the latency has not risen
)

// pace decides how many released requests of a node may be without a response. See docs/design/backends.md#the-release.
type pace struct {
	turns   int
	nodes   int
	limit   int           // the lower of maxConcurrent and maxConnections, or math.MaxInt
	timeout time.Duration // the shortest of the requests so far

	responses     int
	fastest, last time.Duration // latencies; 0 before the first response
	strained      bool          // the last request has taken more than easyShare
	saturated     bool          // the last request has shown that the service has no room for the requests in the line
}

// sample describes a response.
type sample struct {
	latency, timeout time.Duration
	served           int           // responses during the latency, including this one
	passed           int           // earlier requests that a probe has overtaken
	behind           bool          // at this pace, holds would run out
	needed           time.Duration // for the waiting requests, at this pace
}

// share returns this node's part of releasedAtOnce.
func (p *pace) share() int { return max(1, releasedAtOnce/p.nodes) }

// isFullSpeed reports whether the service and the cluster's limits have room for new requests beside the released ones.
func (p *pace) isFullSpeed() bool {
	keepsUp := !p.strained || p.isUnloaded()
	return keepsUp && p.turns >= p.share() && p.turns <= p.limit/2/p.nodes
}

func (p *pace) isUnloaded() bool { return p.last <= p.fastest+p.fastest/8 }

func (p *pace) responded(s sample) {
	p.responses++
	p.last = s.latency
	p.fastest = min(cmp.Or(p.fastest, s.latency), s.latency)
	p.strained = float64(s.latency) > easyShare*float64(s.timeout)
	hasSlowedDown := s.latency > p.fastest+p.fastest/2
	p.saturated = hasSlowedDown && (p.strained || s.latency+s.needed > s.timeout)
	unloaded := p.isUnloaded()
	share := easyShare
	switch {
	case unloaded:
		share = fullShare
	case s.behind:
		share = hurriedShare
	}
	if target := max(share*float64(s.timeout), float64(p.fastest)); !unloaded && float64(s.latency) > target {
		fitting := int(math.Round(float64(s.served) * target / float64(s.latency)))
		p.lower(max(fitting, p.turns-1)) // one at a time, because the request may be slow by itself
		return
	}
	rounds := int(share * float64(p.timeout) / float64(s.latency))
	if p.responses == 1 { // the requests of all other nodes may be waiting behind this one
		rounds /= p.nodes
	}
	fitting := rounds * (s.served + s.passed)
	if unloaded { // only trying shows whether the service has more workers
		fitting = max(fitting, 2*s.served)
	}
	fitting = min(fitting, p.turns+turnsPerResponse*(1+s.passed))
	most := p.share()
	if s.behind && unloaded {
		most = max(most, p.turns+1)
	}
	p.turns = min(max(p.turns, min(fitting, most)), p.limit)
}

// missedTimeout reports a timeout, and the number of responses that other requests have received meanwhile.
func (p *pace) missedTimeout(served int) {
	p.saturated, p.strained = true, true
	p.lower(served / 2)
}

func (p *pace) lower(turns int) { p.turns = max(1, min(p.turns, turns)) }

// probes returns how many requests to send beyond the turns, when the running ones have had no response for a time.
func (p *pace) probes(running int, silence time.Duration) int {
	longest := time.Duration(p.nodes) * cmp.Or(p.last, slowResponse) // if a single worker serves all nodes in turn
	switch {
	case silence <= 2*p.last:
		return 0
	case silence > max(longest, slowResponse):
		return min((running+1)/2, max(1, releasedAtOnce/p.nodes/2), p.limit-running)
	case float64(running+1)*float64(longest) <= fullShare*float64(p.timeout):
		return min(1, p.limit-running)
	}
	return 0
}
