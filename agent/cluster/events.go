package cluster

import (
	"context"
	"time"

	"grapevine/agent/events"
	"grapevine/agent/internal/calls"
	"grapevine/kv/gossip"
)

// eventsLevel is the first feature level whose nodes serve calls.Events.
const eventsLevel = 1

// eventsTimeout limits how long a node that hangs can delay the reporter.
const eventsTimeout = 3 * time.Second

// Events returns the cluster for this node's recorder of events.
func (n *Node) Events() events.Cluster { return eventCluster{n} }

// eventCluster implements events.Cluster.
type eventCluster struct{ n *Node }

func (c eventCluster) ID() string {
	if m := c.n.member.Load(); m != nil {
		return m.id.Cluster().ID().String()
	}
	return ""
}

func (c eventCluster) Leader() string {
	if m := c.n.member.Load(); m != nil {
		return m.lead.response().Node
	}
	return ""
}

func (c eventCluster) Members() (members []events.Member) {
	m := c.n.member.Load()
	if m == nil {
		return nil
	}
	for other := range m.gossip.EachMember() {
		members = append(members, events.Member{
			ID: string(other.ID), Name: other.Name, Address: other.Peer,
			Alive: alive(other), Dead: other.Status == gossip.Dead, Voter: other.Role == gossip.Voter, ReadOnly: other.ReadOnly,
		})
	}
	return members
}

func (c eventCluster) Reports(node string) bool {
	facts, known := c.n.facts().of[node]
	if !known {
		return true // otherwise, a node that has just started would replace the leader as the reporter
	}
	return facts.Level >= eventsLevel && facts.Addresses["http"] != ""
}

func (c eventCluster) Call(ctx context.Context, to events.Member, request events.Request) (response events.Response, err error) {
	m, err := c.n.in()
	if err != nil {
		return response, err
	}
	client, readOnly := m.clientFor(to.ID)
	response, err = calls.Events.Within(eventsTimeout).Do(ctx, client, byID(to.ID), request)
	if readOnly {
		response.Journal = nil
	}
	return response, err
}

// CertificateOverdue reports whether this node's own certificate should have been renewed, and when it expires.
func (n *Node) CertificateOverdue() (expires time.Time, overdue bool) {
	m := n.member.Load()
	if m == nil || m.id.Insecure() {
		return time.Time{}, false
	}
	return m.id.Expires(), m.id.Expires().Sub(n.o.Clock.Now()) < certificateAlarm
}
