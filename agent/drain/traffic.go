package drain

import (
	"context"
	"slices"
	"strings"

	"grapevine/agent/service/instanceservice"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

// trafficLoss is what the gateways could no longer serve without this host.
type trafficLoss struct {
	services []string // the services of this node that would lose requests
	losses   []loss   // one for each of these services
	reports  instanceservice.Reports
}

// askGateways finds the requests to this node's instances that the staying nodes, given by id, can't serve. It also asks for the
// configured backends on this host.
func (d *Drainer) askGateways(ctx context.Context, staying []string) (lost trafficLoss) {
	own, keys := d.n.Leases.Services()
	lost.reports = d.n.API.Reporter.Ask(ctx, instanceservice.Question{Services: own, Node: d.n.ID, Addresses: instanceservice.HostAddresses()})
	removal := instanceservice.Removal{
		Leaves: func(service, id string) bool {
			return slices.Contains(keys, kv.Key(plan.InstancePrefix+service+"/"+id))
		},
		Stays: func(node string) bool { return slices.Contains(staying, node) },
	}
	canJudge := slices.ContainsFunc(lost.reports.Gateways, func(r instanceservice.GatewayReport) bool { return removal.Stays(r.Node) })
	for _, service := range own {
		var requests []string
		if canJudge {
			requests = lost.reports.Losses(service, removal)
		} else if !d.n.API.Instances().HasInstanceAt(service, staying) {
			requests = []string{service}
		}
		if len(requests) > 0 {
			lost.services = append(lost.services, service)
			lost.losses = append(lost.losses, loss{nameOf(lastInstance, service), "no other node has a usable instance of " + strings.Join(requests, ", ")})
		}
	}
	return lost
}

// unanswered returns a sentence for each gateway whose view is missing.
func (l trafficLoss) unanswered() (notes []string) {
	for _, name := range l.reports.Silent {
		notes = append(notes, "gateway "+name+" has not said whether it can serve its clients without this host")
	}
	return notes
}
