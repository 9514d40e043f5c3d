package upstream

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/shortage"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/tunnel"
	"grapevine/gateway/upstream/balance"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/queue"
	"grapevine/gateway/upstream/resolver"
	"grapevine/gateway/upstream/tlsclient"
	"grapevine/gateway/upstream/unixsock"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// Options configure a Registry. The fields mean the same as in gateway.Options. Logger is required, and Source
// if there are Peers.
type Options struct {
	Logger          *slog.Logger
	Region          string
	NeighborRegions []string
	Resolver        resolver.Resolver
	Tunnels         tunnel.Dialer
	Peers           Peers
	Source          Source
	SocketRoots     []string
	Labels          *metric.Labels      // of clusters; nil: the default number
	HideVariables   func(string) string // for the texts that other nodes get; may be nil
	Starvation      *sleep.Starvation   // may be nil
	// MayMove reports whether a waiting request may move to a newer version of its cluster. It may be nil.
	MayMove func(from, to *plan.Cluster) bool
	// MayDeliver reports whether a held request meets the requirements for another target. It is required with announced routes.
	MayDeliver func(x *exchange.Exchange, r *plan.Route, to *plan.Cluster, target []byte) bool
	// FindMove returns the live version of a route and its cluster, if only the cluster has changed. It is required with a Maintenance.
	FindMove func(*plan.Route) (*plan.Route, *Cluster)
	// AwaitTable returns when the clusters of the latest table are settled. It is required with a Maintenance.
	AwaitTable func()
}

// Registry builds and releases clusters. It has what successive tables share: the connections to each address, and the
// state of each cluster id. They are kept while a live cluster uses them.
type Registry struct {
	// Health checks the destinations of all clusters. The owner must run its method Run.
	Health *health.Monitor
	// Queues has the queues of all clusters.
	Queues *queue.Set
	// Maintenance must be set before the first request. If it is nil, there is never one.
	Maintenance Maintenance
	// Sockets connects to unix sockets.
	Sockets *unixsock.Dialer
	// Reserve has the idle connections of clients, which give way to dials.
	Reserve shortage.Reserve

	o Options
	// stopping ends the attempts that no client waits for, see EndAbandoned.
	stopping  context.Context
	stop      context.CancelFunc
	metrics   *metrics
	protected protected
	plain     *net.Dialer // refuses the protected address
	// withBreaker has the live clusters with a circuit breaker as its keys. It can be read without a lock.
	withBreaker sync.Map
	// breakersChanged is notified when withBreaker or the state of a breaker has changed.
	breakersChanged notify.Signal
	isolated        atomic.Pointer[isolation] // nil while Isolate is off
	// withNotAllowed is the same for clusters with a socket outside the socket roots.
	withNotAllowed sync.Map
	// withLimiter is the same for clusters with adaptive concurrency.
	withLimiter sync.Map
	// unchecked is the health of all destinations that this node can never connect to. It is in no cluster's group.
	unchecked *health.Member
	unlisted  unlisted
	orphans   orphans

	// mu guards the fields below, and the reference counts of pools and states. It is held for one cluster at a time,
	// so that a request that builds a Lazy doesn't wait for a whole table.
	mu         sync.Mutex
	pools      map[poolKey]*pool
	states     map[string]*clusterState
	lastHealth *health.Policy // of the cluster that was built last
	late       []*Cluster     // the clusters that have started after their removal, until releaseLate
	closed     bool
	defaults   *liveDefaults
}

// NewRegistry returns a Registry without clusters.
func NewRegistry(o Options) *Registry {
	if o.Resolver == nil {
		o.Resolver = resolver.System{}
	}
	if o.Labels == nil {
		o.Labels = metric.NewLabels(0, func(int) {})
	}
	r := &Registry{
		Health: health.NewMonitor(o.Logger, newPeerHealth(o.Peers, o.Source, o.HideVariables)), o: o, metrics: newMetrics(o.Labels),
		Queues: queue.NewSet(o.Logger), pools: map[poolKey]*pool{}, states: map[string]*clusterState{}, defaults: new(liveDefaults),
	}
	r.stopping, r.stop = context.WithCancel(context.Background())
	r.plain, r.Sockets = r.protected.dialer(), unixsock.NewDialer(o.SocketRoots)
	r.Health.IsMaintained, r.Health.Starvation = r.isMaintained, o.Starvation
	r.unchecked = r.Health.NewGroup("", func() {}).Member("", nil)
	return r
}

