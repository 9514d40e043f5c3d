package maintenance

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/telemetry/metric"
)

// The metrics of a maintenance exist from its start, while it is switched on. The metrics for its start and end exist
// only until it ends. All of them are computed at each scrape, because no event marks the end of a maintenance.
var (
	maintenanceStart = maintenanceDesc("start_timestamp_seconds", "Start time of a maintenance. by is its author, scope is all, node or planned, and cluster is empty for the whole gateway.", "by")
	maintenanceEnd   = maintenanceDesc("end_timestamp_seconds", "Time at which a maintenance ends automatically. Absent if it doesn't.")
	maintenanceAway  = maintenanceDesc("turned_away_total", "Requests refused by a maintenance. Absent when it is switched off.")
	maintenanceEnded = maintenanceDesc("ended_total", "Requests and connections ended after a maintenance's grace period. Absent when it is switched off.")
)

func maintenanceDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("grapevine_maintenance_"+name, help, append([]string{"cluster", "scope"}, labels...), nil)
}

// Collector returns the metrics of the maintenances.
func (m *State) Collector() prometheus.Collector {
	return metric.Computed{Descs: []*prometheus.Desc{maintenanceStart, maintenanceEnd, maintenanceAway, maintenanceEnded}, Send: m.collect}
}

func (m *State) collect(ch chan<- prometheus.Metric) {
	for _, m := range m.windows.Load().Statuses() {
		if m.State == Planned {
			continue
		}
		if m.From != nil { // its cluster can have another maintenance on all nodes
			m.Scope = Planned
		}
		send := func(desc *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(desc, kind, value, append([]string{m.Cluster, m.Scope}, labels...)...)
		}
		if m.State == On {
			send(maintenanceStart, prometheus.GaugeValue, seconds(m.Since), m.By)
		}
		if m.State == On && m.Until != nil {
			send(maintenanceEnd, prometheus.GaugeValue, seconds(*m.Until))
		}
		send(maintenanceAway, prometheus.CounterValue, float64(m.TurnedAway))
		send(maintenanceEnded, prometheus.CounterValue, float64(m.Ended))
	}
}

func seconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
