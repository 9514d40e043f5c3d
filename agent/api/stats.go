package api

import (
	"net/http"
	"strconv"
	"time"

	"grapevine/agent/stats"
	"grapevine/gateway"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/operation"
	"grapevine/internal/operation/endpoint"
)

// Stats is the response to GET /v1/stats.
type Stats struct {
	At  time.Time `json:"at" doc:"the time on the node that answers"`
	Rev string    `json:"rev" doc:"the revision of its store"`
	stats.Traffic
	Connections int                         `json:"connections" doc:"open connections of clients on all nodes"`
	Nodes       []NodeStats                 `json:"nodes" doc:"the nodes that have not left, by name"`
	Routes      []stats.RouteTraffic        `json:"routes" doc:"the routes with recent requests, the busiest first; empty without the parameter routes"`
	Health      []stats.HealthState         `json:"health" doc:"states of destinations and circuit breakers; empty without the parameters health and cluster"`
	Queues      []stats.QueueState          `json:"queues,omitempty" doc:"the queues in which requests wait, or that lack an owner; the 1,000 longest, the longest first"`
	Maintenance []gateway.MaintenanceStatus `json:"maintenance,omitempty" doc:"what is under maintenance on the node that answers"`
	Truncated   bool                        `json:"truncated,omitempty" doc:"routes or health is incomplete, because there are more than 10,000 routes with requests or 1,000 states; the totals are complete"`

	Canary      *Rollout `json:"canary,omitempty" doc:"the running canary, without its figures"`
	Unconfirmed *Rollout `json:"unconfirmed,omitempty" doc:"the change that is reverted unless it is confirmed"`
}

// NodeStats is a member with its statistics.
type NodeStats struct {
	Member
	stats.NodeReport
}

func statsOperations(a *API) []operation.Operation {
	return []operation.Operation{{
		Endpoint: endpoint.Stats, Serve: a.stats,
		Summary: "Live statistics of all nodes",
		Text: "Collects request rates, errors, latency and alarms from all nodes. Nodes measure only while they are asked: the first request " +
			"measures for half a second, and repeated requests average over up to ten seconds. Results are reused for a second. " +
			"The response comes within six seconds. A node that does not answer is listed with a problem.",
		Params: []operation.Param{
			{Name: "routes", Text: "how many of the busiest routes to list; 0 by default"},
			{Name: "health", Text: "1: list the failing destinations, and the circuit breakers that are not closed", Values: operation.SwitchValues()},
			{Name: "cluster", Text: "list the states of all destinations of this cluster, and of its circuit breaker"},
		},
		Responses: []operation.Response{{Status: 200, Text: "the statistics", Document: Stats{}}, operation.BadRequest},
	}}
}

func (a *API) stats(c *operation.Call) (err error) {
	if a.Stats == nil {
		return operation.CodeRefused.Errorf("node %q collects no statistics", a.Node().Name)
	}
	var limit int
	if text, given := c.Query["routes"]; given {
		if limit, err = strconv.Atoi(text); err != nil || limit < 0 {
			return operation.CodeBadRequest.Errorf("routes %q: must be a number of routes, such as 20", text)
		}
	}
	query := stats.Query{Routes: limit > 0, Health: c.Query.On("health"), Cluster: c.Query["cluster"], ShowVariables: c.SeesVariables()}
	if c.Scope().Limited() {
		query.Only = c.Scope().Routes()
		query.Routes = true // for limitReport, which adds them up
	}
	members := byAddress(a.Cluster.Members())
	var others []string
	for _, m := range members {
		if m.Status == StatusAlive && !m.Self { // a suspect node would probably delay the response
			others = append(others, m.ID)
		}
	}
	report := a.Stats.Collect(query, others)
	if c.Scope().Limited() {
		report = a.limitReport(c, report)
	}
	s := Stats{
		At: time.Now(), Rev: a.Store.View().Rev().String(), Traffic: report.Total.Traffic(), Nodes: nodeStats(members, report),
		Routes: report.Busiest()[:min(limit, len(report.Routes))], Health: append([]stats.HealthState{}, report.Health...), Truncated: report.Truncated,
		Queues: report.Queues,
	}
	for _, n := range s.Nodes {
		s.Connections += n.Connections
	}
	s.Canary, s.Unconfirmed = a.running(c, rollout.Canary), a.running(c, rollout.Unconfirmed)
	if a.Gateway != nil {
		s.Maintenance = ownMaintenance(c, a.Gateway.Table().Maintenance())
	}
	c.Answer(http.StatusOK, s)
	return nil
}

func nodeStats(members []Member, report stats.Report) []NodeStats {
	nodes := []NodeStats{}
	for _, m := range members {
		own, asked := report.Nodes[m.ID]
		switch {
		case m.Status == StatusLeft:
			continue
		case !asked && m.Status == StatusAlive:
			own.Problem = "the node has not been asked yet"
		case !asked:
			own.Problem = "the node is " + m.Status
		}
		nodes = append(nodes, NodeStats{m, own})
	}
	return nodes
}
