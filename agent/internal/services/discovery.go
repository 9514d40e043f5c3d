package services

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/discovery/discoveryservice"
	"grapevine/internal/feature/rollout"
	"grapevine/kv"
)

// discoveryService watches the services that clusters discover.
func (s *Set) discoveryService() service {
	s.discovery = discoveryservice.New(discoveryservice.Options{
		Node: kv.OwnerID(s.o.ID), Store: s.o.Store, Open: s.env.OpenSource, Gateways: s.gatewayIDs, Refuses: s.env.IsNamedListener, Logger: s.o.Logger,
	})
	if s.readOnly() { // other nodes would accept no list from it
		return service{}
	}
	var last *gateway.Table
	return service{
		name: Discovery, run: s.discovery.Run, alarms: s.discoveryAlarms, metrics: []prometheus.Collector{discoveryMetrics{s.discovery}},
		onTable: func(t *gateway.Table) {
			// In this order, a service that both versions need in turn is never without a cluster, and keeps its watch.
			if t.IsCanary() {
				s.watchBaseline(t)
			}
			for id, d := range t.Discoveries(last) {
				s.discovery.SetCluster(id, d)
			}
			if !t.IsCanary() && last != nil && last.IsCanary() {
				s.discovery.SetBaseline(nil)
			}
			last = t
		},
	}
}

// watchBaseline tells the watcher what the clusters of a canary discover on the other nodes.
func (s *Set) watchBaseline(t *gateway.Table) {
	view, services := s.o.Store.View(), map[string]*spec.Discover{}
	canary := rollout.Canary.Read(view)
	if canary == nil { // the next table follows
		return
	}
	for _, key := range canary.Keys() {
		if !kv.Under(plan.ClusterPrefix, key) {
			continue
		}
		stored, _ := view.Get(key)
		if c, ok := t.ValueInEffect(string(key), stored.Value).(*spec.Cluster); ok && c.Discover != nil {
			services[plan.IDOf(string(key))] = c.Discover
		}
	}
	s.discovery.SetBaseline(services)
}

// StopDiscovery leaves the sources and the Kubernetes controller to other nodes.
func (s *Set) StopDiscovery() {
	if s.controller != nil {
		s.controller.Stop()
	}
	if s.discovery != nil {
		s.discovery.Stop()
	}
}

func (s *Set) gatewayIDs() (ids []kv.OwnerID) {
	if s.cluster == nil {
		return nil
	}
	nodes, _ := s.cluster.Gateways()
	for _, node := range nodes {
		if !s.cluster.IsReadOnly(node.ID) {
			ids = append(ids, kv.OwnerID(node.ID))
		}
	}
	return ids
}

// maxDiscoveryAlarms limits the alarms of each source, whose failure can affect thousands of clusters.
const maxDiscoveryAlarms = 5

func (s *Set) discoveryAlarms() []string {
	return append(
		summarizeDiscovery(s.discovery.Problems(), "cluster %s can't discover its instances: %s", "in all, %d clusters can't discover their instances"),
		summarizeDiscovery(s.discovery.Skipped(), "cluster %s has unusable entries in its source: %s", "in all, %d clusters have unusable entries in their sources")...)
}

// summarizeDiscovery returns alarms in the format one for the first problems, and in the format all if there are more.
func summarizeDiscovery(problems []discoveryservice.Problem, one, all string) (alarms []string) {
	counts := map[string]int{}
	for _, p := range problems {
		if counts[p.Source]++; counts[p.Source] <= maxDiscoveryAlarms {
			alarms = append(alarms, fmt.Sprintf(one, p.Cluster, p.Reason))
		}
	}
	if len(problems) > len(alarms) {
		alarms = append(alarms, fmt.Sprintf(all, len(problems)))
	}
	return alarms
}

func (s *Set) discoveryProblems() (problems []events.Problem) {
	for _, p := range s.discovery.Problems() {
		if p.Lasting {
			problems = append(problems, events.Problem{Kind: events.DiscoveryFailed, Subject: events.Subject{Cluster: p.Cluster}, Reason: p.Reason})
		}
	}
	return problems
}

// discoveryMetrics collects the metrics about sources that fail.
type discoveryMetrics struct{ watcher *discoveryservice.Watcher }

var (
	failingDiscoveries = prometheus.NewDesc("grapevine_discovery_failing_clusters",
		"Clusters for which no node has the current list of a source. There is no series for a source without problems. `agent status` has the reasons.", []string{"source"}, nil)
	discoveredListAge = prometheus.NewDesc("grapevine_discovery_list_age_seconds",
		"Age of the oldest list that the failing clusters of a source serve; 0 if they have none.", []string{"source"}, nil)
)

// Describe implements prometheus.Collector.
func (discoveryMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- failingDiscoveries
	to <- discoveredListAge
}

// Collect implements prometheus.Collector.
func (m discoveryMetrics) Collect(to chan<- prometheus.Metric) {
	counts, ages := map[string]float64{}, map[string]float64{}
	for _, p := range m.watcher.Problems() {
		counts[p.Source]++
		ages[p.Source] = max(ages[p.Source], p.Age.Seconds())
	}
	for source, n := range counts {
		to <- prometheus.MustNewConstMetric(failingDiscoveries, prometheus.GaugeValue, n, source)
		to <- prometheus.MustNewConstMetric(discoveredListAge, prometheus.GaugeValue, ages[source], source)
	}
}
