package cluster

import (
	"errors"
	"time"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// This file detects a node that has "refounded" a cluster by accident. For example, the first node of a cluster loses its data
// directory and starts again without --join. It founds a new, empty cluster, while its former peers keep calling its address. These
// calls are rejected, because they come from another cluster, and they are the sign that this file looks for.

// Names of local values.
const (
	// localFounded is when the node founded its cluster, in RFC 3339.
	localFounded = "cluster/founded"
	// localSought is the host of another cluster's node that called this address soon after the founding, and expected a member.
	localSought = "cluster/sought"
)

// soughtWithin is how soon after the founding the calls of another cluster must begin to count for localSought. Anyone can make such
// calls, so they must not be able to make an established node unready.
const soughtWithin = 5 * time.Minute

// Refounded reports whether the node has probably lost its data directory, and has then founded a new cluster.
func (n *Node) Refounded() bool {
	m, err := n.currentMember()
	if err != nil {
		return false
	}
	lasting, _ := m.mux.Rejected()
	return lasting >= troubleAfter && m.isAlone()
}

// Sought reports whether a node of another cluster has called this node, which is alone in a cluster that it has founded. Unlike
// Refounded, it doesn't wait for the calls to last. Anyone can make such a call.
func (n *Node) Sought() bool {
	m, err := n.currentMember()
	if err != nil {
		return false
	}
	_, host := m.mux.Rejected()
	return host != "" && m.isAlone()
}

// LostItsKeys reports whether another cluster has looked for a member at this node's address since the node founded its own, and
// nobody has configured the new cluster or joined it. The node's files would then be served without the store's access rules.
// A restart doesn't change the result.
func (n *Node) LostItsKeys() bool {
	m, err := n.currentMember()
	if err != nil {
		return false
	}
	return m.soughtBy() != "" && m.isAlone() && !m.hasOperatorsKeys()
}

// forgetFounding deletes the records about the cluster that this node has founded. It is called when the node joins another cluster.
func (n *Node) forgetFounding() error {
	return errors.Join(n.o.Store.DeleteLocal(localFounded), n.o.Store.DeleteLocal(localSought))
}

// isAlone reports whether this node was not told to join a cluster, and is the only member of its cluster.
func (m *member) isAlone() bool { return m.n.o.Join == nil && len(m.members()) == 1 }

// soughtBy returns the host of another cluster's node that began to call this address soon after the founding, or "". Once the calls
// have lasted for troubleAfter, it stores the host in localSought.
func (m *member) soughtBy() string {
	if host, has := m.store.Local(localSought); has {
		return string(host)
	}
	lasting, host := m.mux.Rejected()
	if lasting < troubleAfter {
		return ""
	}
	text, _ := m.store.Local(localFounded)
	founded, err := time.Parse(time.RFC3339, string(text))
	// localFounded is missing if the node has joined its cluster, or if an older release founded it.
	if err != nil || m.mux.RejectedSince().Sub(founded) > soughtWithin {
		return ""
	}
	if err := m.store.SetLocal(localSought, []byte(host)); err != nil {
		m.log.Debug("can't record that another cluster expects a member here, so a restart forgets it", "err", err)
	}
	return host
}

// hasOperatorsKeys reports whether an operator has stored any key. It ignores the keys that nodes write by themselves, and
// maintenance windows, which configure nothing.
func (m *member) hasOperatorsKeys() bool {
	for entry := range m.store.View().Under("") {
		isIgnored := kv.Under("cluster", entry.Key) || kv.Under(keyscope.MaintenanceKey, entry.Key) || spec.Managed(string(entry.Key))
		if entry.Own == nil && !isIgnored {
			return true
		}
	}
	return false
}

// refoundedAlarm adds an alarm if this node has probably founded its cluster by accident.
func (m *member) refoundedAlarm(alarms *finding.Alarms) {
	const (
		rejoin  = "if it belongs to that cluster, restart it with --join TOKEN --adopt; "
		problem = "this node has founded its own cluster, but a node at %s expects a member of another cluster at this address"
	)
	switch {
	case m.n.LostItsKeys():
		alarm := alarms.Add(finding.ClusterNotFormed,
			problem, m.soughtBy())
		alarm.Remedy = rejoin + "to keep it as a new cluster, run agent force-leave there, and store any key here, as with agent config set app/new-cluster yes"
	case m.n.Refounded():
		_, host := m.mux.Rejected()
		alarm := alarms.Add(finding.ClusterNotFormed, problem, host)
		alarm.Remedy = rejoin + "otherwise run agent force-leave there"
	}
}
