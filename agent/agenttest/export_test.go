package agenttest

import (
	"time"

	"grapevine/agent/service/discoveryservice"
	"grapevine/agent/service/rolloutservice"
	"grapevine/agent/service/tunnelservice"
	"grapevine/gateway"
	"grapevine/gateway/httpcache/purge"
)

// Rollouts returns the node's part in canaries.
func (n *Simulated) Rollouts() *rolloutservice.Decider { return n.services.Rollouts }

// Tunnels returns the node's tunnels.
func (n *Simulated) Tunnels() *tunnelservice.Hub { return n.services.Tunnels }

// Purges returns the node's part in purges.
func (n *Simulated) Purges() *purge.Spreader { return n.services.Purges }

// Log returns what the node has logged.
func (n *Simulated) Log() string {
	n.log.mu.Lock()
	defer n.log.mu.Unlock()
	return n.log.text.String()
}

// UseSource makes the next start use source for all discovery. With nil, the node is configured for no source.
func (n *Simulated) UseSource(source discoveryservice.Source) { n.source = source }

// Alarms returns the alarms of the node's services.
func (n *Simulated) Alarms() []string { return n.services.Alarms().Sentences("") }

// ClusterTime returns the time that the node uses for stored times.
func (n *Simulated) ClusterTime() time.Time { return n.services.Clock.Now() }

// UseGateway sets the options for the gateway of the next start.
func (n *Simulated) UseGateway(o gateway.Options) { n.gateway = o }
