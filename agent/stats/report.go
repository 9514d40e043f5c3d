package stats

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/keyscope"
)

// These limits keep a report below the maximum size of a response between nodes.
const (
	maxRoutes = 10_000
	maxHealth = 1_000
	maxQueues = 1_000
	maxNames  = 12 // in a HealthState
	maxAlarms = 10 // of a node
)

// Query selects the optional parts of a report.
type Query struct {
	// Routes adds the rates of each route with recent requests.
	Routes bool `json:"routes,omitempty"`
	// Health adds the failing destinations and the circuit breakers that are not closed.
	Health bool `json:"health,omitempty"`
	// Cluster adds all destinations and the circuit breaker of the cluster with this id.
	Cluster string `json:"cluster,omitempty"`
	// ShowVariables keeps nodes from hiding the values of their files' variables, as they do from feature level 3 on.
	ShowVariables bool `json:"showVariables,omitempty"`
	// Only limits all rates to some routes. Nodes below feature level 4 ignore it.
	Only keyscope.Routes `json:"only,omitempty"`
}

// Report contains the statistics of one or more nodes. It must not be changed, because callers share it.
type Report struct {
	Nodes  map[string]NodeReport `json:"nodes"` // by node id
	Total  Rates                 `json:"total,omitempty"`
	Routes map[string]Rates      `json:"routes,omitempty"` // by route id; "" is for requests without a route
	Health []HealthState         `json:"health,omitempty"` // sorted by cluster, address and state
	// Cache has those of Routes that use the response cache. Nodes below feature level 2 drop it.
	Cache map[string]CacheTraffic `json:"cache,omitempty"`
	// Queues has the queues in which requests wait, or that lack an owner. Nodes below feature level 3 drop it.
	Queues []QueueState `json:"queues,omitempty"`
	// Truncated means that Routes or Health had too many entries, and some were dropped.
	Truncated bool `json:"truncated,omitempty"`
}

// NodeReport is what a node reports about itself.
type NodeReport struct {
	Traffic
	Problem            string    `json:"problem,omitempty" doc:"why the node has no statistics; the totals then don't include it"`
	Connections        int       `json:"connections" doc:"open connections of clients"`
	Waiting            string    `json:"waiting,omitempty" doc:"why the node is not ready; absent if it is ready"`
	Alarms             []string  `json:"alarms,omitempty" doc:"problems that need an operator; at most 10"`
	CertificateExpires time.Time `json:"certificateExpires,omitzero" doc:"the earliest expiry of its certificates for clients and for other nodes; absent if it has none"`
}

// RouteTraffic is the traffic of one route on all nodes.
type RouteTraffic struct {
	ID string `json:"id" doc:"id of the route; empty for requests without a route"`
	Traffic
	Cache CacheTraffic `json:"cache,omitzero" doc:"absent if no recent request could use the response cache"`
}

// Busiest returns the routes with the highest request rate first.
func (r Report) Busiest() []RouteTraffic {
	routes := make([]RouteTraffic, 0, len(r.Routes))
	for id, rates := range r.Routes {
		routes = append(routes, RouteTraffic{id, rates.Traffic(), r.Cache[id]})
	}
	slices.SortFunc(routes, func(a, b RouteTraffic) int {
		return cmp.Or(cmp.Compare(b.RequestsPerSecond, a.RequestsPerSecond), cmp.Compare(a.ID, b.ID))
	})
	return routes
}

// OfRoutes returns a report with only the rates of the routes that keep accepts, and with their sum as its total.
func (r Report) OfRoutes(keep func(id string) bool) Report {
	part := Report{Routes: map[string]Rates{}, Cache: map[string]CacheTraffic{}, Truncated: r.Truncated}
	for id, rates := range r.Routes {
		if !keep(id) {
			continue
		}
		part.Routes[id] = rates
		part.Total = part.Total.plus(rates)
		if cache, used := r.Cache[id]; used {
			part.Cache[id] = cache
		}
	}
	return part
}

// shorten limits the number and the length of alarms, after it has applied hide to them.
func shorten(alarms []string, hide func(string) string) (short []string) {
	for _, alarm := range alarms[:min(len(alarms), maxAlarms)] {
		short = append(short, fmt.Sprintf("%.500s", hide(alarm)))
	}
	return short
}

// failed returns the report for a node without statistics.
func failed(node, problem string) Report {
	return Report{Nodes: map[string]NodeReport{node: {Problem: problem}}}
}

// merge adds up the reports of different nodes.
func merge(reports ...Report) Report {
	sum := Report{Nodes: map[string]NodeReport{}, Routes: map[string]Rates{}, Cache: map[string]CacheTraffic{}}
	for _, r := range reports {
		maps.Copy(sum.Nodes, r.Nodes)
		sum.Total = sum.Total.plus(r.Total)
		for id, rates := range r.Routes {
			sum.Routes[id] = sum.Routes[id].plus(rates)
		}
		for id, rates := range r.Cache {
			sum.Cache[id] = sum.Cache[id].plus(rates)
		}
		sum.Health = append(sum.Health, r.Health...)
		sum.Queues = append(sum.Queues, r.Queues...)
		sum.Truncated = sum.Truncated || r.Truncated
	}
	sum.Queues = mergeQueues(sum.Queues)
	if sum.Health = mergeHealth(sum.Health); len(sum.Health) > maxHealth {
		sum.Health, sum.Truncated = sum.Health[:maxHealth], true
	}
	if keep := maxRoutes + 1; len(sum.Routes) > keep { // one more entry is for requests without a route
		for _, route := range sum.Busiest()[keep:] {
			delete(sum.Routes, route.ID)
			delete(sum.Cache, route.ID)
		}
		sum.Truncated = true
	}
	return sum
}
