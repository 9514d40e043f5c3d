// Package rollout defines how the store keeps a change that may undo itself: a canary, which only some nodes serve, or an
// unconfirmed change, which all serve until its deadline. See docs/design/changes.md.
package rollout

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// Kind is the prefix of a rollout's keys. There is at most one rollout of each kind.
type Kind string

const (
	Canary      Kind = "gateway/canary/"
	Unconfirmed Kind = "gateway/unconfirmed/"
)

// Key returns the key of the Record. Putting it starts a rollout, and deleting it ends one: the leader adds the rest.
func (k Kind) Key() kv.Key { return kv.Key(k) + "record" }

// These names follow the Kind, and precede the key of a change.
const (
	putPrefix    = "put/"
	deletePrefix = "delete/"
	keptPrefix   = "kept/"
)

// Record describes a rollout.
type Record struct {
	ID string `json:"id"`
	// Timeout is the time from the start to Deadline. The leader sets Deadline by the cluster's time.
	Timeout  time.Duration `json:"timeout"`
	Deadline time.Time     `json:"deadline"`

	// Scope is the scope of the author's token. Its prefixes are empty if the author may write all keys, and nil in a record
	// that was stored below feature level 3.
	Scope keyscope.Scope `json:"scope,omitzero"`

	// Publishes is set if an unconfirmed change has hidden an announced route, so that its undo may serve one again.
	Publishes bool `json:"publishes,omitempty"`

	// The other fields describe a canary. Nodes serve its values, and Baseline are the nodes that they are compared with.
	Nodes    []Node `json:"nodes,omitempty"`
	Baseline []Node `json:"baseline,omitempty"`
	Manual   bool   `json:"manual,omitempty"`
	Limits   Limits `json:"limits,omitzero"`

	// Lead is the first period of a canary on all nodes, in which they keep the old values. Their requests in that time are
	// the baseline, and Baseline is empty. It is a part of Timeout.
	Lead time.Duration `json:"lead,omitempty"`
	// NeedsTraffic aborts the canary if only Nodes have requests.
	NeedsTraffic bool `json:"needsTraffic,omitempty"`
}

// LeadEnd returns when the Lead ends, given the deadline by some clock.
func (r *Record) LeadEnd(deadline time.Time) time.Time { return deadline.Add(r.Lead - r.Timeout) }

// Node is a gateway that takes part in a canary.
type Node struct {
	ID     string `json:"id" doc:"the node's id"`
	Name   string `json:"name" doc:"the node's name"`
	Region string `json:"region,omitempty" doc:"the node's region"`
}

// Includes reports whether the node with an id is among nodes.
func Includes(nodes []Node, id string) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id })
}

// Names returns the names of the first nodes, for a message.
func Names(nodes []Node) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	return List(names)
}

// Limits are the thresholds of a canary. Shares are between 0 and 1.
type Limits struct {
	Period        time.Duration `json:"period"`        // of measurement, before a promotion
	ErrorIncrease float64       `json:"errorIncrease"` // of the share of 5xx responses
	Errors        float64       `json:"errors"`        // share of 5xx responses, whatever the baseline has
	Slowdown      float64       `json:"slowdown"`      // a factor
	Latency       time.Duration `json:"latency"`       // of the 90th percentile, whatever the baseline has; 0: no limit
}

// Rollout is a rollout as it is stored.
type Rollout struct {
	Record
	Kind Kind
	// Start is the entry of the record, which has the revision, the author and the message of the start.
	Start kv.Entry
	// Changes are the values of a canary, or those that undo an unconfirmed change. They are sorted by key.
	Changes []kv.Effect
	// Kept are the keys of an unconfirmed change that a later write has changed. They are not in Changes.
	Kept []kv.Key
	// Pinned are the keys in Kept that no write has changed, but whose undo would admit too much after a later write.
	Pinned []kv.Key
}

