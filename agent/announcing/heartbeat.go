package announcing

import (
	"fmt"
	"time"

	"grapevine/gateway/spec"
)

// Statuses of an instance, as in spec.Instance.
const (
	statusHealthy   = "healthy"
	statusDegraded  = "degraded"
	statusUnhealthy = "unhealthy"
	statusDraining  = "draining"
)

const defaultHeartbeat = 10 * time.Second

// An instance without heartbeats is degraded after twice their interval, and unhealthy after three times,
// because a single heartbeat may be late or lost.
const (
	degradedAfter  = 2
	unhealthyAfter = 3
)

// initialStatus returns the health that an instance has announced. Any other status, such as draining, counts as healthy.
func initialStatus(i spec.Instance) string {
	switch i.Status {
	case statusDegraded, statusUnhealthy:
		return i.Status
	}
	return statusHealthy
}

// heartbeatMonitor monitors the heartbeats of a lease, after the first one.
type heartbeatMonitor struct {
	begun bool
	last  time.Time
	timer *time.Timer
}

// beat records a heartbeat. status says whether it has reported the instance's health. The first such heartbeat starts the
// monitoring.
func (p *heartbeatMonitor) beat(l *Lease, status bool) {
	p.last = time.Now()
	if !p.begun && !status {
		return
	}
	p.begun = true
	p.stop()
	p.timer = time.AfterFunc(degradedAfter*l.interval(), l.missHeartbeat)
}

func (p *heartbeatMonitor) stop() {
	if p.timer != nil {
		p.timer.Stop()
	}
}

// missHeartbeat runs when the monitor's timer fires. It marks the instance as degraded, and at its second run as unhealthy.
func (l *Lease) missHeartbeat() {
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	silent := time.Since(l.monitor.last)
	if l.ended || silent < degradedAfter*l.interval() {
		return // a heartbeat came in the meantime
	}
	reason := fmt.Sprintf("no heartbeat for %s, expected every %s", silent.Round(time.Millisecond), l.interval())
	status := statusUnhealthy
	if silent < unhealthyAfter*l.interval() {
		l.monitor.timer = time.AfterFunc(unhealthyAfter*l.interval()-silent, l.missHeartbeat)
		if status = statusDegraded; l.reported == statusUnhealthy {
			return // the instance has reported a worse status itself
		}
	}
	if err := l.setStatus(status, reason); err != nil {
		l.logger().Error("an instance's status is not announced", "err", err)
	}
}
