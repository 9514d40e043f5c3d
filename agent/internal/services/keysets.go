package services

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/internal/calls"
	"grapevine/agent/jwks"
	"grapevine/gateway/keyset"
	"grapevine/internal/peer"
)

// keySetService keeps the public keys of token issuers up to date.
func (s *Set) keySetService() service {
	o := jwks.Options{Name: s.o.Name, Store: s.o.Store, Gateway: s.gateway, Propose: s.env.Propose, Logger: s.o.Logger}
	if s.cluster != nil {
		o.Cluster = s.cluster
	}
	s.Keys = jwks.New(o)
	return service{
		name: KeySets, run: s.Keys.Run, alarms: s.providerAlarms, metrics: []prometheus.Collector{keyMetrics{s.Keys}},
		register: func(r *peer.Router) { calls.KeySet.Register(r, s.Keys.Answer) },
	}
}

// refreshKeys implements keyset.Refresh.
func (s *Set) refreshKeys(ctx context.Context, provider string) (*keyset.Document, error) {
	if !s.started.Load() {
		return nil, peer.ErrStarting
	}
	return s.Keys.Refresh(ctx, provider)
}

// providerAlarms describes the providers whose keys can't be fetched.
func (s *Set) providerAlarms() (alarms []string) {
	for _, p := range s.Keys.Problems() {
		alarms = append(alarms, fmt.Sprintf("provider %s: its keys can't be fetched since %s: %s", p.Provider, p.Since.Format(time.RFC3339), p.Error))
	}
	return alarms
}

// keyMetrics collects the metrics about the keys of token issuers.
type keyMetrics struct{ manager *jwks.Manager }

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
