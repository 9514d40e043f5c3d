package agent

import (
	"context"
	"errors"
	"net/http"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/listeners"
	"grapevine/internal/base/notify"
)

// serversTimeout limits the wait for API requests, for all listeners together. Watches have ended by then. A write without a
// quorum needs its whole time limit before it gets an error.
const serversTimeout = api.DefaultBound + time.Second

const (
	// eventsTimeout is the longest time that a stopping agent waits for webhooks and for the nodes that store the events.
	eventsTimeout = 3 * time.Second
	// tracingTimeout is the longest time that a stopping agent waits for the collector to accept the last spans.
	tracingTimeout = 2 * time.Second
)

// shutdown stops everything in an order in which no request or write is lost. Force ends each wait early.
func (a *Agent) shutdown(t *tasks, grace time.Duration) error {
	var errs []error

	// First report that the node is not ready, while it still accepts requests, so that load balancers notice.
	if a.gateway != nil {
		a.draining.Store(true)
		a.gateway.Drain()
	}
	a.tellStopping(grace)
	a.logger.Info("agent is stopping", "grace", grace.String(), "drain", a.config.Drain.String())

	// Then wait, so that load balancers and clients notice.
	if a.proxy != nil {
		a.proxy.GiveNotice(a.forced, grace)
	}

	// Then stop accepting, and finish the requests in progress. Announced instances are kept for the next start.
	errs = append(errs, a.stopServing())

	// Leave the sources to other nodes only now, because this may be the only node that is configured for them.
	a.services.HandOver()

	// Stop the API after the proxy, so that operators can see what the node waits for. First end watches,
	// which would never end otherwise; their last event contains the reason.
	a.api.Close()
	over := time.Now().Add(serversTimeout)
	for name, server := range a.servers {
		errs = append(errs, a.stop(name, server, time.Until(over)))
	}

	// Stop the events before the cluster, so that the next leader knows which ones were sent.
	a.within(eventsTimeout, a.services.StopEvents)

	// Stop the cluster after the API, whose last writes may still be in progress.
	errs = append(errs, a.closeCluster(leaderTimeout))

	// Stop the compiler after the API, because a write in progress waits until its routing table is compiled. Stop the
	// access log and the tracing after all requests have ended, so that they record every request.
	t.node.stop()
	t.proxy.stop()
	a.within(tracingTimeout, a.services.StopTracing)
	t.stopLogging()
	t.node.Wait()
	t.proxy.Wait()

	// Close connections to backends, the store and the lock last, when nothing uses them any more.
	errs = append(errs, a.release())
	if err := errors.Join(errs...); err != nil {
		return err
	}
	a.logger.Info("agent has stopped")
	return nil
}

// stopServing stops the proxy, if the node has one, and then ends the leases.
func (a *Agent) stopServing() (err error) {
	over := time.Now().Add(a.config.Drain)
	if a.proxy != nil && a.config.Manager != nil {
		stopOld := func() { a.within(a.config.Drain, a.config.predecessor().Stop) } // systemd waits for an old process too
		return a.proxy.StopWithStandIn(a.forced, stopOld, func() { a.closeLeases(over) })
	}
	if a.proxy != nil {
		err = a.proxy.Stop(a.forced, a.keepSubscriptions)
	}
	a.closeLeases(over)
	return err
}

// minRelayed is the least time for the requests that other nodes have sent through this node's tunnels. They arrive until
// the proxy has stopped.
const minRelayed = 5 * time.Second

// closeLeases ends the leases, and waits until over for the requests that other nodes have sent through their tunnels.
func (a *Agent) closeLeases(over time.Time) {
	ctx, cancel := a.untilForced(max(time.Until(over), min(minRelayed, a.config.Drain)))
	defer cancel()
	leaving := notify.IsClosed(a.left)
	a.services.Tunnels.Shutdown(ctx, leaving, a.leases.Close)
}

const leaderTimeout = 5 * time.Second

// closeCluster stops the node's part in its cluster. A leader first transfers leadership.
func (a *Agent) closeCluster(bound time.Duration) error {
	if a.cluster == nil {
		return nil
	}
	ctx, cancel := a.untilForced(bound)
	defer cancel()
	return a.cluster.Close(ctx)
}

// stop closes a server's listener and waits for its requests, up to bound. Then it closes their connections.
func (a *Agent) stop(name string, server *http.Server, bound time.Duration) error {
	ctx, cancel := a.untilForced(bound)
	defer cancel()
	err := server.Shutdown(ctx)
	if err == nil || ctx.Err() == nil {
		return err
	}
	return errors.Join(listeners.Aborted(name), server.Close())
}

// within calls stop with a context that is done after d, or when Force is called.
func (a *Agent) within(d time.Duration, stop func(context.Context)) {
	ctx, cancel := a.untilForced(d)
	defer cancel()
	stop(ctx)
}

// untilForced returns a context that is done after d, or when Force is called.
func (a *Agent) untilForced(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(a.forced, d)
}

// release releases everything that Open has acquired.
func (a *Agent) release() error {
	var errs []error
	if a.listeners != nil {
		errs = append(errs, a.listeners.close())
	}
	if a.named != nil {
		errs = append(errs, a.named.Close())
	}
	// Only if Open has failed; otherwise it is closed already.
	errs = append(errs, a.closeCluster(0))
	if a.gateway != nil {
		a.gateway.Close()
	}
	// Close the store before the lock is released, so that the next agent finds a closed store.
	if a.store != nil {
		errs = append(errs, a.store.Close())
	}
	if a.dir != nil {
		errs = append(errs, a.dir.close())
	}
	return errors.Join(errs...)
}
