package nodeauth

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"

	"grapevine/internal/base/escape"
)

// Role is the role in a node's certificate.
type Role string

const (
	// Voter may vote, order writes, sign heads and admit nodes.
	Voter Role = "voter"
	// Edge serves, gossips and announces, and never votes.
	Edge Role = "edge"
	// ReadOnlyEdge serves, and other nodes let it change nothing.
	ReadOnlyEdge Role = "read-only-edge"
	// AnnouncingEdge is a ReadOnlyEdge that may announce instances.
	AnnouncingEdge Role = "read-only-announcing-edge"
)

// allRoles lists the roles. Each has all rights of those after it.
var allRoles = []Role{Voter, Edge, AnnouncingEdge, ReadOnlyEdge}

// ReadOnly reports whether the role makes a node a read-only edge, with or without the right to announce.
func (r Role) ReadOnly() bool { return r == ReadOnlyEdge || r == AnnouncingEdge }

// includes reports whether r has all rights of other.
func (r Role) includes(other Role) bool {
	i := slices.Index(allRoles, r)
	return i >= 0 && slices.Contains(allRoles[i:], other)
}

// ParseRole reads a role's name.
func ParseRole(s string) (Role, error) {
	if role := Role(s); slices.Contains(allRoles, role) {
		return role, nil
	}
	return "", fmt.Errorf("role %q: want voter or edge", shortened(s))
}

// Protocols of the cluster's port, as ALPN names (RFC 7301).
const (
	ProtocolMembers = "gv-ml/1"     // memberlist's streams
	ProtocolRaft    = "gv-raft/1"   // raft, among voters
	ProtocolTunnel  = "gv-tunnel/1" // a connection to an instance with a tunnel
	ProtocolSpread  = "gv-spread/1" // pushes and pulls
	ProtocolPeer    = "gv-peer/1"   // HTTP calls between nodes
	ProtocolJoin    = "gv-join/1"   // HTTP for nodes that want to join
)

// speakers maps protocols to the roles that may speak them, on either side. ProtocolJoin requires no role.
var speakers = map[string][]Role{
	ProtocolMembers: {Voter, Edge, AnnouncingEdge, ReadOnlyEdge},
	ProtocolRaft:    {Voter},
	ProtocolTunnel:  {Voter, Edge, AnnouncingEdge, ReadOnlyEdge},
	ProtocolSpread:  {Voter, Edge, AnnouncingEdge, ReadOnlyEdge},
	ProtocolPeer:    {Voter, Edge, AnnouncingEdge, ReadOnlyEdge},
}

// Peer is the node at the other end of a connection.
type Peer struct {
	Node string
	Role Role
	// Key is the node's public key, zero without TLS.
	Key PublicKey
}

// String returns the node id, its role and the first bytes of its key.
func (p Peer) String() string {
	return fmt.Sprintf("node %s as %s with key %x", p.Node, p.Role, p.Key[:8])
}

// PublicKey is a comparable Ed25519 public key.
type PublicKey [ed25519.PublicKeySize]byte

// maySpeak returns an error if peer may not speak protocol. The zero Peer is unauthenticated.
func maySpeak(protocol string, peer Peer) error {
	if protocol == ProtocolJoin {
		return nil
	}
	roles, known := speakers[protocol]
	switch {
	case !known:
		return fmt.Errorf("protocol %q: is not a protocol of the cluster", shortened(protocol))
	case peer.Node == "":
		return fmt.Errorf("protocol %s: only for nodes of the cluster, but the peer sent no certificate", protocol)
	case !slices.Contains(roles, peer.Role):
		return fmt.Errorf("protocol %s: node %s has role %s, but only role %s may use it", protocol, peer.Node, peer.Role, roles[0])
	}
	return nil
}

// nodeDigits are the digits of a ULID in lower case.
const nodeDigits = "0123456789abcdefghjkmnpqrstvwxyz"

// CheckNodeID returns an error unless s is a ULID in lower case.
func CheckNodeID(s string) error {
	if len(s) == 26 && s[0] <= '7' && strings.Trim(s, nodeDigits) == "" {
		return nil
	}
	return fmt.Errorf("node id %q: want a ULID of 26 lower-case digits and letters", shortened(s))
}

// maxQuoted limits foreign text in messages.
const maxQuoted = 60

// shortened returns as much of a foreign text as an error quotes.
func shortened(text string) string { return escape.Cut(text, maxQuoted) }
