// Package services lists the work that a node does beside serving requests, and connects it to the gateway and the
// cluster. Agents and simulated nodes use the same list.
package services

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/acme"
	"grapevine/agent/cluster"
	"grapevine/agent/events"
	"grapevine/agent/jwks"
	"grapevine/agent/secrets"
	"grapevine/agent/stats"
	"grapevine/agent/tracing"
	"grapevine/agent/tunnel"
	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/replay"
	"grapevine/internal/base/clock"
	"grapevine/internal/feature/discovery/discoveryservice"
	"grapevine/internal/feature/kubernetes/controller"
	"grapevine/internal/feature/purge"
	"grapevine/internal/feature/review"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/feature/tail"
	"grapevine/internal/peer"
	"grapevine/kv"
)

// list returns the services of this node. A new service needs its own file and an entry here.
func (s *Set) list() []service {
	list := []service{s.revisionService(), s.tunnelService(), s.statsService(), s.tailService(), s.eventService(), s.purgeService(), s.reviewService()}
	if s.gateway != nil {
		list = append(list, s.acmeService(), s.keySetService(), s.sessionService(), s.ticketService(), s.maintenanceService(), s.tracingService(), s.usageService(),
			s.discoveryService(), s.controllerService(), s.rolloutService(), s.invalidationService())
	}
	return list
}

// service is work that a node does beside serving requests. All fields are optional.
type service struct {
	name string
	// run works until ctx is done. An error stops the node.
	run     func(ctx context.Context) error
	metrics []prometheus.Collector
	// alarms returns the problems that need an operator.
	alarms func() []string
	// onTable is called with the live table, and then with each new one. It must not block.
	onTable func(*gateway.Table)
	// register adds the handlers for calls of other nodes. It is not called on a node without a cluster.
	register func(*peer.Router)
}

// Options describe the node.
type Options struct {
	ID, Name, Version string
	Store             *kv.Store
	Secrets           *secrets.Box
	Logger            *slog.Logger
	// Now returns the time of the node's wall clock. Nil: time.Now. Simulations set it.
	Now func() time.Time
}

// Environment is what the services need of a node whose listeners are open. The functions are required.
type Environment struct {
	Propose func(context.Context, kv.Txn) (kv.Result, error)
	// Check validates a write. Only a node without a cluster needs it.
	Check func(current, candidate kv.View) error
	// Report returns the node's statistics without its traffic.
	Report func() stats.NodeReport
	// CertificateProblems returns the certificate files that can't be used.
	CertificateProblems func() []certs.Problem
	// HTTPS and DNSCommand: see acme.Options.
	HTTPS      net.Addr
	DNSCommand string
	EventsFile string
	// UsageFile keeps the counts of rate limits across restarts; "": they are only in memory.
	UsageFile string
	// OpenSource and IsNamedListener: see Open and Refuses in discoveryservice.Options.
	OpenSource      func(name string) (discoveryservice.Source, error)
	IsNamedListener func(netip.AddrPort) bool
	// Controller is nil unless the node runs the Kubernetes controller.
	Controller *controller.Settings
}

// Set is the services of one node. Call NewGateway and NewCluster if the node has these parts, then Start, and run
// the Runners. To stop, call StopDiscovery and StopEvents before the cluster is closed, cancel the Runners, and call
// StopTracing.
type Set struct {
	Clock    *clock.Clock
	Tunnels  *tunnel.Hub
	Rollouts *rolloutservice.Decider
	// Start sets these fields. Keys is nil without a gateway.
	Keys   *jwks.Manager
	Stats  *stats.Collector
	Tail   *tail.Collector
	Events *events.Recorder
	Purges *purge.Spreader

	o          Options
	env        Environment
	gateway    *gateway.Gateway // nil if the node runs none
	cluster    *cluster.Node    // nil if the node is in none
	acme       *acme.Manager
	discovery  *discoveryservice.Watcher // nil without a gateway
	controller *controller.Controller    // nil if it is off
	tracing    *tracing.Exporter
	services   []service
	// started is set when no field changes any more. The gateway may call its hooks earlier.
	started    atomic.Bool
	stopEvents func(context.Context)
	// invalidator is nil without a gateway or a cluster. The service for purges closes it.
	invalidator *purge.Invalidator
	departed    review.Departures
}

// New returns the services of a node. They do nothing until Start.
func New(o Options) (s *Set, err error) {
	s = &Set{o: o, Clock: clock.New(o.Now)}
	s.Rollouts = s.newDecider()
	s.Tunnels, err = tunnel.New(tunnel.Options{Node: kv.OwnerID(o.ID), Store: o.Store, DialNode: s.dialRelay, Logger: o.Logger, OnlyHTTP2: s.onlyHTTP2})
	return s, err
}

