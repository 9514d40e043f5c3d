package discoveryservice

import (
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// NewService returns the service that watches what clusters discover. See Options for open and refuses.
func NewService(n *gatewaynode.Node, open func(name string) (Source, error), refuses func(netip.AddrPort) bool) service.Service {
	w := New(Options{
		Node: kv.OwnerID(n.ID), Store: n.Store, Open: open, Gateways: func() []kv.OwnerID { return gatewayIDs(n.Peers) }, Refuses: refuses, Logger: n.Logger,
	})
	if n.ReadOnly() { // other nodes would accept no list from it
		return service.Service{HandOver: w.Stop}
	}
	var last *gateway.Table
	return service.Service{
		Run: w.Run, HandOver: w.Stop, Alarms: w.alarms, Problems: w.lastingProblems, Metrics: []prometheus.Collector{discoveryMetrics{w}},
		OnSwap: func() {
			t := n.Gateway.Table()
			// In this order, a service that both versions need in turn is never without a cluster, and keeps its watch.
			if t.IsCanary() {
				w.watchBaseline(t, n.Store.View())
			}
			for id, d := range t.Discoveries(last) {
				w.SetCluster(id, d)
			}
			if !t.IsCanary() && last != nil && last.IsCanary() {
				w.SetBaseline(nil)
			}
			last = t
		},
	}
}

// watchBaseline tells the watcher what the clusters of a canary discover on the other nodes.
func (w *Watcher) watchBaseline(t *gateway.Table, view kv.View) {
	services := map[string]*spec.Discover{}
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
	w.SetBaseline(services)
}

// gatewayIDs returns the live gateways that may watch a source. peers is nil without a cluster.
func gatewayIDs(peers peer.Cluster) (ids []kv.OwnerID) {
	if peers == nil {
		return nil
	}
	nodes, _ := peers.Gateways()
	for id := range nodes {
		if member, _ := peers.Member(id); !member.ReadOnly {
			ids = append(ids, kv.OwnerID(id))
		}
	}
	return ids
}

// maxDiscoveryAlarms limits the alarms of each source, whose failure can affect thousands of clusters.
const maxDiscoveryAlarms = 5

func (w *Watcher) alarms() finding.Alarms {
	return append(
		summarizeDiscovery(w.Problems(), finding.DiscoveryFailing, "cluster %s can't discover its instances: %s", "in all, %d clusters can't discover their instances"),
		summarizeDiscovery(w.Skipped(), finding.DiscoverySkipped, "cluster %s has unusable entries in its source: %s", "in all, %d clusters have unusable entries in their sources")...)
}

// summarizeDiscovery returns alarms in the format one for the first problems, and in the format all if there are more.
func summarizeDiscovery(problems []Problem, kind finding.Kind, one, all string) (alarms finding.Alarms) {
	counts := map[string]int{}
	for _, p := range problems {
		counts[p.Source]++
		if counts[p.Source] <= maxDiscoveryAlarms {
			alarms.Add(kind, one, p.Cluster, p.Reason).Subject = p.Cluster
		}
	}
	if len(problems) > len(alarms) {
		alarms.Add(kind, all, len(problems))
	}
	return alarms
}

func (w *Watcher) lastingProblems() (problems []events.Problem) {
	for _, p := range w.Problems() {
		if p.Lasting {
			problems = append(problems, events.Problem{Kind: events.DiscoveryFailed, Subject: events.Subject{Cluster: p.Cluster}, Reason: p.Reason})
		}
	}
	return problems
}

// discoveryMetrics collects the metrics about sources that fail.
type discoveryMetrics struct{ watcher *Watcher }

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
