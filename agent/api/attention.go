package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/stats"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// Attention is a problem that an operator should look at.
type Attention struct {
	Code     string `json:"code,omitempty" doc:"the kind of problem"`
	Severity string `json:"severity" doc:"critical: requests or writes are failing; warning"`
	Title    string `json:"title" doc:"what is wrong"`
	Cause    string `json:"cause,omitempty" doc:"why, or how it shows"`
	Command  string `json:"command" doc:"a command that helps"`
	Route    string `json:"route,omitempty" doc:"id of the route that it is about"`
	Cluster  string `json:"cluster,omitempty" doc:"id of the cluster that it is about"`
	Change   string `json:"change,omitempty" doc:"the last revision before an outage that can have caused it, and that the token may see; GET /v1/diff shows it"`

	ID          string `json:"id,omitempty" doc:"identifies the problem"`
	PartOf      string `json:"partOf,omitempty" doc:"id of an earlier entry with the same cause; the dashboard shows them as one"`
	RootCause   string `json:"rootCause,omitempty" doc:"the deepest cause, if one of its parts names it"`
	Dismissible bool   `json:"dismissible,omitempty" doc:"POST /v1/problems/dismiss accepts its id"`

	rank rank
	// nodes has the names of those on which Command shows the problem, separated by spaces. "" means all.
	nodes string
	// The rest is for mergeProblems.
	routes    string // their ids, separated by spaces
	service   string
	address   string // of a destination
	ofWrites  bool   // writes have stopped, or this is why
	ofBackend bool   // the clusters of the routes can be the cause
	depth     depth
	asCause   string // the RootCause of the entry that it is a part of
}

// rank orders the kinds of problems, the worst first.
type rank int

const (
	rankOutage rank = iota
	rankWrites
	rankCriticalAlarm
	rankFailingRoute
	rankBreaker // the last critical one
	rankDegradedRoute
	rankNarrowedRoute
	rankCluster
	rankMaintenance
	rankFiles
	rankDisk
	rankDeadNode
	rankNode
	rankDestination
	rankAlarm
	rankOtherRoute
	rankQueue
)

const (
	maxAttention = 200
	// statusCommand shows all alarms of a node. agent doctor leaves out some, and can't ask another node.
	statusCommand = "agent status"
	// behindAfter is how long a node may lack a change. Nodes normally have it within milliseconds.
	behindAfter = 5 * time.Second
)

// attentionOf returns the problems, the worst first. cluster may be nil.
func attentionOf(cluster *ClusterStatus, nodes []NodeStats, routes []stats.RouteTraffic, report stats.Report, services []Attention) []Attention {
	all := slices.Concat(writeAttention(cluster), nodeAttention(nodes), edgeAttention(report), services, routeAttention(routes, report),
		clusterAttention(routes, report), fileAttention(report), backendAttention(report))
	if cluster != nil && (cluster.Voters == 0 || len(nodes) == 1) {
		blameStorage(all)
	}
	slices.SortStableFunc(all, func(a, b Attention) int { return cmp.Compare(a.rank, b.rank) })
	for i := range all {
		all[i].Severity = "warning"
		if all[i].rank <= rankBreaker {
			all[i].Severity = "critical"
		}
	}
	return all
}

func writeAttention(c *ClusterStatus) []Attention {
	switch {
	case c == nil:
	case c.Voters == 0:
		const cause = "no working voter is known; requests are still served"
		return []Attention{{rank: rankWrites, Code: "no_quorum", Title: "Writes have stopped", Cause: cause, Command: statusCommand}}
	case c.Reachable <= c.Voters/2:
		cause := fmt.Sprintf("%d of %s can be reached, and %d are needed; requests are still served", c.Reachable, count(c.Voters, "voter"), c.Voters/2+1)
		return []Attention{{rank: rankWrites, Code: "no_quorum", Title: "Writes have stopped", Cause: cause + "; " + waysToQuorum, Command: "agent members"}}
	case c.Stale:
		return []Attention{{rank: rankWrites, Code: "no_leader", Title: "Writes have stopped", Cause: "this node reaches no leader", Command: "agent reachability"}}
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
		if a.Command == statusCommand {
			all[i].nodes = strings.Join(names[a], " ")
		}
	}
	return all
}

