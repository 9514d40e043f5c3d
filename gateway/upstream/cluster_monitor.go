package upstream

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/queue"
)

// clusterMonitor tracks the live clusters with the same id, and updates their destination sets when a destination's health
// changes.
type clusterMonitor struct {
	id      string
	logger  *slog.Logger
	metrics *clusterMetrics
	health  *health.Group
	queue   atomic.Pointer[queue.Queue] // the latest that the id has had, or nil

	// mu guards the fields below.
	mu        sync.Mutex
	live      []*Cluster
	rampTimer *time.Timer // nil while no weight is ramping up
	panics    bool
	closed    bool
}

func (c *Cluster) members() []*health.Member {
	members := make([]*health.Member, 0, len(c.destinations))
	for _, d := range c.destinations {
		if d.pool.unreachable == nil {
			members = append(members, d.health)
		}
	}
	return members
}

func (r *clusterMonitor) enter(c *Cluster) {
	r.mu.Lock()
	r.live = append(r.live, c)
	r.mu.Unlock()
	c.list(1)
	if c.watched.Active {
		c.setCheckTargets()
	}
	r.health.Enter(*c.watched, c.members())
}

// setCheckTargets gives each destination its own headers. A route's backends and announced instances can be in one group,
// and must not get the same secrets.
func (c *Cluster) setCheckTargets() {
	for _, d := range c.destinations {
		if d.pool.unreachable != nil {
			continue
		}
		target := health.Target{Headers: c.checkHeaders}
		if d.instance != nil {
			target.Scope = d.instance.Host.Qualify("")
		}
		if d.checked != d.pool {
			target.Address = string(d.checked.key.address)
		}
		d.health.SetTarget(target, d.checked.dial)
	}
}

func (r *clusterMonitor) leave(c *Cluster) {
	r.health.Leave(c.members())
	c.list(-1)
	r.mu.Lock()
	r.live = slices.DeleteFunc(r.live, func(other *Cluster) bool { return other == c })
	isReplaced := replaced(r.live, c)
	r.mu.Unlock()
	// A cluster that replaced c has a current destination set already, but a breaker must learn how many members are left.
	if !isReplaced || c.breaker != nil {
		r.selectDestinations()
	}
}

// clusters returns the live clusters that have a destination set.
func (r *clusterMonitor) clusters() []*Cluster {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.live), func(c *Cluster) bool { return c.destinationSet.Load() == nil })
}

// replaced reports whether one of the clusters in later replaces c.
func replaced(later []*Cluster, c *Cluster) bool {
	return slices.ContainsFunc(later, func(other *Cluster) bool { return other.Planned.Named == c.Planned.Named })
}

// close stops the health checks permanently.
func (r *clusterMonitor) close() {
	r.health.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.rampTimer != nil {
		r.rampTimer.Stop()
	}
}

// selectDestinations updates the destination sets of all clusters that have not been replaced. It is called after each change of a
// destination's health, and while weights ramp up.
func (r *clusterMonitor) selectDestinations() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, panics, step := time.Now(), false, time.Duration(0)
	var judged []*Cluster
	for i, c := range r.live {
		if replaced(r.live[i+1:], c) {
			continue
		}
		l := c.selectDestinations(now)
		c.destinationSet.Store(l)
		if c.breaker != nil {
			judged = append(judged, c)
		}
		panics = panics || l.panics
		if l.rampingUp {
			step = time.Duration(c.Planned.Policy.SlowStart) / slowStartSteps
		}
	}
	if judged != nil {
		judged[len(judged)-1].breaker.follow(newRoster(judged, r.health))
	}
	r.logPanic(panics)
	r.scheduleNext(step)
	if q := r.queue.Load(); q != nil {
		q.Changed()
	}
}

// scheduleNext schedules the next update while weights ramp up. A step of 0 means that no weight is ramping up.
func (r *clusterMonitor) scheduleNext(step time.Duration) {
	switch {
	case step == 0 || r.closed:
		if r.rampTimer != nil {
			r.rampTimer.Stop()
			r.rampTimer = nil
		}
	case r.rampTimer == nil:
		r.rampTimer = time.AfterFunc(step, r.selectDestinations)
	default:
		r.rampTimer.Reset(step)
	}
}

func (r *clusterMonitor) logPanic(panics bool) {
	if panics == r.panics {
		return
	}
	r.panics = panics
	r.metrics.panics(panics)
	if panics {
		r.logger.Warn("too few destinations are healthy: all are used", "cluster", r.id)
	} else {
		r.logger.Info("enough destinations are healthy again", "cluster", r.id)
	}
}
