package upstream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"grapevine/gateway/upstream/health"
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
	// CutOff reports whether this node may be cut off from the majority. No instance is vacated then.
	CutOff() bool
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
	hide   func(string) string // hides the values of variables in texts for other nodes; may be nil

	// These are from the previous Look.
	looked bool
	self   string
	view   kv.View
}

// newPeerHealth returns nil if there are no peers.
func newPeerHealth(peers Peers, source Source, hide func(string) string) health.Peers {
	if peers == nil {
		return nil
	}
	return &peerHealth{peers: peers, source: source, hide: hide}
}

// Look implements health.Peers. It reads only the subjects that have changed, if the store remembers them.
func (o *peerHealth) Look() health.Outlook {
	look := health.Outlook{ReceivedChanged: o.source.Changed(), Received: map[health.Subject][]health.PeerResult{}}
	look.Self, look.Nodes, look.NodesChanged = o.peers.Gateways()
	view := o.source.View()
	keys, remembered := view.ChangedSince(o.view)
	look.Partial = o.looked && remembered && look.Self == o.self
	o.self, o.view = look.Self, view
	if !look.Partial {
		o.read(healthPrefix, look.Received)
		o.looked = true
		return look
	}
	for _, key := range keys {
		subject, node, ok := splitHealthKey(key)
		if _, done := look.Received[subject]; ok && !done && node != o.self {
			look.Received[subject] = nil
			o.read(subjectPrefix(subject), look.Received)
		}
	}
	return look
}

// read adds the other nodes' results below a prefix to said. A report counts only if its own node wrote it and is reachable.
func (o *peerHealth) read(prefix string, said map[health.Subject][]health.PeerResult) {
	for entry := range o.view.Under(prefix) {
		if entry.Own == nil {
			continue
		}
		if string(entry.Own.Owner) == o.self {
			if !o.looked { // left over from before a restart
				_ = o.peers.Withdraw(entry.Key)
			}
			continue
		}
		subject, node, ok := splitHealthKey(entry.Key)
		if !ok || node != string(entry.Own.Owner) || entry.Own.Orphaned {
			continue
		}
		if s, err := readHealthReport(entry.Value); err == nil {
			said[subject] = append(said[subject], health.PeerResult{Node: node, Up: s.State == health.Healthy.String(), Count: s.Count})
		}
	}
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

// IsHarmlessResult reports whether key has the result of a health check, and its new value is no failure. A withdrawn result has an
// empty value.
func IsHarmlessResult(key kv.Key, value []byte) bool {
	if !strings.HasPrefix(string(key), healthPrefix) {
		return false
	}
	report, err := readHealthReport(value)
	return len(value) == 0 || err == nil && report.State == health.Healthy.String()
}

func splitHealthKey(key kv.Key) (subject health.Subject, node string, ok bool) {
	rest, ok := strings.CutPrefix(string(key), healthPrefix)
	parts := strings.Split(rest, "/")
	if !ok || len(parts) != 3 {
		return subject, "", false
	}
	return health.Subject{Cluster: parts[0], Question: parts[1]}, parts[2], true
}

func (o *peerHealth) key(s health.Subject) kv.Key {
	return kv.Key(subjectPrefix(s) + o.self)
}

func subjectPrefix(s health.Subject) string { return healthPrefix + s.Cluster + "/" + s.Question + "/" }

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
