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
}

// begin starts an announcement. The announcement takes effect when the container's previous announcement has ended.
func (w *watcher) begin(t *tracked, config settings) *announcement {
	live, end := context.WithCancel(context.Background())
	a := &announcement{config: config, end: end, done: make(chan struct{})}
	a.drained, a.drain = context.WithCancel(live)
	previous, log := t.live, t.log
	w.announced.Go(func() {
		defer close(a.done)
		defer end()
		if previous != nil {
			<-previous.done
			a.refusal = previous.refusal
		}
		a.keep(live, w.Announce, log)
	})
	return a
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
// the agent refuses the announcement.
func (a *announcement) keep(live context.Context, shared announce.Config, log *slog.Logger) {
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
		return
	}
	a.refusal = ""
	select {
	case <-announcer.Done(): // the announcer has logged the reason
	case <-a.drained.Done():
		ctx, cancel := context.WithTimeout(live, cmp.Or(shared.Drain, announce.DefaultDrain))
		defer cancel()
		if _, err := announcer.Drain(ctx); err != nil && live.Err() == nil {
			log.Warn("not all gateways have confirmed the drain; withdrawing the container", "err", err)
		}
	}
	_ = announcer.Close() // Close only returns errors of its own drain, which is disabled
}
