package review

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// A key in the store can replace a value in a node's configuration files, and each node can have other files. So a write that is
// harmless on one node may remove a restriction on another. Each node therefore publishes a digest of its files. Before a write,
// the writing node asks one node for each other digest to review it.

// FilesPrefix, followed by a node's id, is the ephemeral key with the Digest of that node's files. A node whose digest is "" has
// no such key.
const FilesPrefix = "gateway/nodes/files/"

// Digest returns a hash, as a JSON string, of those values in a node's files that keys of the store can replace. It leaves out
// the addresses of listeners. It returns "" if there are no such values.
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
	for key, value := range xslices.ByKey(values) {
		fmt.Fprintf(sum, "%s %s\n", key, value)
	}
	return fmt.Sprintf(`"%x"`, sum.Sum(nil)[:16])
}

// Request asks another node to review a write against its own files. Request and Response are sent between nodes, so their JSON
// names must not change.
type Request struct {
	Ops   []Op           `json:"ops"`
	Scope keyscope.Scope `json:"scope,omitzero"` // absent: the author may write all keys
}

// Op is one operation of a write. With a Prefix, it deletes all keys below that. Otherwise it sets Key to Value, or deletes Key
// if there is no Value.
type Op struct {
	Key    kv.Key          `json:"key,omitempty"`
	Prefix string          `json:"prefix,omitempty"`
	Value  json.RawMessage `json:"value,omitempty"`
}

// Response is what a write does together with a node's files. Each list of faults has up to maxFaults elements.
type Response struct {
	OwnershipViolations []spec.Fault      `json:"intrusions,omitempty"`
	Findings            []finding.Finding `json:"findings,omitempty"`
}

const (
	maxFaults = 20
	maxText   = 500 // the maximum length of each text in a Response, in bytes
	// maxGroups limits the calls for one write. Files with variables can differ on each node.
	maxGroups = 64
	// askTimeout limits a call. If it fails, a second node with the same files is asked.
	askTimeout = 2 * time.Second
)

// Answer reviews the write in a Request against the node's files and its current view of the store.
func (n Node) Answer(ctx context.Context, current kv.View, q Request) (a Response, err error) {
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
	if q.Scope.Limited() {
		a.OwnershipViolations, err = n.OwnershipViolations(current, candidate, q.Scope)
	}
	if err == nil {
		keys, _ := candidate.ChangedSince(current) // it is the next revision
		a.Findings = n.Effects(ctx, current, candidate, keys, q.Scope).Findings()
	}
	return a.printable(), err
}

func (a Response) printable() Response {
	limited := Response{OwnershipViolations: printable(a.OwnershipViolations)}
	for _, f := range xslices.First(a.Findings, analysis.MaxFindings) {
		f.Text, f.Remedy = line(f.Text), line(f.Remedy)
		if len(f.Keys) > 0 {
			limited.Findings = append(limited.Findings, f)
		}
	}
	return limited
}

// line cuts a text to maxText, and escapes it so that it prints as one line.
func line(text string) string { return escape.Line(text[:min(len(text), maxText)]) }

// printable limits faults that pass between nodes.
func printable(faults []spec.Fault) (limited []spec.Fault) {
	for _, f := range xslices.First(faults, maxFaults) {
		limited = append(limited, spec.Fault{Key: line(f.Key), Field: line(f.Field), Value: line(f.Value), Problem: line(f.Problem)})
	}
	return limited
}

// Others has writes reviewed by the nodes whose files differ from this node's files.
type Others struct {
	ID kv.OwnerID // of this node
	// NoGateway makes the node ask gateways with the same files too, because it can't review a write itself.
	NoGateway bool
	// Gateways returns the names of the live gateways, by id.
	Gateways func() map[kv.OwnerID]string
	Ask      func(ctx context.Context, node kv.OwnerID, q Request) (Response, error)
	Departed *Departures
	// Removed reports whether an operator has said that a node won't return. It may be nil.
	Removed func(ctx context.Context, id string) bool
}

// Report is the answer of the nodes that have the same files.
type Report struct {
	Response
	Nodes   string // the names of these nodes, for a message
	Err     error  // why they have not answered
	NoFiles bool   // these nodes have no files; they were asked because this node has no gateway
}

