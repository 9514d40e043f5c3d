package gateway

import (
	"grapevine/gateway/internal/headers"
	"grapevine/gateway/internal/upstream"
	"grapevine/gateway/plan"
	"grapevine/internal/feature/queue"
)

// Peers are the other nodes. Its methods are safe for concurrent use and don't block.
type Peers = upstream.Peers

// These types describe clusters and their destinations. docs/reference/api.md lists their fields.
type (
	LiveCluster          = upstream.LiveCluster
	Forward              = upstream.Forward
	ForwardDestination   = upstream.ForwardDestination
	LastFailure          = upstream.LastFailure
	ForwardRetry         = upstream.ForwardRetry
	ForwardBreaker       = upstream.ForwardBreaker
	QueueStatus          = queue.Status
	AdaptiveLimit        = upstream.AdaptiveLimit
	ForwardEndpoint      = upstream.ForwardEndpoint
	RefusedResponses     = upstream.RefusedResponses
	RejectedCertificates = upstream.RejectedCertificates
)

// CorrelationHeader carries the id of a request to the backend and back to the client.
const CorrelationHeader = headers.Correlation

// AttemptHeader tells a backend that a request may have been executed before. It is 2 for the first retry of a
// retry policy, then 3 and so on. A client's own header of this name is removed.
const AttemptHeader = headers.Attempt

// DefaultLinger is how long a route responds with 503 after its last instance is gone, unless
// gateway/config/announce says otherwise.
const DefaultLinger = plan.DefaultLinger

// Unbuilt lists in Markdown what this version refuses.
func Unbuilt() []string { return plan.Unbuilt() }
