package membership

import (
	"time"

	"grapevine/agent/operation"
	"grapevine/internal/base/peer"
)

// The JSON documents about the cluster.

// Statuses of a Member. A suspect node did not answer a probe, but still counts as alive. An unknown one was a member before
// this node started, and has not had time to respond.
const (
	StatusAlive   = "alive"
	StatusSuspect = "suspect"
	StatusDead    = "dead"
	StatusLeft    = "left"
	StatusUnknown = "unknown"
)

// Member is a node as the answering node knows it.
type Member struct {
	Node      string `json:"node" doc:"the node's name"`
	ID        string `json:"id" doc:"the node's id"`
	Address   string `json:"address" doc:"the address at which other nodes reach it"`
	Status    string `json:"status" doc:"alive; suspect: did not answer a probe, still counts as alive; dead: stopped answering without leaving; left; unknown: the node that answers has just started, and has not met it yet"`
	Role      string `json:"role" doc:"voter, learner (gets the same data as voters but does not vote) or edge"`
	Version   string `json:"version" doc:"the version of its agent"`
	Applied   string `json:"applied" doc:"the revision that it serves; 0.0 if not known yet"`
	Lag       uint64 `json:"lag" doc:"how many revisions it is behind the newest that is known"`
	LagMs     int64  `json:"lagMs" doc:"milliseconds since it fell behind; 0 if it is not behind"`
	Region    string `json:"region" doc:"its region; empty: none is set"`
	Leader    bool   `json:"leader" doc:"it is the leader"`
	Self      bool   `json:"self" doc:"it is the node that answers"`
	Demoted   bool   `json:"demoted,omitempty" doc:"an operator demoted it: it gets no vote until it is promoted"`
	NoGateway bool   `json:"noGateway,omitempty" doc:"it runs no gateway, so writes don't wait for it"`

	Stopped bool `json:"stopped,omitempty" doc:"it is dead, and its last message was that it stops"`

	ReadOnly      bool `json:"readOnly,omitempty" doc:"it is a read-only edge: other nodes let it change nothing"`
	AllowAnnounce bool `json:"allowAnnounce,omitempty" doc:"it is a read-only edge that may announce instances"`

	DrainedSince time.Time `json:"drainedSince,omitzero" doc:"when an operator took its host out with agent drain; absent if it is not drained"`

	Replaces string `json:"replaces,omitempty" doc:"the id of the dead node that had this address before; force-leave removes that node"`

	UDPBlocked bool `json:"udpBlocked,omitempty" doc:"the node that answers reaches it only over TCP: UDP packets are lost in one direction or both"`

	OperatorHash string `json:"operatorHash,omitempty" doc:"the hash of the operators' keys as it serves them; absent if it has reported none"`
	Drifted      bool   `json:"drifted,omitempty" doc:"its operatorHash differs from most nodes with the same version and revision"`
	Canary       bool   `json:"canary,omitempty" doc:"it serves the values of a canary; its operatorHash is only compared among such nodes"`

	// Level is its feature level, or 0 if it has not reported one.
	Level int `json:"-"`
}

// Live reports whether the member counts as alive.
func (m Member) Live() bool { return m.Status == StatusAlive || m.Status == StatusSuspect }

// Condition returns whether the member is down or drained.
func (m Member) Condition() peer.Condition {
	return peer.ConditionOf(m.Status == StatusDead, !m.DrainedSince.IsZero())
}

// IsUnreachable reports whether the member is dead, or has not been met yet.
func (m Member) IsUnreachable() bool { return m.Status == StatusDead || m.Status == StatusUnknown }

func onlyLive(members []Member) []Member {
	return operation.Only(members, Member.Live)
}

// IsOff reports whether the member is known to get no requests. Any other dead member may only be cut off.
func (m Member) IsOff() bool {
	return m.Status == StatusLeft || m.Stopped || (m.Status == StatusDead && !m.DrainedSince.IsZero())
}

// Peer is a voter or a learner.
type Peer struct {
	Node    string `json:"node" doc:"the node's name"`
	ID      string `json:"id" doc:"the node's id"`
	Address string `json:"address" doc:"the address at which the other voters reach it"`
	Role    string `json:"role" doc:"voter or learner"`
	Leader  bool   `json:"leader" doc:"it is the leader"`
	Demoted bool   `json:"demoted,omitempty" doc:"an operator demoted it: it gets no vote until it is promoted"`
}

// Reach is the result of one node's probe of another.
type Reach struct {
	From    string `json:"from" doc:"the name of the node that probed"`
	To      string `json:"to" doc:"the name of the node that was probed"`
	UDP     *Probe `json:"udp,omitempty" doc:"the probe over UDP, which gossip uses; absent if not tried"`
	TCP     *Probe `json:"tcp,omitempty" doc:"the probe over TCP, which gossip uses for larger changes and nodes use for calls; absent if not tried"`
	Raft    *Probe `json:"raft,omitempty" doc:"the probe over the Raft connection; absent if one of the two nodes does not take part in Raft"`
	Problem string `json:"problem,omitempty" doc:"why there is no result: the node in from did not answer"`
}

// Probe is the result of one attempt.
type Probe struct {
	OK      bool   `json:"ok" doc:"the probe was answered"`
	Us      int64  `json:"us" doc:"microseconds until the answer came"`
	Problem string `json:"problem,omitempty" doc:"why not"`
}

// Token is a join token without its secret.
type Token struct {
	ID      string    `json:"id" doc:"the token's id; it can't be used to join"`
	Role    string    `json:"role" doc:"what joining nodes may become: voter or edge"`
	Created time.Time `json:"created" doc:"when it was made"`
	Expires time.Time `json:"expires" doc:"when it expires"`
	Uses    int       `json:"uses" doc:"how many nodes can join with it; 0: any number"`
	Used    int       `json:"used" doc:"how many nodes have joined with it, if uses are counted"`
	State   string    `json:"state" doc:"live, expired or used-up"`

	ReadOnly      bool `json:"readOnly,omitempty" doc:"it admits read-only edges, which other nodes let change nothing"`
	AllowAnnounce bool `json:"allowAnnounce,omitempty" doc:"these read-only edges may announce instances"`
}
