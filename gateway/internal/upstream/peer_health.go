package upstream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"grapevine/gateway/health"
	"grapevine/kv"
)

// Only a few nodes check each destination. They share the results in ephemeral keys,
// gateway/health/{clusterId}/{question}/{nodeId}. The question is a hash of the check and the address, so nodes
// whose configuration differs for a moment never use each other's results.

// Peers are the other nodes. Its methods are safe for concurrent use and don't block.
type Peers interface {
	// Gateways returns the id of this node, the ids of all live nodes that run a gateway, and a channel that is
	// closed when they change.
	Gateways() (self string, living []string, changed <-chan struct{})
	// Put and Withdraw change ephemeral keys of this node, see kv.Own.
	Put(key kv.Key, value []byte) error
	Withdraw(keys ...kv.Key) error
}

// Source provides the keys of all nodes. Call Changed before View, so that no change is missed.
type Source interface {
	View() kv.View
	Changed() <-chan struct{}
}

const healthPrefix = "gateway/health/"

// healthReport is the value of a key below healthPrefix. Nodes use only State and Count. The other fields are
// for people.
type healthReport struct {
	Address string `json:"address"`
	State   string `json:"state"` // healthy or unhealthy
	Why     string `json:"why,omitempty"`
	Good    uint64 `json:"good"` // number of good answers
	Bad     uint64 `json:"bad"`
	Count   uint64 `json:"count"` // number of reports since the node started
}

// peerHealth passes the results of other nodes to the monitor. It is not safe for concurrent use.
type peerHealth struct {
	peers  Peers
	source Source
	hide   func(string) string // see Options.HideVariables

	self     string
	reports  map[kv.Key]*peerReport
	opinions map[health.Subject][]health.Opinion
}

// peerReport is a key that was read. opinion is nil if the key is invalid.
type peerReport struct {
	mark    kv.Ownership
	subject health.Subject
	opinion *health.Opinion
	seen    bool
}

// newPeerHealth returns nil if there are no peers.
func newPeerHealth(peers Peers, source Source, hide func(string) string) health.Peers {
	if peers == nil {
		return nil
	}
	return &peerHealth{peers: peers, source: source, hide: hide, reports: map[kv.Key]*peerReport{}}
}

// Look implements health.Peers. It reads only keys that have changed.
func (o *peerHealth) Look() health.Outlook {
	look := health.Outlook{SaidChanged: o.source.Changed()}
	look.Self, look.Nodes, look.NodesChanged = o.peers.Gateways()
	first := o.opinions == nil
	changed := first || look.Self != o.self
	o.self = look.Self
	for entry := range o.source.View().Under(healthPrefix) {
		if entry.Own == nil {
			continue
		}
		if first && string(entry.Own.Owner) == o.self { // left over from before a restart
			_ = o.peers.Withdraw(entry.Key)
		}
		h := o.reports[entry.Key]
		if h == nil || h.mark != *entry.Own {
			h = newPeerReport(entry)
			o.reports[entry.Key] = h
			changed = true
		}
		h.seen = true
	}
	for key, h := range o.reports {
		if !h.seen {
			delete(o.reports, key)
			changed = true
		}
		h.seen = false
	}
	if changed {
		o.gather()
	}
	look.Said = o.opinions
	return look
}

func (o *peerHealth) gather() {
	o.opinions = map[health.Subject][]health.Opinion{}
	for _, h := range o.reports {
		if h.opinion != nil && h.opinion.Node != o.self {
			o.opinions[h.subject] = append(o.opinions[h.subject], *h.opinion)
		}
	}
}

// newPeerReport reads a key. A report counts only if its own node wrote it and is reachable.
func newPeerReport(entry kv.Entry) *peerReport {
	h := &peerReport{mark: *entry.Own}
	subject, node, ok := splitHealthKey(entry.Key)
	if !ok || node != string(entry.Own.Owner) || entry.Own.Orphaned {
		return h
	}
	if s, err := readHealthReport(entry.Value); err == nil {
		h.subject = subject
		h.opinion = &health.Opinion{Node: node, Up: s.State == health.Healthy.String(), Count: s.Count}
	}
	return h
}

func readHealthReport(value []byte) (s healthReport, err error) {
	d := json.NewDecoder(bytes.NewReader(value))
	if err := d.Decode(&s); err != nil {
		return s, err
	}
	if s.State != health.Healthy.String() && s.State != health.Unhealthy.String() {
		return s, fmt.Errorf("state %q is neither healthy nor unhealthy", s.State)
	}
	return s, nil
}

func splitHealthKey(key kv.Key) (subject health.Subject, node string, ok bool) {
	parts := strings.Split(strings.TrimPrefix(string(key), healthPrefix), "/")
	if len(parts) != 3 {
		return subject, "", false
	}
	return health.Subject{Cluster: parts[0], Question: parts[1]}, parts[2], true
}

func (o *peerHealth) key(s health.Subject) kv.Key {
	return kv.Key(healthPrefix + s.Cluster + "/" + s.Question + "/" + o.self)
}

// maxReason is the maximum length of a shared reason, in bytes.
const maxReason = 256

// Tell implements health.Peers.
func (o *peerHealth) Tell(f health.Finding) error {
	if o.hide != nil {
		f.Address, f.Why = o.hide(f.Address), o.hide(f.Why)
	}
	s := healthReport{Address: f.Address, State: health.Healthy.String(), Good: f.Good, Bad: f.Bad, Count: f.Count}
	if !f.Up {
		s.State, s.Why = health.Unhealthy.String(), f.Why[:min(len(f.Why), maxReason)]
	}
	value, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return o.peers.Put(o.key(f.Subject), value)
}

// Withdraw implements health.Peers.
func (o *peerHealth) Withdraw(s health.Subject) { _ = o.peers.Withdraw(o.key(s)) }