func problemsOf(n NodeStats) (all []Attention) {
	add := func(r rank, code, title, cause, command string) {
		all = append(all, Attention{rank: r, Code: code, Title: title, Cause: cause, Command: command})
	}
	switch {
	case n.Status == StatusDead:
		add(rankDeadNode, "node_down", "Node down", "it no longer answers other nodes", "agent members")
	case n.live() && n.Lag > 0 && n.LagMs >= behindAfter.Milliseconds():
		add(rankNode, "node_behind", "Node behind", "it serves an older configuration than the others", "agent members")
	case n.Problem != "":
		add(rankNode, "node_silent", "Node without statistics", n.Problem, "agent reachability")
	}
	if n.Drifted {
		add(rankNode, "node_drifted", "Node drifted", "it serves the same revision differently from the others", "agent members")
	}
	if n.Waiting != "" {
		add(rankNode, "not_ready", "Node not ready", n.Waiting, statusCommand)
	}
	for _, f := range finding.OrParsed(n.Findings, n.Alarms) {
		a := Attention{rank: rankAlarm, Code: f.Code, Title: "Alarm", Cause: f.Sentence(), Command: statusCommand}
		switch {
		case f.Code == "disk_full":
			a.rank, a.Title = rankDisk, "Disk full"
		case f.Code == "disk_failing":
			a.rank, a.Title = rankDisk, "Disk fails"
		case f.Code == "memory_full":
			a.rank, a.Title = rankDisk, "Memory full"
		case f.Code == "token_expiring":
			a.Title, a.Command = "Token expires", "agent token list"
		case strings.HasPrefix(f.Code, "certificate_"):
			a.Title, a.Command = "Certificate problem", "agent certs list"
		}
		if f.Severity == finding.Critical {
			a.rank = rankCriticalAlarm
		}
		all = append(all, a)
	}
	return all
}

// listOf names the first few of total nodes.
func listOf(names []string, total int) string {
	names = xslices.First(names, 4)
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}

// onSome returns " on " and the names of the nodes with a fault, or "" unless the route was measured to work on another.
func onSome(report stats.Report, route string, f stats.RouteFault) string {
	if f.Count == 0 || !report.WorksSomewhere(route) {
		return ""
	}
	return " on " + listOf(f.Nodes, f.Count)
}

func edgeAttention(report stats.Report) []Attention {
	if !report.Overloaded() {
		return nil
	}
	const cause = "it refuses requests because of a limit in gateway/config/edge"
	return []Attention{{rank: rankFailingRoute, Code: "overloaded", Title: "The gateway is overloaded", Cause: cause, Command: "agent status --effective"}}
}

func routeAttention(routes []stats.RouteTraffic, report stats.Report) (all []Attention) {
	for _, r := range routes {
		if r.ID == "" {
			continue
		}
		a := Attention{rank: rankOtherRoute, Code: "route_" + r.Condition, Title: "Route " + r.ID + " is " + r.Condition, Cause: r.Why, Route: r.ID, Command: "agent tail --recent --route " + r.ID}
		a.routes, a.ofBackend = r.ID, r.Condition != stats.Refusing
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
		a.ID = problemID(a.Title) // it stays when the nodes change
		a.Title += onSome(report, r.ID, report.Unhealthy[r.ID])
		all = append(all, a)
	}
	return all
}

func backendAttention(report stats.Report) (all []Attention) {
	listed := map[[2]string]bool{}
	add := func(r rank, code string, s stats.HealthState, title string) {
		if listed[[2]string{s.Cluster, s.Address}] {
			return
		}
		listed[[2]string{s.Cluster, s.Address}] = true
		cause := strings.TrimSpace(shortReason(s.Why) + " (on " + listOf(s.Nodes, s.Count) + ")")
		a := Attention{rank: r, Code: code, Title: title, Cause: cause, Cluster: s.Cluster, Command: "agent clusters show " + s.Cluster}
		idle := s.ServerErrors && !s.Avoided && !slices.Contains(report.Clusters.WithFailures, s.Cluster)
		if idle {
			a.ID = problemID(title) // it stays between rare requests
			a.Title = fmt.Sprintf("Destination %s of %s responded with errors when it was last used", s.Address, s.Cluster)
		}
		a.depth, a.asCause = causeOf(s, a.Title, idle)
		a.address = s.Address
		a.nodes = strings.Join(s.Nodes, " ")
		all = append(all, a)
	}
	for _, s := range report.Flapping {
		add(rankDestination, "destination_flapping", s, fmt.Sprintf("Destination %s of %s fails repeatedly", s.Address, s.Cluster))
	}
	for _, s := range report.Health {
		switch s.State {
		case "open", "half-open":
			s.Why = cmp.Or(s.Why, "too many requests have failed") // older nodes give no reason
			// A half-open breaker counts as open, so that the problem keeps its id during trials.
			add(rankBreaker, "breaker_open", s, fmt.Sprintf("The circuit breaker of %s is open", s.Cluster))
		case "unhealthy", "ejected":
			add(rankDestination, "destination_failing", s, fmt.Sprintf("Destination %s of %s is %s", s.Address, s.Cluster, s.State))
		default:
			if s.Avoided {
				add(rankDestination, "destination_failing", s, fmt.Sprintf("Destination %s of %s loses requests", s.Address, s.Cluster))
			} else if s.ServerErrors {
				add(rankDestination, "destination_failing", s, fmt.Sprintf("Destination %s of %s responds with errors", s.Address, s.Cluster))
			}
		}
	}
	for _, q := range report.Queues {
		if q.Alone > 0 {
			cause := fmt.Sprintf("no owner serves %s, so its limits are not exact", count(q.Alone, "node"))
			all = append(all, Attention{rank: rankQueue, Code: "queue_without_owner", Title: "The queue of " + q.Cluster + " has no owner", Cause: cause, Cluster: q.Cluster, Command: "agent reachability"})
		}
	}
	return all
}
