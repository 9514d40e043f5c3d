// Package gatewaynode describes a node to the services that use much of its gateway. A service that needs a few methods declares an
// interface instead, because each package that can reach gateway.Gateway compiles seconds longer, and so do its tests.
package gatewaynode

import (
	"grapevine/agent/service"
	"grapevine/gateway"
)

// Node is a node with its gateway.
type Node struct {
	service.Node
	// Gateway is nil if the node runs none.
	Gateway *gateway.Gateway
}
