// Package service describes the work that a node does beside serving requests, and what that work may use of the node.
// Package agent/wiring lists all services.
package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/agent/secrets"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// Service is work that a node does beside serving requests. All fields are optional. The function that returns a Service also
// adds its calls to Node.Router.
type Service struct {
	// Run works until ctx is done. An error stops the node.
	Run func(ctx context.Context) error
	// HandOver leaves the work to other nodes. It is called when the proxy has stopped, before the node leaves its cluster.
	HandOver func()
	Metrics  []prometheus.Collector
	// Alarms returns the problems that need an operator, and Problems those that are recorded as events.
	Alarms   func() finding.Alarms
	Problems func() []events.Problem
	// Waiting returns why the gateway is not ready yet, or "". Every client can read the text.
	Waiting func() string
	// OnSwap is called for the live table, and then for each new one, before the next can follow. It must not block.
	OnSwap func()
}

// Node is what a service may use of its node. No field changes once the services are created.
type Node struct {
	ID, Name, Version string
	Store             *kv.Store
	Secrets           *secrets.Box
	Clock             *clock.Clock
	Logger            *slog.Logger
	// Propose executes a write with the cluster's time, and Check validates one as the leader does.
	Propose func(context.Context, kv.Txn) (kv.Result, error)
	Check   func(current, candidate kv.View) error
	// Cluster and Peers are nil if the node is in no cluster. Router is never nil.
	Cluster Cluster
	Peers   peer.Cluster
	Router  *peer.Router
}

// Cluster is the node's own state in its cluster. See cluster.Node.
type Cluster interface {
	Leads() bool
	ReadOnly() bool
	KnowsTime() bool
	CutOff() time.Duration
	Read(ctx context.Context) error
	AwaitOwned(ctx context.Context, owner kv.OwnerID)
}

// Leads reports whether this node leads its cluster, or is in none.
func (n *Node) Leads() bool { return n.Cluster == nil || n.Cluster.Leads() }

// ReadOnly reports whether this node is a read-only edge.
func (n *Node) ReadOnly() bool { return n.Cluster != nil && n.Cluster.ReadOnly() }

// IsDrained reports whether an operator has taken the host of a member out.
func (n *Node) IsDrained(id string) bool {
	if n.Peers == nil {
		return false
	}
	facts, _ := n.Peers.Facts(id)
	return facts.Drained
}

// KnowsTime reports whether Clock shows the cluster's time.
func (n *Node) KnowsTime() bool { return n.Cluster == nil || n.Cluster.KnowsTime() }

// Passed reports whether data that expired at t may be deleted.
func (n *Node) Passed(t time.Time) bool { return n.KnowsTime() && n.Clock.Passed(t) }

// Counter returns a counter without labels that reads its value from a function.
func Counter(name, help string, value func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

// Gauge returns a gauge without labels, which calls value for each scrape.
func Gauge(name, help string, value func() float64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}
