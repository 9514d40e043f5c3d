// Package docker announces the labelled containers of this host. It reads their labels, ports and health from the
// Docker Engine's API, and updates the announcements when the Engine reports an event.
package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"sync"
	"time"

	"grapevine/announce"
	"grapevine/gateway/discovery"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/userinput"
)

// resync is the interval at which all containers are read again. Announcements that the agent has refused are then
// tried again, because an operator may have removed the cause.
const resync = time.Minute

// hostEvery is the interval at which the host's address is checked, because the agent may restart at another one.
// Containers that could not be read are tried again as often.
const hostEvery = 5 * time.Second

// Config is the configuration of Run.
type Config struct {
	// Engine is the address of the Docker Engine, as in DOCKER_HOST. Empty means DefaultHost.
	Engine string
	// Network is the name of the Docker network in which gateways reach the containers. The label grapevine.network of
	// a container takes precedence. If neither is set, gateways use published ports.
	Network string
	// InContainer says that this process runs in a container, which changes the advice in errors.
	InContainer bool
	// Host returns the address at which other nodes reach published ports of this host. If there are no other nodes, it
	// returns a loopback address.
	Host func(context.Context) (string, error)
	// Announce contains the settings that all announcements share: Agent, TLS, Token, FindToken, Region, Drain and Logger.
	Announce announce.Config
}

// watcher is the state of one call of Run. Only Run's goroutine uses it.
type watcher struct {
	Config
	log        *slog.Logger
	engine     *engine
	outage     reach.Outage
	host       string
	containers map[string]*tracked // by id
	unread     map[string]error    // why the latest update of a container has failed, by id
	mentioned  map[string]bool     // the ids that mentionTraefik has logged
	announced  sync.WaitGroup
}

// tracked is a labelled container.
type tracked struct {
	log     *slog.Logger
	problem string        // the last problem that was logged
	stopped string        // StartedAt of the container when it received its stop signal; empty if it has not received a stop signal
	shares  bool          // it runs in the network of another container
	owner   string        // the id of that container, if it runs
	live    *announcement // the latest announcement; nil: none yet
	last    *container    // as it was last inspected
}

// Run announces the labelled containers until ctx ends. Then it drains and withdraws them. If the Engine or the agent
// can't be reached, Run keeps the announcements and tries again. It returns an error if the configuration is wrong or
// access to the Engine is denied.
func Run(ctx context.Context, config Config) error {
	engine, err := newEngine(config.Engine)
	if err != nil {
		return err
	}
	w := &watcher{Config: config, log: cmp.Or(config.Announce.Logger, slog.Default()), engine: engine, containers: map[string]*tracked{}}
	w.unread = map[string]error{}
	w.mentioned = map[string]bool{}
	defer w.announced.Wait()
	defer func() {
		for _, t := range w.containers {
			t.drain()
		}
	}()
	discovery.Follow(ctx, w.follow, func(failure error) (again bool) {
		if errors.Is(failure, os.ErrPermission) {
			err = failure
		} else if suppressed, log := w.outage.Lost(); log {
			w.log.Warn("containers can't be watched; trying again", "err", failure, "suppressed", suppressed)
		}
		return err == nil
	})
	return err
}

// follow handles events until the connection to the Engine fails.
func (w *watcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := w.findHost(ctx); err != nil {
		return err
	}
	if err := w.engine.negotiate(ctx); err != nil {
		return err
	}
	stream, err := w.engine.events(ctx) // requested before the list of containers, so that no change is missed
	if err != nil {
		return err
	}
	defer stream.Close()
	events, failed := make(chan event), make(chan error, 1)
	go func() { failed <- decode(ctx, stream, events) }()
	if err := w.sync(ctx); err != nil {
		return err
	}
	if attempts, log := w.outage.Over(); log {
		w.log.Info("watching containers", "docker", w.engine.host, "attempts", attempts)
	}
	again := time.NewTicker(resync)
	defer again.Stop()
	checkHost := time.NewTicker(hostEvery)
	defer checkHost.Stop()
	for {
		select {
		case e := <-events:
			w.handle(ctx, e)
		case <-checkHost.C:
			w.retry(ctx)
			err = w.followHost(ctx)
		case <-again.C:
			if err := w.findHost(ctx); err != nil {
				w.log.Warn("the address of this host may be outdated", "err", err)
			}
			err = w.sync(ctx)
		case err = <-failed:
			err = fmt.Errorf("docker at %s: the stream of events ended: %w", w.engine.host, err)
		case <-ctx.Done():
			return ctx.Err()
		}
		if err != nil {
			return err
		}
	}
}

