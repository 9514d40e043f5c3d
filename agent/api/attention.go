package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/stats"
)

// Attention is a problem that an operator should look at.
type Attention struct {
	Severity string `json:"severity" doc:"critical: requests or writes are failing; warning"`
	Title    string `json:"title" doc:"what is wrong"`
	Cause    string `json:"cause,omitempty" doc:"why, or how it shows"`
	Command  string `json:"command" doc:"a command that helps"`
	Route    string `json:"route,omitempty" doc:"id of the route that it is about"`
	Cluster  string `json:"cluster,omitempty" doc:"id of the cluster that it is about"`
	Change   string `json:"change,omitempty" doc:"the last revision before an outage that the token may see; GET /v1/diff shows it"`

	rank rank
}

// rank orders the kinds of problems, the worst first.
type rank int

const (
	rankOutage rank = iota
	rankWrites
	rankFailingRoute
	rankBreaker
	rankDisk
	rankDeadNode // the last critical one
	rankDegradedRoute
	rankNode
	rankDestination
	rankAlarm
	rankOtherRoute
	rankQueue
)

const (
	maxAttention = 200
	// behindAfter is how long a node may lack a change. Nodes normally have it within milliseconds.
	behindAfter = 5 * time.Second
)

// attentionOf returns the problems, the worst first. cluster may be nil.
func attentionOf(cluster *ClusterStatus, nodes []NodeStats, routes []stats.RouteTraffic, report stats.Report, services []Attention) []Attention {
	all := slices.Concat(writeAttention(cluster), nodeAttention(nodes), edgeAttention(report), services, routeAttention(routes), backendAttention(report))
	slices.SortStableFunc(all, func(a, b Attention) int { return cmp.Compare(a.rank, b.rank) })
	all = all[:min(len(all), maxAttention)]
	for i := range all {
		all[i].Severity = "warning"
		if all[i].rank <= rankDeadNode {
			all[i].Severity = "critical"
		}
	}
	return all
}

func writeAttention(c *ClusterStatus) []Attention {
	switch {
	case c == nil:
	case c.Reachable <= c.Voters/2:
		cause := strings.TrimSuffix(c.Tolerance, ": writes have stopped") + "; requests are still served"
		return []Attention{{rank: rankWrites, Title: "Writes have stopped", Cause: cause, Command: "agent members"}}
	case c.Stale:
		return []Attention{{rank: rankWrites, Title: "Writes have stopped", Cause: "this node reaches no leader", Command: "agent reachability"}}
	}
	return nil
}

// nodeAttention lists a problem that several nodes have once.
func nodeAttention(nodes []NodeStats) (all []Attention) {
	names := map[Attention][]string{}
	for _, n := range nodes {
		for _, a := range problemsOf(n) {
			if names[a] == nil {
				all = append(all, a)
			}
			names[a] = append(names[a], n.Node)
		}
	}
	for i, a := range all {
		all[i].Title += ": " + listOf(names[a], len(names[a]))
	}
	return all
}

func problemsOf(n NodeStats) (all []Attention) {
	add := func(r rank, title, cause, command string) {
		all = append(all, Attention{rank: r, Title: title, Cause: cause, Command: command})
	}
	switch {
	case n.Status == StatusDead:
		add(rankDeadNode, "Node down", "it no longer answers other nodes", "agent members")
	case n.live() && n.Lag > 0 && n.LagMs >= behindAfter.Milliseconds():
		add(rankNode, "Node behind", "it serves an older configuration than the others", "agent members")
	case n.Problem != "":
		add(rankNode, "Node without statistics", n.Problem, "agent reachability")
	}
	if n.Drifted {
		add(rankNode, "Node drifted", "it serves the same revision differently from the others", "agent members")
	}
	if n.Waiting != "" {
		add(rankNode, "Node not ready", n.Waiting, "agent doctor")
	}
	for _, alarm := range n.Alarms { // they are texts, also from older nodes
		switch {
		case strings.HasPrefix(alarm, "this node's disk is full"):
			add(rankDisk, "Disk full", alarm, "agent doctor")
		case strings.HasPrefix(alarm, "certificate"):
			add(rankAlarm, "Certificate problem", alarm, "agent certs list")
		default:
			add(rankAlarm, "Alarm", alarm, "agent doctor")
		}
	}
	return all
}

// listOf names the first few of total nodes.
func listOf(names []string, total int) string {
	names = names[:min(len(names), 4)]
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}

func edgeAttention(report stats.Report) []Attention {
	if !report.Overloaded() {
		return nil
	}
	const cause = "it refuses requests because of a limit in gateway/config/edge"
	return []Attention{{rank: rankFailingRoute, Title: "The gateway is overloaded", Cause: cause, Command: "agent status --effective"}}
}

func routeAttention(routes []stats.RouteTraffic) (all []Attention) {
	for _, r := range routes {
		if r.ID == "" {
			continue
		}
		a := Attention{rank: rankOtherRoute, Title: "Route " + r.ID + " is " + r.Condition, Cause: r.Why, Route: r.ID, Command: "agent tail --recent --route " + r.ID}
		switch r.Condition {
		case stats.Healthy, "":
			continue
		case stats.Failing:
			a.rank = rankFailingRoute
		case stats.Degraded:
			a.rank = rankDegradedRoute
		case stats.Refusing:
			a.Title += " requests"
		case stats.Slow:
			if median := time.Duration(r.P50Ms) * time.Millisecond; median >= time.Second {
				a.Cause += fmt.Sprintf("; the median is %s", median.Round(100*time.Millisecond))
			}
			a.Command = "agent tail --route " + r.ID
		}
		all = append(all, a)
	}
	return all
}

func backendAttention(report stats.Report) (all []Attention) {
	listed := map[[2]string]bool{}
	add := func(r rank, s stats.HealthState, title string) {
		if listed[[2]string{s.Cluster, s.Address}] {
			return
		}
		listed[[2]string{s.Cluster, s.Address}] = true
		cause := strings.TrimSpace(s.Why + " (on " + listOf(s.Nodes, s.Count) + ")")
		all = append(all, Attention{rank: r, Title: title, Cause: cause, Cluster: s.Cluster, Command: "agent clusters show " + s.Cluster})
	}
	for _, s := range report.Flapping {
		add(rankDestination, s, fmt.Sprintf("Destination %s of %s keeps failing and recovering", s.Address, s.Cluster))
	}
	for _, s := range report.Health {
		switch s.State {
		case "open", "half-open":
			s.Why = "too many requests have failed"
			add(rankBreaker, s, fmt.Sprintf("The circuit breaker of %s is %s", s.Cluster, s.State))
		case "unhealthy", "ejected":
			add(rankDestination, s, fmt.Sprintf("Destination %s of %s is %s", s.Address, s.Cluster, s.State))
		}
	}
	for _, q := range report.Queues {
		if q.Alone > 0 {
			cause := fmt.Sprintf("no owner serves %s, so its limits are not exact", count(q.Alone, "node"))
			all = append(all, Attention{rank: rankQueue, Title: "The queue of " + q.Cluster + " has no owner", Cause: cause, Cluster: q.Cluster, Command: "agent reachability"})
		}
	}
	return all
}
