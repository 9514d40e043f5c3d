package keysetservice

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/service"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
)

// This file connects the Manager to a node and its cluster.

// Call asks the leader about keys. The provider decides the result, so read-only edges may make it.
var Call = peer.Post[Request, Response]("/node/keyset").OfLeader().FromReadOnly()

// NewService returns the service that keeps the public keys of token issuers up to date, and its manager.
func NewService(n *service.Node, g Gateway) (*Manager, service.Service) {
	o := Options{Name: n.Name, Store: n.Store, Gateway: g, Propose: n.Propose, Clock: n.Clock, Logger: n.Logger}
	if n.Cluster != nil {
		o.Cluster = nodeCluster{n.Cluster, n.Peers}
	}
	m := New(o)
	Call.Serve(n.Router, m.Answer)
	return m, service.Service{Run: m.Run, Alarms: func() finding.Alarms { return alarms(m) }, Metrics: []prometheus.Collector{keyMetrics{m}}}
}

// nodeCluster implements Cluster.
type nodeCluster struct {
	service.Cluster
	peers peer.Cluster
}

func (c nodeCluster) AskKeys(ctx context.Context, q Request) (Response, error) {
	return Call.AskLeader(ctx, c.peers, q)
}

// alarms describes the providers whose keys can't be fetched.
func alarms(m *Manager) (alarms finding.Alarms) {
	for _, p := range m.Problems() {
		f := alarms.Add(finding.ProviderFailing, "provider %s: its keys can't be fetched since %s: %s", p.Provider, p.Since.Format(time.RFC3339), p.Error)
		f.Subject, f.Since = p.Provider, p.Since
	}
	return alarms
}

// keyMetrics collects the metrics about the keys of token issuers.
type keyMetrics struct{ manager *Manager }

var failingKeys = prometheus.NewDesc("grapevine_provider_keys_failing_seconds",
	"How long the public keys of a provider in gateway/config/auth can't be fetched. There is no series for a provider without problems. `agent status` has the reasons.", []string{"provider"}, nil)

// Describe implements prometheus.Collector.
func (keyMetrics) Describe(to chan<- *prometheus.Desc) { to <- failingKeys }

// Collect implements prometheus.Collector.
func (m keyMetrics) Collect(to chan<- prometheus.Metric) {
	for _, p := range m.manager.Problems() {
		to <- prometheus.MustNewConstMetric(failingKeys, prometheus.GaugeValue, time.Since(p.Since).Seconds(), p.Provider)
	}
}
