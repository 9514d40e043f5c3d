package rate

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Shared enforces a Rule together with the Shared limiters of other nodes. Each node admits a part of the limit, and
// adjusts this part to the requests that it receives. So no request waits for another node. Shared is intended for a
// small number of callers. A caller is a name: of a route or a tenant, or one name for all requests.
//
// It is safe for concurrent use.
type Shared struct {
	callers sync.Map // *sharedCaller by name

	// mu guards the other fields.
	mu     sync.Mutex
	rule   Rule
	nodes  int
	others Report
}

// sharedCaller is the leaky bucket of a caller on this node. Each admitted request adds 1 to its level. The level
// falls by part.rate per second. The rates of all nodes add up to the limit, so the nodes can't exceed it for long.
//
// A level below 0 is credit: a part of the rate that was not used yet. With it, a node whose part of the burst is
// less than one request still admits its rate.
type sharedCaller struct {
	// phase, between 0 and 1, rounds a part of the burst to whole requests. It differs between nodes, so that many
	// nodes with small parts take turns.
	phase float64

	mu     sync.Mutex // guards the other fields
	level  float64
	at     time.Time // time for which level was computed
	part   part
	slack  float64 // further credit that may be saved, see mostSlack
	wasted bool    // credit was lost since the last refusal
	asked  int     // requests since the last Update
	demand float64 // requests per second, a moving average
	// reported is what the other nodes know. The part is computed from it, so that all nodes use the same numbers.
	reported Usage
}

// newPhase returns a sharedCaller.phase. Tests replace it.
var newPhase = rand.Float64

// part is the part of a rule that a node enforces.
type part struct {
	rate   float64 // requests per second
	burst  float64 // highest level
	credit float64 // most credit, without slack
	// longest is the number of seconds in which the whole rule renews its limit or its burst.
	longest float64
}

// Requests don't arrive at even intervals, least of all at one of many nodes. So a small bucket refuses requests at
// one moment, and leaves its rate unused at the next. Each time that happens, the node may save three more requests, up to
// mostSlack. Each admitted request takes slackDecay of it back.
const (
	mostSlack  = 8
	slackDecay = 1.0 / 64
)

// NewShared returns a limiter for one of several nodes that enforce a rule together.
func NewShared(rule Rule, nodes int) *Shared { return &Shared{rule: rule, nodes: max(nodes, 1)} }

// SetRule replaces the rule. The counts are kept.
func (s *Shared) SetRule(rule Rule) {
	s.mu.Lock()
	s.rule = rule
	s.mu.Unlock()
	s.callers.Range(func(name, value any) bool {
		c := value.(*sharedCaller)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.part = s.partOf(name.(string), c)
		return true
	})
}

// take is like Limiter.take, for this node's part of the limit.
func (s *Shared) take(caller string, at time.Time, count bool) Result {
	c := s.caller(caller)
	c.mu.Lock()
	defer c.mu.Unlock()
	level, wasted := c.levelAt(at)
	r := Result{OK: level+1 <= c.part.burst+rounding}
	if r.OK {
		r.Remaining = int(max(c.part.burst-level-1+rounding, 0))
		r.Reset = c.part.timeFor(max(level+1, 0))
	} else {
		r.Reset = c.part.timeFor(level + 1 - c.part.burst)
	}
	if !count {
		return r
	}
	c.asked++
	c.level, c.wasted = level, wasted
	if at.After(c.at) {
		c.at = at
	}
	switch {
	case r.OK:
		c.level, c.slack = level+1, max(c.slack-slackDecay, 0)
	case wasted:
		c.wasted, c.slack = false, min(c.slack+3, mostSlack)
	}
	return r
}

// levelAt returns the values of c.level and c.wasted at a time. The caller holds c.mu.
func (c *sharedCaller) levelAt(at time.Time) (level float64, wasted bool) {
	if c.at.IsZero() {
		return 0, false
	}
	level, lowest := c.level-max(at.Sub(c.at), 0).Seconds()*c.part.rate, -c.part.credit-c.slack
	return max(level, lowest), c.wasted || level < lowest
}

