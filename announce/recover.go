package announce

import (
	"errors"
	"math/rand/v2"
	"time"

	"grapevine/internal/base/reach"
)

// hurriedPause is the maximum pause between attempts while the instance drains, because its process is about to
// exit.
const hurriedPause = 200 * time.Millisecond

// reconnectWindow is how long the pauses stay short after a tunnel was lost. Gateways hold the instance's requests
// for this time.
const reconnectWindow = 15 * time.Second

// nextAgent returns the address for the next attempt: Config.Agent and each of Config.Fallbacks in turn.
func (a *Announcer) nextAgent() string {
	agents := append([]string{a.config.Agent}, a.config.Fallbacks...)
	a.attempts++
	return agents[(a.attempts-1)%len(agents)]
}

// restartError means that the agent is restarting. It keeps its instances during the restart.
type restartError struct{ reason string }

func (e *restartError) Error() string { return "the agent restarts: " + e.reason }

// pause waits before the next attempt. It returns false if the announcement was closed meanwhile.
func (a *Announcer) pause() bool {
	pause := a.backoff.Pause()
	if a.tunnel != nil && time.Since(a.lostAt) < reconnectWindow {
		pause = min(pause, hurriedPause+rand.N(hurriedPause))
	}
	for {
		a.mu.Lock()
		draining, changed := a.draining, a.changed
		a.mu.Unlock()
		if draining {
			pause = min(pause, hurriedPause)
			changed = nil
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
			return true
		case <-changed:
			timer.Stop()
		case <-a.life.Done():
			timer.Stop()
			return false
		}
	}
}

// givesUp reports whether err ends the announcement.
func (a *Announcer) givesUp(err error) bool {
	mayPass := errors.As(err, new(retryError)) || errors.As(err, new(*RefusedError))
	if mayPass && a.config.Retry {
		return false
	}
	return isFinal(err)
}

// forget records that no gateway knows the instance any more, so that there is nothing to drain.
func (a *Announcer) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = false
	a.signal()
}

// rejected records a withdrawal or a refusal after which run tries again.
func (a *Announcer) rejected(err error) {
	a.forget()
	if err.Error() != a.refusal {
		a.refusal = err.Error()
		a.log.Error("the instance is not announced; trying again", "instance", a.Status().Instance, "err", err)
	}
}

// lost records a lost connection or a failed attempt. Only run calls it.
func (a *Announcer) lost(err error) {
	suppressed, log := a.outage.Lost()
	if isFinal(err) {
		a.rejected(err)
		return
	}
	if !log {
		return
	}
	if errors.As(err, new(*restartError)) {
		a.log.Info("waiting for the agent", "err", err, "suppressed", suppressed)
	} else {
		a.log.Warn("the agent can't be reached; trying again", "err", err, "suppressed", suppressed)
	}
}

// found records an established connection. Only run calls it.
func (a *Announcer) found(instance string, p reach.Address) {
	if attempts, log := a.outage.Over(); log || a.refusal != "" {
		a.log.Info("announced", "instance", instance, "agent", p.String(), "attempts", attempts)
	}
	a.refusal = ""
}
