package tunnelservice

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"grapevine/kv"
)

// prefix begins the keys of tunnels: gateway/tunnels/{routeId}/{instanceId}/{nodeId}. The key contains the node,
// because two nodes have a tunnel of the same instance for a while after one of them has crashed.
const prefix = "gateway/tunnels/"

const instancePrefix = "gateway/instances/"

// record is the value of a tunnel's key.
type record struct {
	ID string `json:"id"`
	// Generation is higher than the generation of the instance's other tunnels that the node knew. It orders tunnels without clocks.
	Generation  uint64        `json:"generation"`
	ConnectedAt time.Time     `json:"connectedAt"`
	From        string        `json:"from,omitempty"`
	RoundTrip   time.Duration `json:"roundTrip,omitempty"`
}

// location is a tunnel and the node that holds it. The zero location means that there is no tunnel.
type location struct {
	record
	node      kv.OwnerID
	reachable bool
}

// locate returns the tunnel that gets an instance's requests. The tunnel of a read-only edge counts only if the instance
// belongs to that edge.
func locate(view kv.View, instance string) (best location) {
	for entry := range view.Under(prefix + instance + "/") {
		if entry.Own.Mark.ReadOnly() && !owns(view, entry.Own.Owner, instance) {
			continue
		}
		l := location{node: entry.Own.Owner, reachable: !entry.Own.Orphaned}
		if json.Unmarshal(entry.Value, &l.record) == nil && l.beats(best) {
			best = l
		}
	}
	return best
}

func owns(view kv.View, node kv.OwnerID, instance string) bool {
	entry, there := view.Get(kv.Key(instancePrefix + instance))
	return there && entry.Own.Owner == node
}

func (l location) beats(other location) bool {
	if l.reachable != other.reachable {
		return l.reachable
	}
	return cmp.Or(cmp.Compare(l.Generation, other.Generation), l.ConnectedAt.Compare(other.ConnectedAt)) > 0
}

// nameOf returns route/id for the key of an instance.
func nameOf(instance kv.Key) string { return strings.TrimPrefix(string(instance), instancePrefix) }

// Status is the state of an instance's tunnel.
type Status struct {
	State         string    `json:"state" doc:"connected, disconnected (the instance is expected to connect again) or unreachable (the node with the tunnel can't be reached)"`
	ConnectedAt   time.Time `json:"connectedAt,omitzero" doc:"when the tunnel was opened"`
	From          string    `json:"from,omitempty" doc:"the address that the instance connects from; absent on the unix socket"`
	RoundTrip     string    `json:"roundTrip,omitempty" doc:"average round-trip time of the heartbeats, such as 12ms; other nodes than the owner only learn of large changes"`
	LastHeartbeat time.Time `json:"lastHeartbeat,omitzero" doc:"when the instance last responded to a heartbeat; only on the owner"`
	Connections   int       `json:"connections,omitempty" doc:"open connections, including the one for heartbeats; only on the owner"`
}

// Status returns the state of the tunnel of an instance, which may be announced at any node.
func (h *Hub) Status(instance kv.Key) Status {
	l := locate(h.o.Store.View(), nameOf(instance))
	s := Status{State: "connected", ConnectedAt: l.ConnectedAt, From: l.From}
	switch {
	case l.node == "":
		s.State = "disconnected"
	case !l.reachable:
		s.State = "unreachable"
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.tunnels[l.ID]; t != nil {
		l.RoundTrip, s.LastHeartbeat, s.Connections = t.roundTrip, t.lastHeartbeat, len(t.conns)
	}
	if l.RoundTrip > 0 {
		s.RoundTrip = l.RoundTrip.Round(10 * time.Microsecond).String()
	}
	return s
}
