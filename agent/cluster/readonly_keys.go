package cluster

import (
	"encoding/json"
	"fmt"
	"iter"
	"net"
	"strings"
	"sync"

	"grapevine/agent/nodeauth"
	"grapevine/gateway/announced/endpoints"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// This file restricts the ephemeral keys of read-only edges. Such an edge may publish only certain keys about itself, and may not
// pass on the changes of other nodes. A "plane" (gossip.Plane) is the interface through which gossip reads and applies changes of
// ephemeral keys, so the restrictions are wrappers of a plane.

// checkReadOnlyKey returns an error unless a read-only edge may own a key. A kind that is not listed here is refused.
func checkReadOnlyKey(node string, role nodeauth.Role, key kv.Key) error {
	under := func(prefix string) bool { return strings.HasPrefix(string(key), prefix) }
	named, announces := strings.HasSuffix(string(key), "/"+node), role == nodeauth.AnnouncingEdge
	parts := strings.Split(strings.TrimPrefix(string(key), endpoints.Prefix), "/") // route, digest, node, part
	switch {
	case string(key) == nodePrefix+node, string(key) == nodePrefix+"files/"+node: // the second key is below review.FilesPrefix
	case named && (under("gateway/health/") || under("gateway/shares/")):
	case announces && (under("gateway/instances/") || named && under("gateway/tunnels/")):
	case announces && under(endpoints.Prefix) && len(parts) == 4 && parts[2] == node:
	default:
		return fmt.Errorf("key %.200q: other nodes don't accept it from a read-only edge", key)
	}
	return nil
}

// checkReadOnlyChange returns an error unless a change that the read-only edge from has sent belongs to that edge, and has only keys
// that the edge may own.
func checkReadOnlyChange(from nodeauth.Peer, c ephemeral.Change) error {
	if string(c.Owner) != from.Node {
		return fmt.Errorf("the change belongs to node %s", c.Owner)
	}
	if !(kv.OwnerMark{Incarnation: c.Incarnation}).ReadOnly() {
		return fmt.Errorf("incarnation %d is not that of a read-only edge", c.Incarnation)
	}
	for _, op := range c.Ops {
		if err := checkReadOnlyKey(from.Node, from.Role, op.Key); err != nil {
			return err
		}
		if string(op.Key) != nodePrefix+from.Node || op.Deleted {
			continue
		}
		var facts NodeFacts
		if json.Unmarshal(op.Value, &facts) != nil || facts.AllowAnnounce != (from.Role == nodeauth.AnnouncingEdge) {
			return fmt.Errorf("its facts don't match the role %s", from.Role)
		}
	}
	return nil
}

// restrictOwnKeys keeps a read-only edge from writing keys for which other nodes would drop its changes.
func (n *Node) restrictOwnKeys() error {
	if !n.role.ReadOnly() {
		return nil
	}
	own, err := n.o.Store.Own(kv.OwnerID(n.o.ID))
	if err != nil {
		return err
	}
	own.Restrict(func(key kv.Key) error {
		if n.o.SkipOwnChecks {
			return nil
		}
		return checkReadOnlyKey(n.o.ID, n.role, key)
	})
	return nil
}

// plane returns the ephemeral keys as this node offers them to others.
func (m *member) plane() gossip.Plane {
	if m.n.ReadOnly() {
		return ownPlane{gossip.Own(m.store), m.store}
	}
	return gossip.Own(m.store)
}

// ownPlane is the plane on a read-only edge, which offers only its own keys.
type ownPlane struct {
	gossip.Plane
	store *kv.Store
}

// Delta returns the changes that another node lacks according to vector, but only the changes of this node's keys.
func (p ownPlane) Delta(vector []byte) (iter.Seq[[]byte], bool, error) {
	return p.store.OwnDelta(vector)
}

// restrict is gossip.Options.Restrict. If the node at the other end of conn is read-only, it returns the restricted plane that this
// node may use. Otherwise it returns nil.
func (m *member) restrict(conn net.Conn) gossip.Plane {
	from, readOnly := m.readOnlyPeer(conn)
	if !readOnly {
		return nil
	}
	return &restrictedPlane{Plane: m.plane(), m: m, from: from}
}

// restrictedPlane is the plane on one connection to a read-only edge.
type restrictedPlane struct {
	gossip.Plane
	m      *member
	from   nodeauth.Peer
	logged sync.Once
}

// Delta returns the changes to send to the edge, which has described its state in vector.
func (p *restrictedPlane) Delta(vector []byte) (iter.Seq[[]byte], bool, error) {
	return p.m.store.OwnerDeltaFor(kv.OwnerID(p.from.Node), vector)
}

// Apply applies the changes that the edge may make, and drops the others. The first dropped change is logged.
func (p *restrictedPlane) Apply(changes [][]byte) (fresh [][]byte, gap bool, err error) {
	if p.from.Node == p.m.node {
		return nil, false, fmt.Errorf("a read-only edge has this node's id %s", p.from.Node)
	}
	var allowed [][]byte
	for _, encoded := range changes {
		c, err := ephemeral.DecodeChange(encoded)
		if err != nil {
			return nil, false, err
		}
		if err := checkReadOnlyChange(p.from, c); err != nil {
			p.logged.Do(func() {
				p.m.log.Warn("a read-only edge has sent a change that it may not make; if it is compromised, use agent force-leave --revoke",
					"from", p.from.Node, "err", err)
			})
			continue
		}
		allowed = append(allowed, encoded)
	}
	return p.Plane.Apply(allowed)
}
