package docker

import (
	"context"
	"log/slog"
	"sync/atomic"

	"grapevine/announce"
)

// announcement is one announcement of a container's routes. Its goroutine ends after a call to drain or end, or when the agent
// refuses the announcement.
type announcement struct {
	routes  []settings      // without the settings that all announcements share
	drained context.Context // ends when drain or end is called
	drain   context.CancelFunc
	end     context.CancelFunc
	done    chan struct{}
	refusal string // why the agent refused the announcement; may only be read after done is closed
	// refusedRoute is the id of the route that the agent has refused or withdrawn. It is read like refusal.
	refusedRoute string

	starting bool      // the container has only placeholders until it is healthy
	health   chan bool // capacity 1: the latest health of the container, until the goroutine has read it
	// exitStatus is nil unless the container has been seen to exit.
	exitStatus atomic.Pointer[int]
}

// begin starts an announcement. The announcement takes effect when the container's previous announcement has ended.
func (w *watcher) begin(t *tracked, routes []settings) *announcement {
	live, end := context.WithCancel(context.Background())
	a := &announcement{routes: routes, end: end, done: make(chan struct{}), health: make(chan bool, 1)}
	a.drained, a.drain = context.WithCancel(live)
	a.starting = !t.last.isHealthy()
	previous, log := t.live, t.log
	w.announced.Go(func() {
		defer close(a.done)
		defer end()
		if previous != nil {
			<-previous.done
			a.refusal, a.refusedRoute = previous.refusal, previous.refusedRoute
		}
		a.keep(live, w.Announce, log)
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

// reportHealth passes the container's health on until the announcement is drained or ends.
func (a *announcement) reportHealth(g *group, log *slog.Logger) {
	for healthy := false; a.awaitHealth(healthy, g.whole.Done()); healthy = !healthy {
		if err := g.setUnready(!healthy); err != nil {
			log.Info("the agent has not accepted the container's health; withdrawing the container", "err", err)
			return
		}
		log.Info("the container's health has changed", "healthy", healthy)
	}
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
	g := newGroup(a.drained, log)
	defer g.stop(live, shared.Drain, &a.exitStatus)
	routes := inStartOrder(a.routes, a.refusedRoute)
	if a.starting {
		for i, route := range routes {
			config := shared
			config.Route, config.Hosts, config.Path = route.Route, route.Hosts, route.Path
			placeholder := announce.StartPlaceholder(config)
			routes[i].OnChange = placeholder.OnChange
			defer func() { placeholder.End(a.drained.Err() != nil && live.Err() == nil) }()
		}
		if !a.awaitHealth(true, nil) {
			return
		}
	}
	for _, route := range routes {
		if err := g.start(live, route, shared); err != nil {
			if refusal := err.Error(); live.Err() == nil && refusal != a.refusal {
				log.Error("the container is not announced", "err", err, "route", route.Route)
				a.refusal = refusal
			}
			a.refusedRoute = route.Route
			return
		}
		if g.whole.Err() != nil {
			break
		}
	}
	a.refusal = ""
	a.reportHealth(g, log)
	a.refusedRoute = g.endedRoute()
}
