package outageservice

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/base/xslices"
)

const maxSeries = 100

var startDesc = prometheus.NewDesc("grapevine_outage_start_timestamp_seconds",
	"When each of the 100 newest outages began. The subject is gateway, route:ID or host:NAME; gateway is 0 without an outage. Each node reports the whole cluster's outages.", []string{"subject"}, nil)

// startTimes has a series for each outage, so that each has its own alert.
type startTimes struct{ w *Watcher }

func (startTimes) Describe(ch chan<- *prometheus.Desc) { ch <- startDesc }

func (s startTimes) Collect(ch chan<- prometheus.Metric) {
	starts := map[string]int64{"gateway": 0} // hosts with hidden variables may have the same name
	for subject, t := range s.w.current().down().Tracks {
		starts[s.w.about(subject).ID()] = t.Noticed.Add(-outage.Step).Unix()
	}
	ids := slices.Sorted(maps.Keys(starts))
	slices.SortStableFunc(ids, func(a, b string) int { return int(starts[b] - starts[a]) })
	for _, id := range xslices.First(ids, maxSeries) {
		ch <- prometheus.MustNewConstMetric(startDesc, prometheus.GaugeValue, float64(starts[id]), id)
	}
}
