package reviewing

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/agent/internal/peer"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/escape"
	"grapevine/internal/rollout"
	"grapevine/kv"
)

// FilesPrefix is followed by the id of a node whose files have values that keys can replace. The ephemeral key has their
// Digest. It is of feature level 3.
const FilesPrefix = "gateway/nodes/files/"

// Digest returns a JSON string that is equal for files with the same shared values and settings of listeners, or "" if they
// have none.
func Digest(file *spec.File) string {
	values := file.SharedValues()
	for name, l := range file.NamedListeners {
		settings := *l
		settings.Address = "" // each node has its own
		values[plan.ListenerPrefix+name] = spec.Encode(&settings)
	}
	if len(values) == 0 {
		return ""
	}
	sum := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(sum, "%s %s\n", key, values[key])
	}
	return fmt.Sprintf(`"%x"`, sum.Sum(nil)[:16])
}

// Question asks a node about a write. It and Answer are formats on the wire.
type Question struct {
	Ops   []Op  `json:"ops"`
	Scope Scope `json:"scope,omitempty"` // none: the author may write all keys
}

// Op deletes a prefix, or else deletes a key if it has no value, or else puts it.
type Op struct {
	Key    kv.Key          `json:"key,omitempty"`
	Prefix string          `json:"prefix,omitempty"`
	Value  json.RawMessage `json:"value,omitempty"`
}

// Answer is what a write does together with a node's files. Each list has up to maxFaults elements.
type Answer struct {
	Opened     []spec.Fault `json:"opened,omitempty"`
	Intrusions []spec.Fault `json:"intrusions,omitempty"`
}

const (
	maxFaults = 20
	maxText   = 500 // bytes of a part of a fault from another node
	// maxGroups limits the calls for one write. Files with variables can differ on each node.
	maxGroups = 64
	// askTimeout limits a call. If it fails, a second node with the same files is asked.
	askTimeout = 2 * time.Second
)

// Answer responds to a question with the node's current view.
func (n Node) Answer(current kv.View, q Question) (a Answer, err error) {
	ops := make([]kv.Op, len(q.Ops))
	for i, op := range q.Ops {
		switch {
		case op.Prefix != "":
			ops[i] = kv.DeleteRange(op.Prefix)
		case op.Value == nil:
			ops[i] = kv.Delete(op.Key)
		default:
			ops[i] = kv.Put(op.Key, op.Value)
		}
	}
	candidate, err := After(current, ops)
	if err != nil {
		return a, err
	}
	if len(q.Scope) > 0 {
		a.Intrusions, err = n.Intrusions(current, candidate, q.Scope)
	}
	if err == nil {
		keys, _ := candidate.ChangedSince(current) // it is the next revision
		a.Opened = n.Opened(current, candidate, keys)
	}
	return Answer{Opened: printable(a.Opened), Intrusions: printable(a.Intrusions)}, err
}

// printable limits faults that pass between nodes.
func printable(faults []spec.Fault) (limited []spec.Fault) {
	line := func(text string) string { return escape.Line(text[:min(len(text), maxText)]) }
	for _, f := range faults[:min(len(faults), maxFaults)] {
		limited = append(limited, spec.Fault{Key: line(f.Key), Field: line(f.Field), Value: line(f.Value), Problem: line(f.Problem)})
	}
	return limited
}

// Others asks the nodes whose files differ from those of this one.
type Others struct {
	ID kv.OwnerID // of this node
	// Gateways returns the names of the live gateways, by id.
	Gateways func() map[kv.OwnerID]string
	Ask      func(ctx context.Context, node kv.OwnerID, q Question) (Answer, error)
}

// Report is the answer of the nodes that have the same files.
type Report struct {
	Answer
	Nodes string // their names, for a message
	Err   error  // why they have not answered
}

// Review asks one node for each set of files about a write. It calls none if all nodes have the same files, or if files don't
// matter: an operator only changes values that the store has already.
func (o *Others) Review(ctx context.Context, view kv.View, ops []kv.Op, scope Scope) []Report {
	q, replacesFiles := Question{Scope: scope}, false
	for _, op := range ops {
		if key := op.Key + kv.Key(op.Prefix); kv.Under("gateway", key) && !spec.Managed(string(key)) && !plan.IsMaterial(string(key)) {
			_, stored := view.Get(op.Key)
			q.Ops, replacesFiles = append(q.Ops, Op{op.Key, op.Prefix, op.Value}), replacesFiles || !stored || op.Kind != kv.OpPut
		}
	}
	if q.Ops == nil || !replacesFiles && len(scope) == 0 {
		return nil
	}
	groups, names := o.groups(view)
	digests := slices.Sorted(maps.Keys(groups))
	reports := make([]Report, min(len(digests), maxGroups+1))
	peer.Each(reports, peer.AllNodes, func(i int, _ Report) {
		r, nodes := &reports[i], groups[digests[i]]
		switch {
		case i == maxGroups:
			for _, digest := range digests[i+1:] {
				nodes = append(nodes, groups[digest]...)
			}
			r.Err = ErrTooManyFiles
		case digests[i] == "": // or their release doesn't say, so that they may have files that allow the write
			r.Answer, r.Err = Of(nil).Answer(view, Question{Ops: q.Ops})
		default:
			r.Answer, r.Err = o.askOne(ctx, nodes, q)
		}
		var shown []string
		for _, id := range nodes {
			shown = append(shown, names[id])
		}
		r.Nodes = rollout.List(shown)
	})
	return reports
}

// ErrTooManyFiles is the error of the nodes that Review leaves out.
var ErrTooManyFiles = errors.New("the nodes have too many different files")

// groups returns the live gateways whose files differ from those of this node, by digest, and the names of all.
func (o *Others) groups(view kv.View) (groups map[string][]kv.OwnerID, names map[kv.OwnerID]string) {
	digests, kinds := map[kv.OwnerID]string{}, map[kv.OwnerID]string{}
	for entry := range view.Under(FilesPrefix) {
		if entry.Own != nil && entry.Key == kv.Key(FilesPrefix+entry.Own.Owner) {
			digests[entry.Own.Owner] = string(entry.Value)
			if entry.Own.Mark.ReadOnly() { // it must not answer for other kinds of nodes, nor be sorted before them
				kinds[entry.Own.Owner] = "read-only "
			}
		}
	}
	if len(digests) == 0 {
		return nil, nil
	}
	groups, names = map[string][]kv.OwnerID{}, o.Gateways()
	for _, id := range slices.Sorted(maps.Keys(names)) {
		if digests[id] != digests[o.ID] {
			group := kinds[id] + digests[id]
			groups[group] = append(groups[group], id)
		}
	}
	return groups, names
}

func (o *Others) askOne(ctx context.Context, nodes []kv.OwnerID, q Question) (a Answer, err error) {
	for _, node := range nodes[:min(len(nodes), 2)] {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		a, err = o.Ask(asking, node, q)
		cancel()
		if err == nil {
			break
		}
	}
	return Answer{Opened: printable(a.Opened), Intrusions: printable(a.Intrusions)}, err
}