// rounding is the tolerance for rounding errors in sums of floating-point numbers.
const rounding = 1e-6

// timeFor returns the time in which the level falls by a number of requests. It is at most p.longest, because a tiny part
// would give very long times, although it grows as soon as the node gets requests.
func (p part) timeFor(requests float64) time.Duration {
	return time.Duration(min(requests/p.rate, p.longest) * float64(time.Second))
}

func (s *Shared) caller(name string) *sharedCaller {
	if c, there := s.callers.Load(name); there {
		return c.(*sharedCaller)
	}
	fresh := &sharedCaller{phase: newPhase()}
	fresh.part = s.partOf(name, fresh)
	c, _ := s.callers.LoadOrStore(name, fresh)
	return c.(*sharedCaller)
}

// partOf returns this node's part for a caller. The caller holds c.mu.
func (s *Shared) partOf(caller string, c *sharedCaller) part {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit, most := s.rule.perSecond(), s.rule.burst()
	longest := max(s.rule.Window.Seconds(), most/limit)
	if s.nodes == 1 {
		return part{rate: limit, burst: most, longest: longest}
	}
	own, others, nodes := c.reported, s.others[caller], float64(s.nodes)
	demand, level := own.Requests+others.Requests, own.Level+others.Level
	p := part{rate: allowance(limit, own.Requests, others.Requests, s.nodes), longest: longest}
	p.burst = min(most*p.rate/limit, max(most-others.Level, 0)) // requests that other nodes have admitted reduce the burst
	if demand < limit {
		// Most of the unused rate goes to the nodes that have requests, or still have a level.
		weight := func(u Usage) float64 { return u.Level + memoryOf*u.Requests/limit }
		p.rate = own.Requests + (limit-demand)*(weight(own)+1/nodes)/(weight(own)+weight(others)+1)
	}
	if capacity := most - level - demand*reportDelay.Seconds(); capacity >= 1 { // the next request may arrive at any node
		p.burst = max(p.burst, own.Level+max(capacity/nodes, 1))
	}
	if p.burst < 1 {
		// Below the limit, every node admits a request. Above it, fewer and fewer do until they have saved credit.
		p.burst = c.phase + max(p.burst, min(2-demand/limit, 1))
	}
	if demand > limit/2 {
		p.credit = max(2-p.burst, 0) // for the next request, and for the time until it arrives
	}
	return p
}

func (r Rule) perSecond() float64 { return float64(r.Limit) / r.Window.Seconds() }

func (r Rule) burst() float64 { return float64(cmp.Or(r.Burst, r.Limit)) }

// evenPart is the fraction of a limit that is divided evenly among the nodes when the requests exceed the limit. So
// a node that had no requests before can admit some at once.
const evenPart = 0.05

// allowance returns how many requests per second a node admits. If all nodes compute it from the same numbers, the
// results add up to limit.
func allowance(limit, own, others float64, nodes int) float64 {
	total := own + others
	if total <= limit {
		return own + (limit-total)/float64(nodes) // all requests are admitted, and the rest is divided evenly
	}
	return limit * (evenPart/float64(nodes) + (1-evenPart)*own/total)
}

// Report contains the usage of a node, by caller.
type Report map[string]Usage

// Usage describes the requests of a caller at a node.
type Usage struct {
	// Requests is the number of requests per second.
	Requests float64 `json:"requests"`
	// Level is the level of the caller's leaky bucket: the number of admitted requests that still count towards the
	// limit.
	Level float64 `json:"level"`
}

const (
	// UpdateEvery is the time between two calls of Update.
	UpdateEvery = time.Second
	// reportDelay is the time until other nodes know about a request.
	reportDelay = 2 * UpdateEvery
	// The moving average of the demand covers the time in which the limit admits memoryOf requests, or in which the node
	// receives as many. It covers at most a window or a minute, and at least shortMemory.
	shortMemory = 2 * time.Second
	memoryOf    = 6
	// mostReported is the maximum number of callers in a Report, which must fit in an ephemeral key. If there are
	// more callers, the Report contains the callers with the most requests.
	mostReported = 35
)

