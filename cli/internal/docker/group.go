package docker

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/announce"
	"grapevine/gateway/tunnel/localproxy"
)

// group has the announcers of a container's routes, which stop together.
type group struct {
	log     *slog.Logger
	whole   context.Context // ends with its parent, or when any announcer ends
	cancel  context.CancelFunc
	members []member
}

type member struct {
	*announce.Announcer
	route string
}

func newGroup(parent context.Context, log *slog.Logger) *group {
	g := &group{log: log}
	g.whole, g.cancel = context.WithCancel(parent)
	return g
}

// inStartOrder puts the routes with the most access rules first, so that a more open one doesn't get their requests meanwhile. If a
// route was refused, it is tried before those that have as many rules or fewer.
func inStartOrder(routes []settings, refused string) []settings {
	priority := func(s settings) int {
		rules := len(s.Claims)
		if s.RequireAuth || len(s.Claims) > 0 {
			rules += 2
		}
		if len(s.Endpoints) > 0 {
			rules++
		}
		if s.AllowAnonymous {
			rules--
		}
		if s.Route == refused {
			return 2*rules + 1
		}
		return 2 * rules
	}
	return slices.SortedStableFunc(slices.Values(routes), func(a, b settings) int { return cmp.Compare(priority(b), priority(a)) })
}

// start announces a route, and waits until the agent has accepted it or g.whole has ended.
func (g *group) start(live context.Context, route settings, shared announce.Config) error {
	config := route.Config
	if origin, err := url.Parse(config.Address); err == nil && route.tunnel {
		config.Address, config.Tunnel = "", localproxy.New(origin, config.Route, g.log)
	}
	config.Agent = shared.Agent
	config.TLS = shared.TLS
	config.Token = shared.Token
	config.FindToken = shared.FindToken
	config.Logger = g.log
	config.Drain = -1 // Close must not drain a container that has died
	pending, accepted := context.WithCancel(g.whole)
	defer accepted()
	config.OnChange = func(s announce.Status) {
		if route.OnChange != nil {
			route.OnChange(s)
		}
		if s.State == announce.Ended {
			g.cancel()
		} else if s.State != announce.Connecting {
			accepted()
		}
	}
	announcer, err := announce.Start(live, config)
	if err != nil {
		return err
	}
	g.members = append(g.members, member{announcer, config.Route})
	<-pending.Done()
	return nil
}

func (g *group) setUnready(unready bool) error {
	for _, m := range g.members {
		if err := m.SetUnready(g.whole, unready); err != nil {
			return err
		}
	}
	return nil
}

// endedRoute returns the id of a route that the agent has ended, or "".
func (g *group) endedRoute() string {
	for _, m := range g.members {
		if m.Err() != nil {
			return m.route
		}
	}
	return ""
}

// stop drains all routes before it withdraws any, so that none gets the requests of another. With the timeout 0, it waits
// as long as announce.Config.Drain does by default.
func (g *group) stop(live context.Context, timeout time.Duration, exitStatus *atomic.Pointer[int]) {
	defer g.cancel()
	ctx := live
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(live, timeout)
		defer cancel()
	}
	var drains sync.WaitGroup
	for _, m := range g.members {
		if m.Err() != nil || live.Err() != nil { // the announcer has logged the reason, or the container has died
			continue
		}
		drains.Go(func() {
			if _, err := m.Drain(ctx); err != nil && live.Err() == nil {
				g.log.Warn("not all gateways have confirmed the drain; withdrawing the container", "err", err, "route", m.route)
			}
		})
	}
	drains.Wait()
	for _, m := range slices.Backward(g.members) {
		if status := exitStatus.Load(); status != nil && live.Err() != nil {
			m.CloseAfterExit(*status)
		}
		_ = m.Close() // Close only returns errors of its own drain, which is disabled
	}
}
