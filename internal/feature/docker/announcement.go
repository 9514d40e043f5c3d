package docker

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"

	"grapevine/announce"
	"grapevine/internal/base/localproxy"
)

// announcement is one announcement of a container. Its goroutine ends after a call to drain or end, or when the agent
// refuses the announcement.
type announcement struct {
	config  settings        // without the settings that all announcements share
	drained context.Context // ends when drain or end is called
	drain   context.CancelFunc
	end     context.CancelFunc
	done    chan struct{}
	refusal string // why the agent refused the announcement; may only be read after done is closed

	health chan bool // capacity 1: the latest health of the container, until the goroutine has read it
}

// begin starts an announcement. The announcement takes effect when the container's previous announcement has ended.
func (w *watcher) begin(t *tracked, config settings) *announcement {
	live, end := context.WithCancel(context.Background())
	a := &announcement{config: config, end: end, done: make(chan struct{}), health: make(chan bool, 1)}
	a.drained, a.drain = context.WithCancel(live)
	previous, log := t.live, t.log
	w.announced.Go(func() {
		defer close(a.done)
		defer end()
		if previous != nil {
			<-previous.done
			a.refusal = previous.refusal
		}
		for again := true; again; {
			sick := a.keep(live, w.Announce, log)
			again = sick && a.awaitHealth(true, nil)
		}
	})
	return a
}

// setHealth doesn't block. Only the watcher's goroutine may call it.
func (a *announcement) setHealth(healthy bool) {
	select {
	case <-a.health:
	default:
	}
	a.health <- healthy
}

// awaitHealth returns false if the announcement is drained or ended is closed before the container has this health.
func (a *announcement) awaitHealth(wanted bool, ended <-chan struct{}) bool {
	for {
		select {
		case healthy := <-a.health:
			if healthy == wanted {
				return true
			}
		case <-ended:
			return false
		case <-a.drained.Done():
			return false
		}
	}
}

// reportHealth passes the container's health on until the announcement is drained or ends. It returns true earlier if the
// container is unhealthy, and the agent is too old to keep it.
func (a *announcement) reportHealth(announcer *announce.Announcer, log *slog.Logger) (sick bool) {
	for healthy := false; a.awaitHealth(healthy, announcer.Done()); healthy = !healthy {
		if err := announcer.SetUnready(a.drained, !healthy); err != nil {
			log.Info("the agent has not accepted the container's health; withdrawing the container", "err", err)
			return !healthy
		}
		log.Info("the container's health has changed", "healthy", healthy)
	}
	return false
}

// isKept reports whether the announcement is still in progress and is not being drained.
func (a *announcement) isKept() bool {
	select {
	case <-a.done:
		return false
	default:
		return a.drained.Err() == nil
	}
}

// keep announces the container. It returns when the announcement has been drained, when the context live ends, or when
// the agent refuses the announcement. sick is the result of reportHealth.
func (a *announcement) keep(live context.Context, shared announce.Config, log *slog.Logger) (sick bool) {
	config := a.config.Config
	if origin, err := url.Parse(config.Address); err == nil && a.config.tunnel {
		config.Address, config.Tunnel = "", localproxy.New(origin, config.Route, log)
	}
	config.Agent, config.TLS, config.Token, config.Logger = shared.Agent, shared.TLS, shared.Token, log
	config.Drain = -1 // Close must not drain a container that has died
	announcer, err := announce.Start(live, config)
	if err != nil {
		if refusal := err.Error(); live.Err() == nil && refusal != a.refusal {
			log.Error("the container is not announced", "err", err)
			a.refusal = refusal
		}
		return false
	}
	a.refusal = ""
	sick = a.reportHealth(announcer, log)
	select {
	case <-announcer.Done(): // the announcer has logged the reason
	default:
		ctx, cancel := context.WithTimeout(live, cmp.Or(shared.Drain, announce.DefaultDrain))
		defer cancel()
		if _, err := announcer.Drain(ctx); err != nil && live.Err() == nil {
			log.Warn("not all gateways have confirmed the drain; withdrawing the container", "err", err)
		}
	}
	_ = announcer.Close() // Close only returns errors of its own drain, which is disabled
	return sick
}
