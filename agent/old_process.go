package agent

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"sync"
	"time"

	"grapevine/agent/cluster"
	"grapevine/gateway"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/systemd"
	"grapevine/internal/feature/restart"
)

const (
	// minNotice is the least time for which responses announce the end of their connections before a restart. The most is
	// ManagedGrace, because no load balancer needs to react.
	minNotice = 1500 * time.Millisecond
	// These limit the waits during which new connections wait too: for the requests on accepted connections to be counted,
	// for their connections through tunnels, and for requests to the API.
	admitTimeout = 300 * time.Millisecond
	dialsTimeout = 2 * time.Second
	apiTimeout   = 200 * time.Millisecond
	settlePoll   = 2 * time.Millisecond
)

// oldProcess implements restart.Node.
type oldProcess struct {
	*Agent
	tasks *tasks

	kept    copies
	standIn fronts
	// proxies is the usual front and the stand-in. It is empty without a gateway.
	proxies []fronts
	// stopping counts the servers that wait for their requests until abort is called.
	stopping sync.WaitGroup
	patience context.Context
	abort    context.CancelFunc
}

// handOver runs a restart. If released is false, the node still serves.
func (a *Agent) handOver(ctx context.Context, h *restart.Handover, t *tasks) (released bool, err error) {
	o := &oldProcess{Agent: a, tasks: t}
	o.patience, o.abort = a.untilForced(forever)
	defer o.abort()
	return h.Run(ctx, o)
}

const forever = time.Duration(1<<63 - 1)

func (o *oldProcess) Prepare(ctx context.Context) {
	o.restarting.Store(true)
	var preparing sync.WaitGroup
	defer preparing.Wait()
	if o.cluster != nil {
		preparing.Go(func() { o.within(leaderTimeout, o.cluster.PrepareRestart) })
	}
	if o.gateway != nil {
		o.front.CloseAfterResponses()
		o.named.CloseAfterResponses()
		sleep.For(ctx, min(max(o.settings.grace, minNotice), ManagedGrace))
	}
}

func (o *oldProcess) Resume() {
	o.restarting.Store(false)
	if o.cluster != nil {
		o.cluster.TellRestart()
	}
	if o.gateway != nil {
		o.front.KeepAfterResponses()
		o.named.KeepAfterResponses()
	}
}

func (o *oldProcess) Sockets() ([]*os.File, error) {
	if o.gateway == nil {
		return nil, nil
	}
	o.followsListeners.Store(false)
	sockets := append(o.named.Sockets(), systemd.Socket{Name: "http", Listener: o.listeners.http})
	if o.listeners.https != nil {
		sockets = append(sockets, systemd.Socket{Name: "https", Listener: o.listeners.https})
	}
	if o.http3 != nil {
		sockets = append(sockets, systemd.Socket{Name: "http3", Packets: o.listeners.http3})
	}
	return systemd.Files(sockets)
}

func (o *oldProcess) StopAccepting() (since time.Time) {
	o.reloading.Lock()
	o.handedOver.Store(true)
	o.reloading.Unlock()
	o.within(eventsTimeout, o.services.StopEvents)
	if o.gateway == nil {
		return time.Now()
	}
	// Two processes can't share the socket of HTTP/3.
	if o.http3 != nil && o.drain(o.http3, o.config.Drain, 0) != nil {
		o.logger.Warn(aborted("http3").Error())
	}
	o.kept = o.copySockets()
	o.standIn = o.newStandIn(o.kept)
	o.proxies = []fronts{{tcp: o.front, named: o.named}, o.standIn}
	since = time.Now()
	o.stopProxy(o.proxies[0])
	if n := settle(admitTimeout, func() int { return o.front.Unforwarded() + o.named.Unforwarded() }); n > 0 {
		o.logger.Info("some clients have not sent their requests yet, or download files; quotas won't count later requests", "connections", n)
	}
	settle(dialsTimeout, o.services.Tunnels.Dials)
	return since
}

