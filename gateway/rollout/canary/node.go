// Package canary is a gateway's part in a canary: it decides whether the node serves the new values, and counts the
// requests that the leader compares. See docs/design/changes.md.
package canary

import (
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/gateway/rollout"
	"grapevine/kv"
)

// Disk stores values durably on this node.
type Disk interface {
	SetLocal(name string, value []byte) error
	LocalUnder(prefix string) iter.Seq2[string, []byte]
	// AwaitLocals returns when the values that were set are on disk, or with the reason why they are not.
	AwaitLocals() error
}

// usedName is the local value with the id of the last canary that this node has begun to serve. It is never deleted,
// because a store that has lost its last revisions in a crash may receive the canary again.
const usedName = "canary"

// Node decides whether this node serves the new values of a canary. Only Current and Renew may be called concurrently.
type Node struct {
	ID     string // "": the node takes part in no canary
	Disk   Disk
	Logger *slog.Logger
	Now    func() time.Time // for the deadline
	// Resumes is the part that the previous process had until it handed over, or nil.
	Resumes *rollout.Handover

	part atomic.Pointer[Part]
}

// Part is this node's role in a canary. It is immutable, except for its lease. The leader renews the lease with each poll. If it
// expires, the node returns to the old values by itself.
type Part struct {
	*rollout.Rollout
	// Overlay is nil unless the node serves the new values. If it should but doesn't, Problem says why.
	Overlay *kv.Overlay
	Problem string
	// Waiting is set while the node keeps the old values until Node.Apply.
	Waiting bool
	// Until is when the node stops serving the new values, or waiting, at the latest. It is zero if the node does neither.
	Until time.Time

	leaseEnd atomic.Pointer[time.Time] // nil unless the node serves the new values
	resumed  *rollout.Handover         // nil unless the previous process has begun this part
}

// NextCheck returns when Node.View must be called again for the part to end on time. Until must not be zero.
func (p *Part) NextCheck() time.Time {
	next := time.Now().Add(rollout.Lease) // the lease of a waiting node can begin at any time
	if end := p.leaseEnd.Load(); end != nil {
		next = *end
	}
	if p.Until.Before(next) {
		return p.Until
	}
	return next
}

func (p *Part) renew() { p.leaseEnd.Store(new(time.Now().Add(rollout.Lease))) }

// Renew extends the lease, if the node serves the new values of the canary with this id.
func (n *Node) Renew(id string) {
	if part := n.part.Load(); part != nil && part.ID == id && part.Overlay != nil {
		part.renew()
	}
}

// Current returns the node's part as of the last call of View, or nil if it has none.
func (n *Node) Current() *Part { return n.part.Load() }

// View returns the view that the node should serve: the stored view, with the canary's values if this node serves them. It also
// notices the start and the end of a canary, and an expired lease or deadline.
func (n *Node) View(stored kv.View) kv.View {
	record, running := stored.Get(rollout.Canary.Key())
	part := n.part.Load()
	switch {
	case !running || n.ID == "":
		n.part.Store(nil)
		return stored
	case part == nil || part.Start.ModRev != record.ModRev || string(part.Start.Value) != string(record.Value):
		part = n.join(rollout.Canary.Read(stored))
		n.part.Store(part)
	}
	switch now, leaseEnd := time.Now(), part.leaseEnd.Load(); {
	case !part.Until.IsZero() && !now.Before(part.Until):
		n.Withdraw("the deadline has passed by its clock")
	case leaseEnd != nil && !now.Before(*leaseEnd):
		n.Withdraw("no leader has renewed its lease within " + rollout.Lease.String())
	}
	return stored.With(n.Current().Overlay)
}

// join returns this node's Part in a canary that it sees for the first time.
func (n *Node) join(r *rollout.Rollout) *Part {
	part := &Part{Rollout: r}
	if !rollout.Includes(r.Nodes, n.ID) {
		return part
	}
	if n.Resumes != nil && n.Resumes.ID == r.ID {
		part.resumed = n.Resumes
		n.Resumes = nil
	} else if part.Problem = n.markUsed(r.ID); part.Problem != "" {
		n.Logger.Warn("this node does not serve the canary", "canary", r.ID, "reason", part.Problem)
		return part
	}
	// The result has a monotonic reading, so the timeout holds even if the wall clock is wrong.
	part.Until = time.Now().Add(min(r.Timeout, r.Deadline.Sub(n.Now())))
	part.Waiting = r.Lead > 0 && (part.resumed == nil || part.resumed.Waiting)
	if part.Waiting {
		return part
	}
	return n.serve(part)
}

// serve returns the Part with which the node begins to serve the new values.
func (n *Node) serve(before *Part) *Part {
	r := before.Rollout
	n.Logger.Info("this node serves a canary", "canary", r.ID, "keys", rollout.List(r.Keys()), "deadline", r.Deadline.UTC().Format(time.RFC3339))
	part := &Part{Rollout: r, Overlay: r.Overlay(), Until: before.Until, resumed: before.resumed}
	part.renew()
	return part
}

// Apply adds the new values to later views, if the node waits in the canary with this id.
func (n *Node) Apply(id string) {
	if part := n.part.Load(); part != nil && part.ID == id && part.Waiting {
		n.part.Store(n.serve(part))
	}
}

// markUsed ensures that the node uses a canary only once, because its values may have crashed the process.
func (n *Node) markUsed(id string) (problem string) {
	for name, used := range n.Disk.LocalUnder(usedName) {
		if name == usedName && string(used) == id {
			return "it was restarted"
		}
	}
	err := n.Disk.SetLocal(usedName, []byte(id))
	if err == nil { // an agent writes in the background
		err = n.Disk.AwaitLocals()
	}
	if err != nil {
		return fmt.Sprintf("it can't write to its disk: %v", err)
	}
	return ""
}

// Withdraw makes the node serve the old values for the rest of the canary. It reports whether it served the new ones.
func (n *Node) Withdraw(problem string) bool {
	part := n.part.Load()
	if part == nil || part.Until.IsZero() {
		return false
	}
	n.part.Store(&Part{Rollout: part.Rollout, Problem: problem})
	n.Logger.Warn("this node does not serve the canary", "canary", part.ID, "reason", problem)
	return part.Overlay != nil
}
