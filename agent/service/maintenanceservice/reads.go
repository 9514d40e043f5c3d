package maintenanceservice

import "grapevine/gateway"

// This file leaves the reads out of the figures for a window with allowReads.

// inFlight counts this node's requests and streams that a window of the cluster concerns.
func inFlight(table *gateway.Table, cluster string, allowReads bool) int64 {
	if allowReads {
		return table.NonReadsInFlight(cluster)
	}
	return table.InFlight(cluster)
}

// affectedShare returns a function that estimates which share of a route's requests a window would hold. The statistics have no rates
// by method, so that is the share among all requests that this node has counted for the route and the cluster.
func affectedShare(table *gateway.Table, r loadRequest) func(gateway.ClusterUse) float64 {
	if !r.AllowReads {
		return func(gateway.ClusterUse) float64 { return 1 }
	}
	shares := map[gateway.ClusterUse]float64{}
	for use, counts := range table.ClusterCounts {
		if use.Cluster != r.Cluster {
			continue
		}
		var all uint64
		for _, n := range counts.ByDuration {
			all += n
		}
		shares[use] = float64(counts.NonReads) / float64(max(all, 1))
	}
	return func(use gateway.ClusterUse) float64 { return shares[use] }
}
