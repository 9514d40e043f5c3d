package agenttest

import (
	"time"

	"grapevine/agent/internal/deciding"
	"grapevine/agent/internal/discovering"
)

// Rollouts returns the node's part in canaries.
func (n *Simulated) Rollouts() *deciding.Decider { return n.services.Rollouts }

// UseSource makes the next start use source for all discovery. With nil, the node is configured for no source.
func (n *Simulated) UseSource(source discovering.Source) { n.source = source }

// Alarms returns the alarms of the node's services.
func (n *Simulated) Alarms() []string { return n.services.Alarms() }

// ClusterTime returns the time that the node uses for stored times.
func (n *Simulated) ClusterTime() time.Time { return n.services.Clock.Now() }
