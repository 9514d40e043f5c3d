package announce

import "encoding/json"

// Health is the health of an instance, either reported by the instance or determined by the agent.
type Health string

// The values of Health, best first. An instance with unknown health is considered healthy.
const (
	Healthy   Health = "healthy"   // gets requests
	Degraded  Health = "degraded"  // gets requests only if there is no healthy instance
	Unhealthy Health = "unhealthy" // gets no requests
)

// State is the state of an announcement.
type State string

// The values of State.
const (
	Connecting State = "connecting" // there is no connection to the agent yet, or it was lost
	Announced  State = "announced"  // the agent has accepted the instance
	Draining   State = "draining"   // the instance gets no new requests; requests in flight finish
	Ended      State = "ended"      // Close was called, or the announcement failed: see Err
)

// Status is a snapshot of an announcement. Don't modify the values that it points to.
type Status struct {
	State    State
	Instance string // id of the instance; empty until the agent has generated one
	Key      string // key of the instance in the store of every node
	Node     string // the id of the agent's node

	// Applied is the number of live gateways that serve the instance, and Of the number of all live gateways. Both are 0
	// until they are known.
	Applied, Of int
	// Health is the instance's health as determined by the agent. Reason explains it, or explains why the
	// instance drains.
	Health Health
	Reason string

	// Effective is the live route, as JSON. It can differ from the announced one if an operator has configured
	// the route, or if its instances announce different settings: see Notices. It is null if the agent's node
	// has no gateway.
	Effective json.RawMessage
	Notices   []string
}