// Read returns the rollout of a kind, or nil. A record that can't be decoded has no nodes, and its deadline has passed.
func (k Kind) Read(view kv.View) *Rollout {
	start, running := view.Get(k.Key())
	if !running {
		return nil
	}
	r := &Rollout{Kind: k, Start: start}
	if json.Unmarshal(start.Value, &r.Record) != nil {
		r.Record = Record{ID: "unreadable"}
	}
	for entry := range view.Under(string(k)) {
		action, key, _ := strings.Cut(string(entry.Key[len(k):]), "/")
		switch entry.Key = kv.Key(key); action + "/" {
		case putPrefix:
			r.Changes = append(r.Changes, kv.Effect{Entry: entry})
		case deletePrefix:
			r.Changes = append(r.Changes, kv.Effect{Entry: kv.Entry{Key: entry.Key}, Deleted: true})
		case keptPrefix:
			r.Kept = append(r.Kept, entry.Key)
			if len(entry.Value) > 0 {
				r.Pinned = append(r.Pinned, entry.Key)
			}
		}
	}
	slices.SortFunc(r.Changes, func(a, b kv.Effect) int { return cmp.Compare(a.Entry.Key, b.Entry.Key) })
	return r
}

// Keys returns the keys of r.Changes.
func (r *Rollout) Keys() []kv.Key {
	keys := make([]kv.Key, len(r.Changes))
	for i, change := range r.Changes {
		keys[i] = change.Entry.Key
	}
	return keys
}

// Overlay returns r.Changes as an overlay.
func (r *Rollout) Overlay() *kv.Overlay { return kv.NewOverlay(slices.Clone(r.Changes)) }

// InEffect reports whether view has all of r.Changes.
func (r *Rollout) InEffect(view kv.View) bool {
	return !slices.ContainsFunc(r.Changes, func(change kv.Effect) bool {
		entry, there := view.Get(change.Entry.Key)
		return there == change.Deleted || string(entry.Value) != string(change.Entry.Value)
	})
}

// End returns the transaction that ends r and writes changes, unless r has ended already. The caller adds the author.
func (r *Rollout) End(changes []kv.Effect, message string) kv.Txn {
	t := kv.Txn{Compare: []kv.Compare{{Key: r.Start.Key, Target: kv.TargetModRev, Op: kv.Equal, Rev: r.Start.ModRev}}, Message: message, At: time.Now()}
	t.Then = append(Ops(changes), kv.Delete(r.Start.Key))
	return t
}

// Ops returns the operations that have these effects.
func Ops(changes []kv.Effect) []kv.Op {
	ops := make([]kv.Op, len(changes))
	for i, change := range changes {
		ops[i] = kv.Put(change.Entry.Key, change.Entry.Value)
		if change.Deleted {
			ops[i] = kv.Delete(change.Entry.Key)
		}
	}
	return ops
}

// Stage returns the operation that adds a change to a rollout.
func (k Kind) Stage(change kv.Effect) kv.Op {
	if change.Deleted {
		return kv.Put(kv.Key(k)+deletePrefix+change.Entry.Key, nil)
	}
	return kv.Put(kv.Key(k)+putPrefix+change.Entry.Key, change.Entry.Value)
}

// Keep returns the operations that move a key of an unconfirmed change from Rollout.Changes to Rollout.Kept.
func Keep(change kv.Effect) []kv.Op {
	return []kv.Op{kv.Delete(Unconfirmed.Stage(change).Key), kv.Put(kv.Key(Unconfirmed)+keptPrefix+change.Entry.Key, nil)}
}

// Pin is like Keep, and also adds the key to Rollout.Pinned.
func Pin(change kv.Effect) []kv.Op {
	ops := Keep(change)
	ops[1].Value = []byte(`"held"`)
	return ops
}

// Owns reports whether a key belongs to a rollout or an outcome. If it contains a change, changed is the key of that change.
func Owns(key kv.Key) (changed kv.Key, owned bool) {
	for _, k := range [...]Kind{Canary, Unconfirmed} {
		if rest, below := strings.CutPrefix(string(key), string(k)); below {
			_, name, _ := strings.Cut(rest, "/")
			return kv.Key(name), true
		}
	}
	return "", kv.Under(outcomePrefix, key)
}
