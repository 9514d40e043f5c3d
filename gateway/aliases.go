package gateway

import "grapevine/gateway/upstream"

// Peers are the other nodes. Its methods are safe for concurrent use and don't block.
type Peers = upstream.Peers

// These types describe clusters and their destinations. docs/reference/api.md lists their fields. They are aliases
// because packages outside gateway/ can't import upstream.
type (
	LiveCluster        = upstream.LiveCluster
	Forward            = upstream.Forward
	ForwardDestination = upstream.ForwardDestination
	ForwardRetry       = upstream.ForwardRetry
	ForwardBreaker     = upstream.ForwardBreaker
	AdaptiveLimit      = upstream.AdaptiveLimit
	ForwardEndpoint    = upstream.ForwardEndpoint
)
