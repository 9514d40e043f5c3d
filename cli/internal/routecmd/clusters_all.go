package routecmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/stats"
	"grapevine/cli/internal/command"
	"grapevine/gateway/upstream"
)

// This file implements --all for "agent clusters list" and "agent clusters show". Each node has its own breakers and its own view of
// the destinations' health, so the commands ask every live node, and print a row for each.

// nodeClusters is one node's response: the clusters as that node sees them.
type nodeClusters struct {
	command.NodeResponse
	Clusters []upstream.LiveCluster `json:"clusters"`
}

// askAll gets the clusters of every live node.
func askAll(s *command.Session) ([]nodeClusters, error) {
	return command.AskEach(s, func(node string) nodeClusters {
		var list api.ClusterList
		answer := s.AskNode(node, endpoint.ListClusters, &list)
		return nodeClusters{answer.At(list.Rev), append([]upstream.LiveCluster{}, list.Clusters...)}
	})
}

func listAll(s *command.Session) error {
	answers, err := askAll(s)
	if err != nil {
		return err
	}
	t := healthTable("ID", "NODE", "BREAKER", "USED", "INFLIGHT", "PROBLEMS")
	longLived := int64(0)
	for _, n := range answers {
		for _, cl := range n.Clusters {
			t.Add(cl.ID, n.Node, breakerState(cl.Breaker), usageOf(cl), requestsOf(cl), unhealthyDestinations(cl))
			longLived += cl.LongLived
		}
	}
	err = printGrouped(s, answers, t)
	if longLived > 0 {
		s.Say("%s on %s", command.Plural(int(longLived), "long-lived connection"), command.Plural(len(answers), "node"))
	}
	return errors.Join(err, command.Unanswered(s, answers))
}

func showAll(s *command.Session, id string) error {
	answers, err := askAll(s)
	if err != nil {
		return err
	}
	figures := fetchStats(s, id)
	known := false
	var remarks []string
	t := healthTable("DESTINATION", "NODE", "BREAKER", "INFLIGHT", "HEALTH", "USED", "WHY")
	for i, n := range answers {
		answers[i].Clusters = slices.DeleteFunc(n.Clusters, func(cl upstream.LiveCluster) bool { return !strings.EqualFold(cl.ID, id) })
		for _, cl := range answers[i].Clusters {
			known = true
			if cl.Breaker != nil && cl.Breaker.Why != "" {
				remarks = append(remarks, fmt.Sprintf("breaker on %s: it opened after %s", n.Node, cl.Breaker.Why))
			}
			if cl.Queue != nil {
				remarks = append(remarks, fmt.Sprintf("queue on %s: %s", n.Node, queueLine(*cl.Queue)))
			}
			for _, d := range cl.Destinations {
				t.Add(d.Address, n.Node, breakerState(cl.Breaker), inFlight(d.InFlight, cl.MaxConnections), stats.ConditionOf(d, seenBy(n.Node, figures.Health)), d.Use, whyOf(d))
			}
		}
	}
	if !known {
		_ = command.Unanswered(s, answers) // already printed; the error below is more important
		return fmt.Errorf("cluster %q: no node that answered has it; agent clusters list --all lists all clusters", id)
	}
	err = printGrouped(s, answers, t)
	sayTraffic(s, figures.ByCluster)
	for _, line := range remarks {
		s.Say("%s", line)
	}
	return errors.Join(err, command.Unanswered(s, answers))
}

// printGrouped prints a table whose rows are in the order of the nodes, and puts the rows with the same first cell together.
func printGrouped(s *command.Session, answers []nodeClusters, t command.Table) error {
	first := map[string]int{}
	for i, row := range slices.Backward(t.Rows) {
		first[row[0]] = i
	}
	slices.SortStableFunc(t.Rows, func(a, b []string) int { return first[a[0]] - first[b[0]] })
	return command.PrintNamedTable(s, answers, func(n nodeClusters) string { return n.Node }, t, "")
}

// unhealthyDestinations returns the cell of the column PROBLEMS: the address and state of each destination in one of the BrokenStates.
func unhealthyDestinations(cl upstream.LiveCluster) string {
	var list []string
	for _, d := range cl.Destinations {
		if state := stats.ConditionOf(d, nil); slices.Contains(BrokenStates, state) {
			list = append(list, d.Address+" "+state)
		}
	}
	return strings.Join(list, ", ")
}