// Build returns a live cluster of a plan. It takes over the state of before, which may be nil. The caller must pass the
// cluster to Settle.
func (r *Registry) Build(p *plan.Plan, planned *plan.Cluster, before *Cluster) *Cluster {
	r.mu.Lock()
	defer r.mu.Unlock()
	live := r.newCluster(planned)
	live.countChange(before)
	staysIdle := false
	if before != nil && before.removeDelayed() {
		staysIdle = slices.Equal(before.Planned.Destinations, planned.Destinations)
		before = nil
	}
	if r.mayDelay(planned, staysIdle) {
		live.delay.registry = r
		return live
	}
	r.equip(live, before)
	live.checkHeaders = p.CheckHeaders(planned)
	live.subsets = newSubsets(planned, p.Settings, before)
	secret := p.View.Head().EpochID
	live.affinity = newAffinity(live, secret[:])
	live.destinationSet.Store(live.selectDestinations(time.Now()))
	live.breaker = newClusterBreaker(live, r.o.Logger, &r.breakersChanged)
	live.limiter = newLimiter(live, before)
	live.queue = r.queueFor(live)
	return live
}

// Settle starts the clusters of a table that has gone live, and releases those that only the previous table had.
// Requests in flight keep what they use.
func (r *Registry) Settle(added, removed []*Cluster) {
	for _, c := range added {
		if c.delay.registry != nil { // start counts it
			continue
		}
		r.mu.Lock()
		r.count(c, 1)
		r.mu.Unlock()
		c.state.monitor.enter(c)
		r.noteNotAllowed(c, removed)
		if c.limiter != nil {
			r.withLimiter.Store(c, nil)
		}
		if c.breaker != nil {
			r.withBreaker.Store(c, nil)
			r.breakersChanged.Notify()
		}
	}
	for _, c := range removed {
		r.mu.Lock()
		unused := c.removeDelayed()
		r.mu.Unlock()
		if unused {
			continue
		}
		c.state.monitor.leave(c)
		if _, had := r.withBreaker.LoadAndDelete(c); had {
			r.breakersChanged.Notify()
		}
		r.withNotAllowed.Delete(c)
		r.withLimiter.Delete(c)
		r.mu.Lock()
		r.count(c, -1)
		r.mu.Unlock()
	}
	r.releaseLate()
	r.unlisted.dropIdle()
}

// Close ends the health checks and closes the idle connections.
func (r *Registry) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, state := range r.states {
		state.monitor.close()
	}
	r.Health.Close()
	for _, pool := range r.pools {
		pool.retire()
	}
}

// IsHealthy reports whether this node has seen a destination of a cluster work. If address is empty, it reports whether any
// destination has served its last request successfully.
func (r *Registry) IsHealthy(id, address string) bool {
	r.mu.Lock()
	state := r.states[id]
	r.mu.Unlock()
	return state != nil && state.monitor.health.IsHealthy(address)
}

// OpenBreakers returns the ids of the clusters whose circuit breaker is open or half-open on this node. An id may be
// repeated.
func (r *Registry) OpenBreakers() (clusters []string) {
	for key := range r.withBreaker.Range {
		if c := key.(*Cluster); c.breaker.Tripped() {
			clusters = append(clusters, c.ID)
		}
	}
	return clusters
}

// pool returns the connections to an address. The caller holds r.mu.
func (r *Registry) pool(address spec.Address, settings *tlsclient.Settings, http2 string, socket socketAccess) *pool {
	key := newPoolKey(address, settings, http2, socket)
	p := r.pools[key]
	if p == nil {
		p = r.newPool(key, settings)
		r.pools[key] = p
	}
	return p
}

// destinationsWith returns the number of live destinations that use a pool.
func (r *Registry) destinationsWith(p *pool) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int(p.refs)
}

// state returns the state for a cluster id. If both a named cluster and a route's backends have this id, they
// share it. The caller holds r.mu.
func (r *Registry) state(id string) *clusterState {
	s := r.states[id]
	if s == nil {
		s = r.newState(id)
		r.states[id] = s
	}
	return s
}

func (r *Registry) newState(id string) *clusterState {
	s := &clusterState{metrics: r.metrics.cluster(id)}
	s.turn.First().Store(balance.FirstTurn())
	s.monitor = &clusterMonitor{id: id, logger: r.o.Logger, metrics: s.metrics}
	s.monitor.health = r.Health.NewGroup(id, s.monitor.selectDestinations)
	return s
}

// count adds n to the reference counts of everything that a cluster uses. The caller holds r.mu.
func (r *Registry) count(c *Cluster, n int32) {
	if c.state.refs += n; c.state.refs == 0 {
		delete(r.states, c.ID)
		c.state.metrics.drop()
		r.Queues.Drop(c.state.monitor.queue.Load())
	}
	for _, d := range c.destinations {
		if d.orphan == nil {
			d.pool.vouched.Add(n)
			d.checked.vouched.Add(n)
		}
		r.countPool(d.pool, n)
		if d.checked != d.pool {
			r.countPool(d.checked, n)
		}
	}
}

func (r *Registry) countPool(p *pool, n int32) {
	p.refs += n
	if p.refs == 0 {
		delete(r.pools, p.key)
		p.retire()
	}
}
