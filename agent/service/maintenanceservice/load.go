package maintenanceservice

import (
	"context"
	"time"

	"grapevine/agent/stats"
	"grapevine/internal/base/sleep"
)

const (
	// longAfter is the time after which a request in flight counts as long.
	longAfter = time.Second
	// samplePause is the time between two counts of the requests in flight.
	samplePause = 50 * time.Millisecond
)

type loadRequest struct {
	Cluster     string `json:"cluster"`
	FindLong    bool   `json:"findLong"`             // wait up to longAfter for the requests in flight
	Closed      bool   `json:"closed"`               // the window lets no new request reach the cluster
	EndsStreams bool   `json:"endsStreams"`          // it ends all subscriptions at once, so the remaining streams are requests
	AllowReads  bool   `json:"allowReads,omitempty"` // reads don't count
}

// load is a node's traffic to a cluster.
type load struct {
	Rate    float64            `json:"rate"`   // requests per second
	Routes  map[string]float64 `json:"routes"` // the same by route id
	Streams int64              `json:"streams"`
	HasLong bool               `json:"hasLong"` // a request has been in flight for longAfter
}

// measure returns this node's load. Requests don't record their age, so it finds long ones by waiting for their number to fall:
// to zero in a closed cluster, and otherwise to what the short ones account for.
func (s *Service) measure(ctx context.Context, r loadRequest) (load, error) {
	deadline := time.Now().Add(longAfter)
	l := load{Routes: map[string]float64{}}
	var short float64
	share := affectedShare(s.node.Gateway.Table(), r)
	for _, use := range s.stats.Answer(ctx, stats.Request{Query: stats.Query{Cluster: r.Cluster}}).Clusters.Uses {
		traffic := use.Traffic()
		traffic.RequestsPerSecond *= share(use.ClusterUse)
		if use.ServesClients() {
			l.Rate += traffic.RequestsPerSecond
			l.Routes[use.Route] += traffic.RequestsPerSecond
		}
		if !r.Closed {
			short += traffic.RequestsPerSecond * min(traffic.P99Ms/1000, longAfter.Seconds()) // Little's law
		}
	}
	l.Rate = max(l.Rate, s.node.Gateway.MaintenanceRate(r.Cluster)) // the statistics only count a request when it ends
	for {
		table := s.node.Gateway.Table()
		cluster, _ := table.Cluster(r.Cluster)
		if r.AllowReads {
			cluster.LongLived -= table.ReadStreams(r.Cluster)
		}
		l.Streams = max(l.Streams, cluster.LongLived)
		requests := inFlight(table, r.Cluster, r.AllowReads)
		if !r.Closed || !r.EndsStreams {
			requests -= cluster.LongLived
		}
		l.HasLong = r.FindLong && float64(requests) > short
		if !l.HasLong || time.Now().After(deadline) || !sleep.For(ctx, samplePause) {
			return l, ctx.Err()
		}
	}
}

// highest returns the maximum of each number, because all limits apply to single nodes.
func highest(loads []load) load {
	most := load{Routes: map[string]float64{}}
	for _, l := range loads {
		most.Rate = max(most.Rate, l.Rate)
		most.Streams = max(most.Streams, l.Streams)
		most.HasLong = most.HasLong || l.HasLong
		for id, rate := range l.Routes {
			most.Routes[id] = max(most.Routes[id], rate)
		}
	}
	return most
}
