package upstream

import (
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/clock"
)

// A breaker judges the destinations that are in use. gobreaker only counts failures, so a ledger beside it records which
// destination has caused each. See docs/design/backends.md#circuit-breakers-retries-and-limits.

// process identifies a destination across tables. An instance that restarts at the same address is another one.
type process struct {
	member   *health.Member
	instance string
	started  int64 // Unix time in nanoseconds
}

func (d *Destination) process() process {
	if d.instance == nil {
		return process{member: d.health}
	}
	return process{d.health, d.instance.ID, d.instance.Spec.StartedAt.UnixNano()}
}

// culprit is the cause of failures.
type culprit struct {
	process
	// ejectable means that such failures count towards its ejection.
	ejectable bool
	// needed means that no other destination has the version or endpoint of the requests.
	needed bool
}

// roster describes the current destinations for a ledger. It is immutable.
type roster struct {
	inUse map[process]bool // has an entry for each destination
	// serves means that some destination is in use.
	serves bool
	// checked means that the cluster has passive or active checks. Without them, all failures count.
	checked bool
	// removable is the number of destinations that ejection can take out of use.
	removable int
	// backupAfter is the number of failures after which an idle backup replaces any destination, or 0.
	backupAfter int
}

// newRoster describes the live clusters of an id.
func newRoster(live []*Cluster, group *health.Group) roster {
	r := roster{inUse: map[process]bool{}}
	for _, c := range live {
		l := c.destinationSet.Load()
		for i, d := range c.destinations {
			r.inUse[d.process()] = r.inUse[d.process()] || l.sticky[i]
			r.serves = r.serves || l.sticky[i]
		}
		r.checked = c.watched.Active || c.watched.Failures > 0
		r.removable = max(r.removable, min(group.Ejectable(), c.dispensable()))
		if len(c.backups(l, c.grades())) > 0 {
			r.backupAfter = c.watched.Failures
		}
	}
	return r
}

// dispensable returns how many more destinations can fail before none is left, or all are used.
func (c *Cluster) dispensable() int {
	usable, all := 0, 0
	for _, grade := range c.grades() {
		if grade < gradeLeaving {
			usable++
		}
		if grade != gradeLeaving && grade != gradeNone {
			all++
		}
	}
	return usable - max(1, (all*c.panicPercent()+99)/100)
}

// hasReplaced reports whether others take the requests of a culprit.
func (r *roster) hasReplaced(c culprit) bool {
	used, exists := r.inUse[c.process]
	stays := used || (exists && c.needed)
	return r.serves && !stays
}

// windowSteps is the number of steps in which a breaker's window moves.
const windowSteps = 10

// tally counts failures by the step in which they were recorded. It covers one step more than the window, because gobreaker's steps
// begin at other times.
type tally map[int64]int

// sum forgets the failures before the window that ends with a step, and returns the number of the others.
func (t tally) sum(now int64) (n int) {
	for step, failures := range t {
		if step < now-windowSteps {
			delete(t, step)
		} else {
			n += failures
		}
	}
	return n
}

// ledger has the failures in a breaker's window or, unless the breaker is closed, those that have opened it.
type ledger struct {
	step time.Duration

	// mu guards the fields below. It is locked after the breaker's lock.
	mu        sync.Mutex
	roster    roster
	failures  map[culprit]tally
	dismissed tally
}

func newLedger(window time.Duration) *ledger {
	return &ledger{step: window / windowSteps, failures: map[culprit]tally{}, dismissed: tally{}}
}

func (l *ledger) now() int64 { return int64(clock.Elapsed() / l.step) }

// charge records a failure, and reports whether it counts.
func (l *ledger) charge(c culprit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.roster.checked && l.roster.hasReplaced(c) {
		return false
	}
	if l.failures[c] == nil {
		l.failures[c] = tally{}
	}
	l.failures[c][l.now()]++
	l.failures[c].sum(l.now()) // an open breaker never calls review
	return true
}

// follow dismisses the failures of the destinations that others have replaced. It reports whether those were the last ones.
func (l *ledger) follow(r roster) (cleared bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.roster = r
	for c, failures := range l.failures {
		if !r.hasReplaced(c) {
			continue
		}
		delete(l.failures, c)
		cleared = len(l.failures) == 0
		for step, n := range failures {
			l.dismissed[step] += n
		}
	}
	if !r.checked || l.dismissed.sum(l.now()) == 0 {
		clear(l.dismissed)
	}
	return cleared
}

// reset is for a breaker that has closed, which clears its counts too.
func (l *ledger) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.failures)
	clear(l.dismissed)
}

// Healthy destinations fail now and then. Their failures don't end the wait for an ejection while there are at most
// maxStrays, and at most one in strayShare of all.
const (
	maxStrays  = 9
	strayShare = 4
)

// review implements breaker.Review.
func (l *ledger) review() (dismissed int, contained bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	maps.DeleteFunc(l.failures, func(_ culprit, t tally) bool { return t.sum(now) == 0 })
	total := 0
	var ejectable []int
	for c, failures := range l.failures {
		total += failures.sum(now)
		if c.ejectable && !c.needed {
			ejectable = append(ejectable, failures.sum(now))
		}
	}
	slices.Sort(ejectable)
	slices.Reverse(ejectable)
	strays := total
	for i, n := range ejectable {
		if i < l.roster.removable || n <= l.roster.backupAfter {
			strays -= n
		}
	}
	return l.dismissed.sum(now), total > 0 && strays <= min(maxStrays, total/strayShare)
}
