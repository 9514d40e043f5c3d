package api

import (
	"encoding/json"
	"iter"
	"maps"
	"net"
	"net/netip"

	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/netutil"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file finds backends whose address leads to a named listener of a gateway. Such a listener often serves internal routes, and a
// route that forwards to it makes them reachable for that route's clients. The listener may also open later than the backend is
// written, so listeners that are only configured count too. "In any state" below means in the store, on the nodes of a canary, or
// after the undo of an unconfirmed change.

// listenerSet is the addresses at which named listeners are open, or may open.
type listenerSet struct {
	names  map[string]string // the name of each listener, by its address or socket path
	ranges []spec.ListenerRange
}

// possibleListeners returns the named listeners of all nodes, those that the store has in any state, and this node's ranges.
func (a *API) possibleListeners() listenerSet {
	set, view := a.ownListeners(), a.Store.View()
	set.ranges = a.ListenerRanges
	for facts := range listenersOfNodes(view) {
		for name, address := range facts.Addresses {
			set.add(name, address, facts.Address)
		}
	}
	for _, s := range rollout.States(view) {
		for entry := range s.View().Under(plan.ListenerPrefix) {
			set.addStored(entry.Key, entry.Value)
		}
	}
	return set
}

// nodesPrefix is the prefix of the keys in which nodes describe themselves.
const nodesPrefix = "gateway/nodes/"

// nodeListeners has two fields of cluster.NodeFacts: the node's address, and the addresses of its listeners by name.
type nodeListeners struct {
	Address   string
	Addresses map[string]string
}

// listenersOfNodes yields the listeners that each node has reported about itself.
func listenersOfNodes(view kv.View) iter.Seq[nodeListeners] {
	return func(yield func(nodeListeners) bool) {
		for entry := range view.Under(nodesPrefix) {
			var facts nodeListeners
			isOwn := entry.Own != nil && entry.Key == kv.Key(nodesPrefix+entry.Own.Owner)
			if isOwn && json.Unmarshal(entry.Value, &facts) == nil && !yield(facts) {
				return
			}
		}
	}
}

// add adds the listener with the name text, unless it is a default listener or the name is invalid. node is the address of the
// listener's node, or "". A listener on all interfaces is also added under that node's IP address.
func (s listenerSet) add(text, address, node string) {
	var name spec.ListenerName
	if name.UnmarshalText([]byte(text)) != nil || name.IsDefault() {
		return
	}
	s.names[address] = text
	at, _ := netip.ParseAddrPort(address)
	if host, err := netip.ParseAddrPort(node); err == nil && at.Addr().IsUnspecified() {
		s.names[netip.AddrPortFrom(host.Addr(), at.Port()).String()] = text
	}
}

// addStored adds the listener that a key and its stored value define, if it has an IP address and a port.
func (s listenerSet) addStored(key kv.Key, value []byte) {
	decoded, _ := spec.DecodeStored(string(key), value) // an invalid listener may be repaired
	if l, ok := decoded.Value.(*spec.Listener); ok && l.Address != "" {
		if at, ok := l.Address.AddrPort(); ok {
			s.add(plan.IDOf(string(key)), at.String(), "")
		}
	}
}

// reachedBy returns a fault for each address in a value that leads to one of the listeners.
func (s listenerSet) reachedBy(d *spec.Decoded) (faults spec.Faults) {
	addresses := maps.Collect(spec.Backends(d.Value))
	if r, ok := d.Value.(*spec.Route); ok && r.ForwardAuth != nil && r.ForwardAuth.URL != "" { // clients get its refusals
		addresses["forwardAuth.url"], _ = r.ForwardAuth.URL.Split()
	}
	for field, address := range xslices.ByKey(addresses) {
		if problem := s.problemOf(address); problem != "" {
			faults = append(faults, spec.Fault{Key: d.Key, Field: field, Value: string(address), Problem: problem})
		}
	}
	return faults
}

// problemOf returns why a backend's address leads to one of the listeners, or may do so later. It returns "" if it doesn't.
func (s listenerSet) problemOf(address spec.Address) string {
	for at, name := range s.names {
		if leadsTo(address, at) || isSocket(address, at) {
			return "is the address of the listener " + name + ", whose routes become reachable through this backend"
		}
	}
	// Any other host is probably not this node's, although a range such as *:443 has its address.
	for _, r := range s.ranges {
		for _, host := range []string{address.Hostname(), "127.0.0.1", "::1"} {
			at := net.JoinHostPort(host, portOf(address))
			if netutil.IsLoopback(at) && leadsTo(address, at) && r.Allows(spec.ListenerURL("http://"+at)) {
				return "is in this node's listener range " + string(r) + ", so a listener may open there; choose another port"
			}
		}
	}
	return ""
}

// backendsOfNewListeners returns a notice for each backend, in any state, that leads to a listener which the write adds or moves.
func (v writeReview) backendsOfNewListeners() []spec.Fault {
	set := listenerSet{names: map[string]string{}}
	for _, key := range v.changed {
		if entry, there := v.after.Get(key); there && kv.Under(plan.ListenerPrefix, key) {
			set.addStored(key, entry.Value)
		}
	}
	return set.backendsIn(v.before, v.after)
}

// ReachedListeners returns a notice for each backend in the store that leads to a named listener of this node. A listener from
// a flag or a file may be newer than such a backend, so that no write had this notice.
func (a *API) ReachedListeners() []spec.Fault {
	if a.Gateway == nil {
		return nil
	}
	set, view := a.ownListeners(), a.Store.View()
	for name, l := range a.Gateway.Table().Static().NamedListeners { // after a reload, they may not be open yet
		if at, ok := l.Address.AddrPort(); ok {
			set.add(name, at.String(), "")
		}
	}
	return set.backendsIn(view, view)
}

// backendsIn returns a notice for each backend that leads to one of the listeners, in any state after a write.
func (s listenerSet) backendsIn(before, after kv.View) (notices []spec.Fault) {
	if len(s.names) == 0 {
		return nil
	}
	for _, state := range rollout.States(before) {
		view := state.After(after)
		for _, prefix := range []string{plan.RoutePrefix, plan.ClusterPrefix, plan.InstancePrefix} {
			for entry := range view.Under(prefix) {
				if len(state.Pending) == 0 || view.Overlay().Has(entry.Key) {
					decoded, _ := spec.DecodeStored(string(entry.Key), entry.Value) // the readable part of an invalid value counts too
					notices = append(notices, s.reachedBy(&decoded)...)
				}
			}
		}
	}
	return notices
}
