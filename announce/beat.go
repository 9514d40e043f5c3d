package announce

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// SetStatus sets the health of the instance. The health is reported immediately, with each later heartbeat, and with
// later announcements. SetStatus does not block.
func (a *Announcer) SetStatus(health Health) error {
	switch health {
	case Healthy, Degraded, Unhealthy:
	default:
		return fmt.Errorf("announce: status %q: is not healthy, degraded or unhealthy", health)
	}
	a.mu.Lock()
	a.health, a.beats = health, true
	a.mu.Unlock()
	a.beatNow()
	return nil
}

// SetWeight sets the instance's share of the requests, relative to the other instances. With 0 it gets none. The
// weight also applies to later announcements. SetWeight does not block.
func (a *Announcer) SetWeight(weight int) error {
	if weight < 0 {
		return fmt.Errorf("announce: weight %d: must not be negative", weight)
	}
	a.mu.Lock()
	a.weight = &weight
	a.mu.Unlock()
	a.beatNow()
	return nil
}

// beatNow makes the function beat send a heartbeat without waiting for its interval.
func (a *Announcer) beatNow() {
	select {
	case a.kick <- struct{}{}:
	default: // a heartbeat is already due, and will contain the latest values
	}
}

// heartbeat is the body of PATCH /v1/announce/{lease}.
type heartbeat struct {
	Status    Health   `json:"status,omitempty"`
	Weight    *int     `json:"weight,omitempty"`
	InFlight  *int     `json:"inFlight,omitempty"`
	ErrorRate *float64 `json:"errorRate,omitempty"`
	Unready   *bool    `json:"unready,omitempty"`
	Resume    bool     `json:"resume,omitempty"`

	ExitStatus  *int   `json:"exitStatus,omitempty"`
	FailedTrial string `json:"failedTrial,omitempty"`
	PassedTrial bool   `json:"passedTrial,omitempty"`
}

// beat sends heartbeats until the lease ends. Errors are only logged: if the agent is gone, the lease ends too.
func (a *Announcer) beat(l *lease) {
	interval := cmp.Or(a.config.Heartbeat, DefaultHeartbeat)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	if a.isBeating() { // heartbeats start again with each announcement
		a.beatNow()
	}
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-a.kick:
		case <-ticker.C:
			if !a.isBeating() {
				continue
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), attempt)
		err := l.call(ctx, "PATCH", "", a.heartbeat(), nil)
		cancel()
		if err != nil && l.ctx.Err() == nil {
			a.log.Warn("a heartbeat failed", "err", err)
		}
	}
}

// isBeating reports whether the instance sends heartbeats at regular intervals.
func (a *Announcer) isBeating() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.beats
}

func (a *Announcer) heartbeat() heartbeat {
	var beat heartbeat
	a.mu.Lock()
	beat.Weight = a.weight
	if a.beats {
		beat.Status = cmp.Or(a.health, Healthy)
	}
	a.mu.Unlock()
	if a.config.Load != nil {
		load := a.config.Load()
		beat.InFlight, beat.ErrorRate = &load.InFlight, &load.ErrorRate
	}
	return beat
}