// settle waits until count has returned 0 twice in a row, and returns its last result. It counts polls instead of time, so that
// a process that gets no CPU time doesn't give up early.
func settle(limit time.Duration, count func() int) (n int) {
	n = count()
	for range limit / settlePoll {
		time.Sleep(settlePoll)
		before := n
		n = count()
		if before == 0 && n == 0 {
			break
		}
	}
	return n
}

func (o *oldProcess) stopProxy(proxy fronts) {
	o.stopping.Go(func() {
		if err := proxy.Shutdown(o.patience); err != nil && o.patience.Err() != nil {
			o.logger.Warn(aborted("http").Error(), "err", proxy.Close())
		}
	})
}

func (o *oldProcess) Release() (state restart.State, keys int) {
	wasCurrent := o.waiting() == ""
	o.services.Tunnels.Linger(o.leases.Close)
	o.api.Close()
	over, cancel := context.WithCancel(context.Background())
	cancel()
	for _, server := range o.servers {
		_ = server.Shutdown(over) // it only closes the listener and the idle connections
	}
	settle(apiTimeout, func() int { return max(0, o.apiRequests.count()-1) }) // one is the request for this restart
	var errs []error
	if o.cluster != nil {
		o.within(apiTimeout, func(ctx context.Context) { errs = append(errs, o.cluster.CloseForRestart(ctx)) })
	}
	o.services.KeepTracing()
	o.tasks.node.stop()
	o.tasks.node.Wait()
	if o.gateway != nil {
		state.Memory = o.gateway.ForRestart().Memory()
		keys = o.gateway.Table().Len()
	}
	view := o.store.View()
	if wasCurrent {
		state.Rev = view.Rev().String()
	}
	state.Level = cluster.FeatureLevel
	if err := errors.Join(append(errs, o.store.Close(), o.dir.close())...); err != nil {
		o.logger.Error("the data directory was not closed cleanly", "err", err)
	}
	return state, max(keys, view.Len())
}

func (o *oldProcess) StandIn() {
	if o.gateway == nil {
		return
	}
	o.tasks.proxy.run(func(ctx context.Context) error { return o.gateway.EndOverdue(ctx, o.standIn) })
	o.serveStandIn(o.standIn, o.kept, &o.stopping)
}

// Recall implements gateway.Recaller.
func (o *oldProcess) Recall(match func(by any, client netip.Addr) bool) (n int) {
	for _, proxy := range o.proxies {
		n += proxy.Recall(match)
	}
	return n
}

func (o *oldProcess) Obey(orders restart.Orders) (r restart.Report) {
	if o.gateway != nil {
		r = o.gateway.ForRestart().Obey(orders, o.Recall)
	}
	for _, proxy := range o.proxies {
		r.Connections += proxy.tcp.Connections() + proxy.named.Connections()
	}
	r.Tunnels = o.services.Tunnels.Len()
	return r
}

func (o *oldProcess) Finish(ctx context.Context, unsubscribe <-chan time.Duration) {
	defer context.AfterFunc(ctx, o.abort)()
	if o.gateway != nil {
		o.stopProxy(o.standIn)
		o.kept.close()
		o.tasks.proxy.run(func(ctx context.Context) error {
			select {
			case spread := <-unsubscribe:
				gateway.EndSubscriptions(ctx, o, spread)
			case <-ctx.Done():
			}
			return nil
		})
		o.stopping.Wait()
		o.gateway.Close() // its idle connections would keep tunnels open
	}
	o.services.Tunnels.Finish(o.patience)
	for name, server := range o.servers {
		_ = o.stop(name, server, time.Second) // the command gets its response; other requests have lost their store
	}
	o.tasks.proxy.stop()
	o.within(tracingTimeout, o.services.StopTracing)
	o.tasks.stopLogging()
	o.tasks.proxy.Wait()
	o.logger.Info("the old process has finished")
}
