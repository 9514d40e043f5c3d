package agenttest

import (
	"context"

	"grapevine/agent/events"
	"grapevine/kv"
)

// Events returns the events of the node's cluster, or none if they can't be read.
func (n *Simulated) Events() []events.Event {
	list, _ := n.services.Events.List(context.Background(), "")
	return list.Events
}

// Outages returns the subjects of the outages that the node lists.
func (n *Simulated) Outages() (subjects []string) {
	for _, o := range n.services.Outages.List(func(kv.Key) bool { return true }) {
		subjects = append(subjects, o.Subject.String())
	}
	return subjects
}
