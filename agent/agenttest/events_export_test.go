package agenttest

import (
	"context"

	"grapevine/agent/events"
)

// Events returns the events of the node's cluster, or none if they can't be read.
func (n *Simulated) Events() []events.Event {
	list, _ := n.services.Events.List(context.Background(), "")
	return list.Events
}