func decode(ctx context.Context, stream io.Reader, events chan<- event) error {
	var next struct{ io.Reader } // is replaced for each event, because the stream as a whole has no limit
	for decoder := json.NewDecoder(&next); ; {
		next.Reader = userinput.Reader(stream, maxResponse)
		var e event
		if err := decoder.Decode(&e); err != nil {
			return err
		}
		select {
		case events <- e:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *watcher) findHost(ctx context.Context) error {
	host, err := w.Host(ctx)
	if err == nil {
		w.host = host
	}
	return err
}

// followHost announces the containers again if the host's address has changed.
func (w *watcher) followHost(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, time.Second) // events wait meanwhile
	defer cancel()
	before := w.host
	_ = w.findHost(limited) // the next resync logs a lasting failure
	if w.host == before {
		return nil
	}
	return w.sync(ctx)
}

// sync updates the announcements of all labelled containers, including containers that have stopped since the last
// update.
func (w *watcher) sync(ctx context.Context) error {
	all, err := w.engine.list(ctx)
	if err != nil {
		return err
	}
	ids := map[string]bool{}
	for _, c := range all {
		if isLabelled(c.Labels) || isOnlyForTraefik(c.Labels) {
			ids[c.ID] = true
		}
	}
	for id := range w.containers {
		ids[id] = true
	}
	maps.Copy(ids, w.mentioned)
	for id := range w.unread {
		ids[id] = true
	}
	for id := range ids {
		w.update(ctx, id, event{})
	}
	return nil
}

// retry updates the containers that could not be read. One for which the Engine hangs is left to the next resync, because
// events wait meanwhile.
func (w *watcher) retry(ctx context.Context) {
	for id, err := range w.unread {
		if !errors.Is(err, context.DeadlineExceeded) {
			w.update(ctx, id, event{})
		}
	}
}

// handle updates the container of an event, and those that may use its network.
func (w *watcher) handle(ctx context.Context, e event) {
	id := e.container()
	// A container joins its networks while it starts. Inspecting it would wait for that, and delay all other events.
	if e.Type != "network" || w.containers[id] != nil {
		w.update(ctx, id, e)
	}
	for other, t := range w.containers {
		if t.shares && (t.owner == id || t.owner == "" && e.Action == "start") {
			w.update(ctx, other, event{})
		}
	}
}

// update calls apply. A container that the Engine can't describe keeps its announcement, and doesn't stop the updates of
// the others. If the Engine itself has failed, the stream of events ends too.
func (w *watcher) update(ctx context.Context, id string, e event) {
	err := w.apply(ctx, id, e)
	if err == nil || ctx.Err() != nil {
		delete(w.unread, id)
		return
	}
	if w.unread[id] == nil {
		w.log.Warn("a container can't be read, so its announcement is unchanged; trying again", "id", id, "err", err)
	}
	w.unread[id] = err
}

// apply begins, changes or ends the announcement of a container, depending on the container's state. e is the event
// that caused the update, if any.
func (w *watcher) apply(ctx context.Context, id string, e event) error {
	c, err := w.engine.inspect(ctx, id)
	t := w.containers[id]
	if errors.Is(err, errNoContainer) {
		delete(w.mentioned, id)
		if t != nil {
			t.noteSignal(e)
			t.gone()
			delete(w.containers, id)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if !isLabelled(c.Config.Labels) {
		w.mentionTraefik(c)
		return nil
	}
	if t == nil {
		t = &tracked{}
		w.containers[id] = t
	}
	t.log = w.log.With("container", c.Name[min(len(c.Name), 1):])
	restarted := t.last != nil && t.last.State.StartedAt != c.State.StartedAt
	if restarted && !c.isHealthy() { // the new run has not been healthy, so it must not keep the lease
		t.gone()
	}
	t.last = c
	t.noteSignal(e)
	t.shares, t.owner = false, ""
	if c.State.Status != "running" && c.State.Status != "paused" {
		if t.live != nil {
			t.live.exitStatus.Store(c.State.ExitCode)
		}
		t.gone()
		return nil
	}
	if err := w.engine.findOwner(ctx, c); err != nil {
		return err
	}
	_, t.shares = c.sharesNetwork()
	if c.owner != nil {
		t.owner = c.owner.ID
	}
	routes, err := describeRoutes(c, w.host, w.Network)
	if w.InContainer {
		err = adviseNetwork(err, c)
	}
	t.report(err)
	if len(routes) == 0 || c.State.Status == "paused" || t.stopped == c.State.StartedAt {
		t.drain()
		return nil
	}
	if c.isHealthy() || t.live == nil || !t.live.isKept() {
		w.announce(t, routes)
	}
	t.live.setHealth(c.isHealthy())
	return nil
}

// noteSignal records whether the container has been told to stop.
func (t *tracked) noteSignal(e event) {
	switch {
	case e.Action == "kill" && t.last.stops(e.Actor.Attributes["signal"]) && !e.precedes(t.last):
		t.stopped = t.last.State.StartedAt
	case e.Action == "start": // the order of events holds even if the clock was set back
		t.stopped = ""
	}
}

// isHealthy reports whether the container is healthy or has no health check.
func (c *container) isHealthy() bool {
	h := c.State.Health
	return h == nil || h.Status == "" || h.Status == "none" || h.Status == "healthy"
}

// report logs why a container can't be announced, once for each reason.
func (t *tracked) report(err error) {
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	if problem != "" && problem != t.problem {
		t.log.Error("the container is not announced", "err", err)
	}
	t.problem = problem
}

// announce announces a container with this configuration, and ends the container's previous announcement. If the
// previous announcement is still in progress and has the same configuration, announce does nothing.
func (w *watcher) announce(t *tracked, routes []settings) {
	for i := range routes {
		routes[i].Region = cmp.Or(routes[i].Region, w.Announce.Region)
	}
	if t.live != nil && t.live.isKept() && reflect.DeepEqual(t.live.routes, routes) {
		return
	}
	t.withdraw()
	t.live = w.begin(t, routes)
}

// drain makes gateways stop using a container. The container is withdrawn when no gateway uses it any more, or when the
// time limit has passed. drain doesn't wait for this.
func (t *tracked) drain() {
	if t.live != nil {
		t.live.drain()
	}
}

// gone withdraws a container that has stopped. After a stop signal, it is drained first, however quickly it has exited:
// gateways regard a service that ends without a drain as down.
func (t *tracked) gone() {
	if t.stopped == t.last.State.StartedAt {
		t.drain()
		return
	}
	if t.live != nil && t.live.isKept() {
		t.log.Info("withdrawn, because the container has stopped", "route", t.live.routes[0].Route)
	}
	t.withdraw()
}

// withdraw withdraws a container at once.
func (t *tracked) withdraw() {
	if t.live != nil {
		t.live.end()
	}
}