// Review asks one node for each other set of files to review a write, and returns a Report for each set. It asks no node if all
// have the same files. It also asks none if files can't matter, because an unlimited token only changes values that are already
// in the store, and that are neither routes nor clusters.
func (o *Others) Review(ctx context.Context, view kv.View, ops []kv.Op, scope keyscope.Scope) []Report {
	q, filesMatter := Request{Scope: scope}, scope.Limited() || o.NoGateway
	for _, op := range ops {
		if key := op.Key + kv.Key(op.Prefix); kv.Under("gateway", key) && !spec.Managed(string(key)) && !plan.IsMaterial(string(key)) {
			_, stored := view.Get(op.Key)
			q.Ops = append(q.Ops, Op{op.Key, op.Prefix, op.Value})
			filesMatter = filesMatter || !stored || op.Kind != kv.OpPut || kv.Under(plan.RoutePrefix, key) || kv.Under(plan.ClusterPrefix, key)
		}
	}
	if q.Ops == nil || !filesMatter {
		return nil
	}
	groups := joinStopped(o.groups(ctx, view))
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
		case digests[i] == "" && o.NoGateway:
			r.NoFiles = true
			r.Response, r.Err = o.askOne(ctx, nodes, Request{Ops: q.Ops})
		case digests[i] == "":
			r.Response, r.Err = Of(nil).Answer(ctx, view, Request{Ops: q.Ops})
		default:
			r.Response, r.Err = o.askOne(ctx, nodes, q)
		}
		var shown []string
		for _, n := range nodes {
			shown = append(shown, n.name)
		}
		r.Nodes = rollout.List(shown)
	})
	return reports
}

// ErrTooManyFiles is the error of the nodes that Review leaves out.
var ErrTooManyFiles = errors.New("the nodes have too many different files")

// files is what a node's key says about its files.
type files struct {
	digest   string
	readOnly bool
}

// group returns a name that is equal for nodes whose review can stand for each other's. Read-only edges are less trusted, so they
// form their own groups. These sort last, so that they can't use up maxGroups.
func (f files) group() string {
	if f.readOnly {
		return "read-only " + f.digest
	}
	return f.digest
}

// filesOfNodes returns the published digests, by node. It ignores a key that another node has written.
func filesOfNodes(view kv.View) map[kv.OwnerID]files {
	all := map[kv.OwnerID]files{}
	for entry := range view.Under(FilesPrefix) {
		if entry.Own != nil && entry.Key == kv.Key(FilesPrefix+entry.Own.Owner) {
			all[entry.Own.Owner] = files{string(entry.Value), entry.Own.Mark.ReadOnly()}
		}
	}
	return all
}

// member is a gateway in a group.
type member struct {
	id      kv.OwnerID
	name    string
	stopped bool
}

// groups returns the gateways whose files differ from this node's files, by the result of files.group. A gateway that has stopped
// recently is included, unless a running one has the same files.
func (o *Others) groups(ctx context.Context, view kv.View) map[string][]member {
	current, departed := filesOfNodes(view), o.Departed.record(view)
	if len(current)+len(departed) == 0 && !o.NoGateway {
		return nil
	}
	groups, running, own := map[string][]member{}, o.Gateways(), current[o.ID].digest
	for id, name := range xslices.ByKey(running) {
		if f := current[id]; f.digest != own || o.NoGateway {
			groups[f.group()] = append(groups[f.group()], member{id: id, name: name})
		}
	}
	covered := maps.Clone(groups)
	for id, f := range current {
		if _, runs := running[id]; !runs { // its key ends a little later
			departed[id] = lastFiles{files: f, name: nameOf(view, id)}
		}
	}
	for id, f := range xslices.ByKey(departed) {
		// A node that runs without the key is starting or stopping, or no longer has files. It can answer for itself.
		if id != o.ID && f.digest != own && covered[f.group()] == nil {
			_, runs := running[id]
			if !runs && o.Removed != nil && o.Removed(ctx, string(id)) {
				continue
			}
			groups[f.group()] = append(groups[f.group()], member{id, cmp.Or(f.name, string(id)), !runs})
		}
	}
	return groups
}

// joinStopped merges the groups in which no node runs, so that a write has one report for them.
func joinStopped(groups map[string][]member) map[string][]member {
	joined := map[string][]member{}
	for name, nodes := range xslices.ByKey(groups) {
		if !slices.ContainsFunc(nodes, func(n member) bool { return !n.stopped }) {
			name = " stopped" // sorted before all digests, so that maxGroups doesn't skip it
		}
		joined[name] = append(joined[name], nodes...)
	}
	return joined
}

// askOne asks the first running node of a group, and the second one if the first doesn't answer.
func (o *Others) askOne(ctx context.Context, nodes []member, q Request) (a Response, err error) {
	err = errStopped
	running := xslices.Without(nodes, func(n member) bool { return n.stopped })
	for _, node := range xslices.First(running, 2) {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		a, err = o.Ask(asking, node.id, q)
		cancel()
		if err == nil {
			break
		}
	}
	return a.printable(), err
}
