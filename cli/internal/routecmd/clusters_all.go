package routecmd

import (
	"errors"
	"fmt"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/internal/operation/endpoint"
)

type nodeClusters struct {
	command.NodeAnswer
	Clusters []gateway.LiveCluster `json:"clusters"`
}

// askAll gets the clusters of every live node.
func askAll(s *command.Session) ([]nodeClusters, error) {
	return command.AskEach(s, func(node string) nodeClusters {
		var list api.ClusterList
		answer := s.AskNode(node, endpoint.ListClusters, &list)
		return nodeClusters{answer.At(list.Rev), append([]gateway.LiveCluster{}, list.Clusters...)}
	})
}

func listAll(s *command.Session) error {
	answers, err := askAll(s)
	if err != nil {
		return err
	}
	name := func(n nodeClusters) string { return n.Node }
	t := healthTable("ID", "NODE", "BREAKER", "USED", "INFLIGHT", "PROBLEMS")
	longLived := int64(0)
	for _, id := range clusterIDs(answers) {
		for _, n := range answers {
			if cl, there := n.cluster(id); there {
				t.Add(id, n.Node, breakerState(cl.Breaker), usageOf(cl), requestsOf(cl), unhealthyDestinations(cl))
				longLived += cl.LongLived
			}
		}
	}
	err = command.PrintTable(s, answers, name, t, "")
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
	known := false
	var queues []string
	for i := range answers {
		cl, there := answers[i].cluster(id)
		answers[i].Clusters = []gateway.LiveCluster{}
		known = known || there
		if cl.Queue != nil {
			queues = append(queues, fmt.Sprintf("queue on %s: %s", answers[i].Node, queueLine(*cl.Queue)))
		}
		if there {
			answers[i].Clusters = []gateway.LiveCluster{cl}
		}
	}
	if !known {
		_ = command.Unanswered(s, answers) // already printed; the error below is more important
		return fmt.Errorf("cluster %q: no node that answered has it; agent clusters list --all lists all clusters", id)
	}
	name := func(n nodeClusters) string { return n.Node }
	t := healthTable("DESTINATION", "NODE", "BREAKER", "INFLIGHT", "HEALTH", "USED", "WHY")
	for _, address := range addressesIn(answers) {
		for _, n := range answers {
			t.Rows = append(t.Rows, n.rowsOf(address)...)
		}
	}
	err = command.PrintTable(s, answers, name, t, "")
	for _, line := range queues {
		s.Say("%s", line)
	}
	return errors.Join(err, command.Unanswered(s, answers))
}

func (n nodeClusters) rowsOf(address string) (rows [][]string) {
	for _, cl := range n.Clusters {
		for _, d := range cl.Destinations {
			if d.Address == address {
				rows = append(rows, []string{address, n.Node, breakerState(cl.Breaker), inFlight(d.InFlight, cl.MaxConnections), healthWithSource(d), d.Use, whyOf(d)})
			}
		}
	}
	return rows
}

func (n nodeClusters) cluster(id string) (gateway.LiveCluster, bool) {
	for _, cl := range n.Clusters {
		if strings.EqualFold(cl.ID, id) {
			return cl, true
		}
	}
	return gateway.LiveCluster{}, false
}

// clusterIDs returns the clusters of all nodes, in order of first appearance.
func clusterIDs(answers []nodeClusters) []string {
	return namesIn(answers, func(cl gateway.LiveCluster) []string { return []string{cl.ID} })
}

func addressesIn(answers []nodeClusters) []string {
	return namesIn(answers, func(cl gateway.LiveCluster) (addresses []string) {
		for _, d := range cl.Destinations {
			addresses = append(addresses, d.Address)
		}
		return addresses
	})
}

func namesIn(answers []nodeClusters, of func(gateway.LiveCluster) []string) (names []string) {
	seen := map[string]bool{}
	for _, n := range answers {
		for _, cl := range n.Clusters {
			for _, name := range of(cl) {
				if !seen[name] {
					seen[name] = true
					names = append(names, name)
				}
			}
		}
	}
	return names
}

func unhealthyDestinations(cl gateway.LiveCluster) string {
	var list []string
	for _, d := range cl.Destinations {
		if d.Health == "unhealthy" || d.Health == "ejected" {
			list = append(list, d.Address+" "+d.Health)
		}
	}
	return strings.Join(list, ", ")
}

// healthWithSource returns the health of a destination, and whether it is based on the checks of other nodes.
func healthWithSource(d gateway.ForwardDestination) string {
	if d.ByOthers {
		return d.Health + " by others"
	}
	return d.Health
}