// Update sets the number of nodes and the usage of the other nodes. It returns this node's own usage, to report it to
// the others. Call it every UpdateEvery.
func (s *Shared) Update(nodes int, others Report) Report {
	nodes = max(nodes, 1)
	s.mu.Lock()
	s.nodes, s.others = nodes, others
	rule := s.rule
	s.mu.Unlock()
	own, now := Report{}, time.Now()
	s.callers.Range(func(name, value any) bool {
		c := value.(*sharedCaller)
		c.mu.Lock()
		defer c.mu.Unlock()
		if now.After(c.at) { // the level falls at the previous rate until now
			c.level, c.wasted = c.levelAt(now)
			c.at = now
		}
		c.part = s.partOf(name.(string), c)
		memory := max(min(memoryOf/max(rule.perSecond(), c.demand), max(rule.Window, time.Minute).Seconds()), shortMemory.Seconds())
		c.demand += (float64(c.asked) - c.demand*UpdateEvery.Seconds()) / memory
		c.asked = 0
		recent := c.demand * memory
		usage := Usage{Level: max(c.level, 0)}
		if recent >= negligible {
			usage.Requests = c.demand
		}
		due := usage.differs(c.reported) && rule.needsReport(usage, c.reported, others[name.(string)], nodes)
		if usage == (Usage{}) || due {
			c.reported = usage
		}
		if c.reported != (Usage{}) {
			own[name.(string)] = c.reported
		} else if recent < forgotten && c.level <= 0 {
			s.callers.Delete(name)
		}
		return true
	})
	return own.largest(mostReported)
}

// resume takes over the demand of an earlier report. Its levels are omitted, because their age is unknown.
func (s *Shared) resume(own Report) {
	for name, usage := range own {
		c := s.caller(name)
		c.mu.Lock()
		c.demand, c.reported.Requests = usage.Requests, usage.Requests
		c.asked += int(usage.Requests) // for the first Update, which follows at once
		c.mu.Unlock()
	}
}

// needsReport reports whether a change of this node's usage is worth a message to every node. While less than half of the
// rule is used, the change must exceed the part that every node gets anyway.
func (r Rule) needsReport(own, reported, others Usage, nodes int) bool {
	limit, burst := r.perSecond(), r.burst()
	if own.Requests+others.Requests >= limit/2 || own.Level+others.Level >= burst/2 {
		return true
	}
	tolerance := evenPart / float64(nodes)
	return math.Abs(own.Requests-reported.Requests) > tolerance*limit || math.Abs(own.Level-reported.Level) > tolerance*burst
}

// These are numbers of requests in the moving average. Below negligible, other nodes needn't know about a caller.
// Below forgotten, this node needn't either.
const (
	negligible = 0.01
	forgotten  = 1e-9
)

// largest returns the callers with the most requests.
func (r Report) largest(most int) Report {
	if len(r) <= most {
		return r
	}
	byRequests := func(a, b string) int { return cmp.Or(cmp.Compare(r[b].Requests, r[a].Requests), cmp.Compare(a, b)) }
	for _, caller := range slices.SortedFunc(maps.Keys(r), byRequests)[most:] {
		delete(r, caller)
	}
	return r
}

// Differs reports whether the other nodes need a new report, because a number has changed by more than a tenth since
// the last report, reported.
func (r Report) Differs(reported Report) bool {
	return !maps.EqualFunc(r, reported, func(now, before Usage) bool { return !now.differs(before) })
}

func (u Usage) differs(before Usage) bool {
	return changed(u.Requests, before.Requests) || changed(u.Level, before.Level) && math.Abs(u.Level-before.Level) >= 0.5
}

func changed(a, b float64) bool { return math.Abs(a-b) > max(a, b)/10 }
