package upstream

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync/atomic"

	"grapevine/gateway/limit"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/adaptive"
	"grapevine/gateway/upstream/balance"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/percpu"
)

// Cluster is a live cluster of destinations.
type Cluster struct {
	ID      string
	Planned *plan.Cluster // its Policy includes the defaults

	written      *spec.Cluster // the policy without the defaults
	defaults     *liveDefaults
	registry     *Registry
	region       string   // of this node
	neighbors    []string // regions next to this node's
	subsets      *subsets // nil: every destination can get every request
	destinations []*Destination
	affinity     *affinity         // nil: disabled
	breaker      *clusterBreaker   // nil: no circuit breaker
	limiter      *adaptive.Limiter // nil: no adaptive concurrency
	queue        *queue.Queue      // nil: requests beyond a limit are refused
	state        *clusterState
	// destinationSet is the current selection of destinations by their health. Each request loads it once.
	destinationSet atomic.Pointer[destinationSet]
	watched        *health.Policy // shared with other clusters
	// checkHeaders are the headers of the cluster's active checks, with their secrets.
	checkHeaders string
	// byAddress maps addresses to destinations. The method at creates the map when it searches a long list
	// repeatedly.
	byAddress map[string]*Destination
	lookups   int
	delay     delay
	digest    atomic.Uint64 // 0 until policyDigest is called
	changes   uint64        // of the configuration, since the cluster was created
}

// Version identifies the cluster's configuration within this process. A configuration that returns after a change is
// a new version. Announced instances, the defaults, timeouts, health checks and limits are not a part of it.
func (c *Cluster) Version() uint64 { return c.policyDigest() + c.changes }

// countChange continues the count of the replaced cluster, which may be nil.
func (c *Cluster) countChange(before *Cluster) {
	if before == nil {
		return
	}
	c.changes = before.changes
	if c.written != before.written && c.policyDigest() != before.policyDigest() {
		c.changes++
	}
}

func (c *Cluster) policyDigest() uint64 {
	if c.digest.Load() == 0 {
		policy := *cmp.Or(c.written, c.Planned.Policy)
		policy.UseDefaults = nil
		policy.Meta, policy.Resilience = spec.Meta{}, nil
		policy.Health, policy.Queue = nil, nil
		policy.MaxConnections, policy.MaxConcurrent = 0, 0
		sum := sha256.Sum256(spec.Encode(&policy))
		c.digest.Store(binary.LittleEndian.Uint64(sum[:]) | 1)
	}
	return c.digest.Load()
}

// AffinityCookie returns the name of the cookie for session affinity, or "".
func (c *Cluster) AffinityCookie() string {
	if c.affinity == nil {
		return ""
	}
	return c.affinity.cookie
}

// newCluster returns a cluster without state and destinations. The caller holds r.mu.
func (r *Registry) newCluster(planned *plan.Cluster) *Cluster {
	return &Cluster{
		ID: planned.ID, Planned: r.defaults.apply(planned), written: planned.Policy, defaults: r.defaults,
		registry: r, region: r.o.Region, neighbors: r.o.NeighborRegions,
	}
}

// equip gives a cluster its state and its destinations. before is the replaced cluster, or nil. The caller holds r.mu.
func (r *Registry) equip(c, before *Cluster) {
	tls := tlsSettings(c.Planned)
	c.state, c.watched = r.state(c.ID), r.healthPolicy(c.Planned, tls.ID)
	c.destinations = r.newDestinations(c, before, &tls)
}

// healthPolicy returns the health policy of a cluster. Most clusters have the same, so they share it.
func (r *Registry) healthPolicy(c *plan.Cluster, tlsID string) *health.Policy {
	p := health.PolicyOf(c.Policy.Health)
	p.TLS, p.Check.HTTP2 = tlsID, c.Policy.HTTP2 == "on"
	if c.Layer == plan.LayerStatic && slices.ContainsFunc(c.Destinations, isSocket) {
		p.TLS += " in a file" // it connects by other rules than the clusters of the store, so they must not share checks
	}
	if c.Policy.RefuseLocal {
		p.TLS += " remote"
	}
	if last := r.lastHealth; last == nil || *last != p {
		r.lastHealth = new(p)
	}
	return r.lastHealth
}

// clusterState outlives changes of the cluster's configuration.
type clusterState struct {
	// turn counts picks. It determines the next destination. Under a heavy load, each processor takes its own turns.
	turn    turns
	metrics *clusterMetrics
	monitor *clusterMonitor
	// breaker is the live cluster's circuit breaker, or nil.
	breaker  atomic.Pointer[liveBreaker]
	inside   limit.Gates
	streams  atomic.Int64               // open WebSockets and event streams
	retrying limit.Gate                 // retries in flight
	debts    atomic.Pointer[retryDebts] // nil before the first retry, which most clusters never make
	held     limit.Gate                 // requests that wait for a destination, or for the end of a maintenance
	release  atomic.Pointer[release]    // nil except during and shortly after a maintenance with hold
	copies   limit.Gate                 // unfinished copies of requests
	refs     int32                      // number of live clusters with this state
	// unfinished counts the requests that were held or have joined a release, and have no response yet.
	unfinished atomic.Int32
	// maintained is set from the beginning of a maintenance until the first request after its end.
	maintained atomic.Bool
	// readStreams counts those of the streams that are in answer to reads.
	readStreams atomic.Int64
}

type turns = percpu.Shards[atomic.Uint64]

func newTurns() *turns {
	t := new(turns)
	t.First().Store(balance.FirstTurn())
	return t
}