// NewGateway returns a gateway for the node's store, with the hooks of the services added to o.
func (s *Set) NewGateway(o gateway.Options) *gateway.Gateway {
	s.tracing = tracing.New(tracing.Options{ID: s.o.ID, Name: s.o.Name, Version: s.o.Version, Logger: s.o.Logger})
	o.Source, o.Keeper, o.Secrets, o.Logger, o.Sample = s.o.Store, s.o.Store, s.o.Secrets, s.o.Logger, new(replay.Sample)
	o.RefreshKeys, o.Spans, o.Tunnels, o.NodeID, o.Now = s.refreshKeys, s.tracing.Add, s.Tunnels, s.o.ID, s.Clock.Now
	onSwap := o.OnSwap
	o.OnSwap = func(t *gateway.Table) {
		if onSwap != nil {
			onSwap(t)
		}
		if s.started.Load() {
			s.useTable(t)
		}
	}
	s.gateway = gateway.New(o)
	return s.gateway
}

// ClusterOptions returns the options for NewCluster that describe the node and its gateway.
func (s *Set) ClusterOptions() cluster.Options {
	o := cluster.Options{
		ID: s.o.ID, Name: s.o.Name, Version: s.o.Version, Store: s.o.Store, Secrets: s.o.Secrets, Logger: s.o.Logger, Relay: s.Tunnels.Relay,
		Clock: s.Clock,
	}
	if s.gateway != nil {
		o.Check, o.Amend, o.Gateway, o.OnKeys = s.gateway.Check, s.Rollouts.Amend, s.gateway, s.reopenSecrets
	}
	return o
}

// NewCluster returns the node's part in its cluster. Until Start, other nodes get peer.ErrStarting from the services.
func (s *Set) NewCluster(o cluster.Options) (_ *cluster.Node, err error) {
	s.cluster, err = cluster.New(o)
	return s.cluster, err
}

// Start creates the services, and lets other nodes call them. The gateway must have a table, and must not run yet.
func (s *Set) Start(env Environment) {
	s.env = env
	s.env.Propose = func(ctx context.Context, t kv.Txn) (kv.Result, error) {
		t.At = s.Clock.Now()
		return env.Propose(ctx, t)
	}
	s.services = s.list()
	s.started.Store(true)
	if s.gateway != nil {
		s.useTable(s.gateway.Table())
	}
	for _, service := range s.services {
		if service.register != nil && s.cluster != nil {
			service.register(s.cluster.Router())
		}
	}
}

func (s *Set) useTable(t *gateway.Table) {
	for _, service := range s.services {
		if service.onTable != nil {
			service.onTable(t)
		}
	}
}

// Runners returns the functions that the node must run, each in its own goroutine.
func (s *Set) Runners() (runners []func(context.Context) error) {
	for _, service := range s.services {
		if service.run != nil {
			runners = append(runners, service.run)
		}
	}
	return runners
}

// Metrics returns the metrics of all services.
func (s *Set) Metrics() (metrics []prometheus.Collector) {
	for _, service := range s.services {
		metrics = append(metrics, service.metrics...)
	}
	return metrics
}

// Names for Alarms.
const (
	ACME       = "ACME"
	KeySets    = "key sets"
	Discovery  = "discovery"
	Controller = "controller"
)

// Alarms returns the alarms of the named services, or of all if there are no names.
func (s *Set) Alarms(names ...string) (alarms []string) {
	for _, service := range s.services {
		if service.alarms != nil && (names == nil || slices.Contains(names, service.name)) {
			alarms = append(alarms, service.alarms()...)
		}
	}
	return alarms
}

// leads reports whether this node leads its cluster, or is in none.
func (s *Set) leads() bool { return s.cluster == nil || s.cluster.Leads() }

// readOnly reports whether this node is a read-only edge.
func (s *Set) readOnly() bool { return s.cluster != nil && s.cluster.ReadOnly() }

// knowsTime reports whether Clock shows the cluster's time.
func (s *Set) knowsTime() bool { return s.cluster == nil || s.cluster.KnowsTime() }

// passed reports whether data that expired at t may be deleted.
func (s *Set) passed(t time.Time) bool { return s.knowsTime() && s.Clock.Passed(t) }

// counterOf returns a counter without labels that reads its value from a function.
func counterOf(name, help string, value func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}
