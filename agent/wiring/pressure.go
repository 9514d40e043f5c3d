package wiring

import (
	"cmp"
	"fmt"

	"grapevine/agent/events"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/overload/pressure"
	"grapevine/internal/base/finding"
)

// This file names the clusters and routes whose requests fill the memory of a node.

// pressureService returns the service of a node with a gateway.
func pressureService(n *gatewaynode.Node) service.Service {
	guard := n.Gateway.MemoryGuard()
	describe := func(c pressure.Culprit) (subject events.Subject, reason string) {
		return events.Subject{Cluster: c.Cluster, Route: c.Route}, fmt.Sprintf("new ones get 503, to stay within %d MiB", guard.Limit()>>20)
	}
	return service.Service{
		Alarms: func() (alarms finding.Alarms) {
			for _, c := range guard.Culprits() {
				subject, reason := describe(c)
				alarm := alarms.Add(finding.MemoryFull, "the requests of %s fill the node's memory: %s", subject, reason)
				alarm.Subject = cmp.Or(c.Cluster, c.Route)
			}
			return alarms
		},
		Problems: func() (problems []events.Problem) {
			for _, c := range guard.Culprits() {
				subject, reason := describe(c)
				problems = append(problems, events.Problem{Kind: events.MemoryFull, Subject: subject, Reason: reason})
			}
			return problems
		},
	}
}
