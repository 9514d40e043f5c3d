// Package tunnelservice connects gateways to instances that have no address.
//
// Such an instance holds a lease at one node. When a gateway needs a connection, this node sends a dial event on the
// lease. The instance then opens a connection to the node's API, and becomes the server on it. If the gateway runs on
// another node, the bytes are relayed over the cluster's port.
//
//	gateway ─► Hub.Dial ─► (other node: Hub.Relay) ─► dial event ─► instance ─► Tunnel.Accept
//
// Each open tunnel has an ephemeral key, so all nodes know where to dial. docs/reference/service-protocol.md describes the
// handshake, and docs/design/services.md#tunnels has the reasons.
package tunnelservice
