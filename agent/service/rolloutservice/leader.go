// Package rolloutservice starts and ends rollouts: it chooses the nodes of a canary, compares them with the others, promotes or
// aborts the canary, and reverts a change that was not confirmed. See docs/design/changes.md.
package rolloutservice

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// Options describe a node. All fields are required.
type Options struct {
	Name  string
	Store interface {
		View() kv.View
		Changed() <-chan struct{}
	}
	// Check validates a write as the leader does. It is only called on nodes with a gateway.
	Check func(current, candidate kv.View) error
	// Review returns what this node needs to review a write.
	Review  func() review.Node
	Propose func(context.Context, kv.Txn) (kv.Result, error)
	Leads   func() bool
	// Now returns the cluster's time if KnowsTime returns true, and else the time of this node.
	Now       func() time.Time
	KnowsTime func() bool
	// Members returns the nodes that this one knows, including itself.
	Members func() []Member
	// Ask calls the gateway of the node with an id, which may be this one.
	Ask func(ctx context.Context, node string, q rollout.Request) (rollout.Report, error)
	// AskProgress calls Decider.LocalProgress on another node.
	AskProgress func(ctx context.Context, node string) (Progress, error)
	Logger      *slog.Logger
}

// Member is a node of the cluster.
type Member struct {
	rollout.Node
	Alive, Gateway, Voter, Leader, ReadOnly bool
}

// Decider supervises rollouts. Every node has one, but it measures and decides only while its node is the leader.
type Decider struct {
	o        Options
	progress atomic.Pointer[Progress] // of the last canary that this node has measured
}

// New returns a Decider. It decides nothing until Run.
func New(o Options) *Decider { return &Decider{o: o} }

// Progress is the state of the leader's measurement.
type Progress struct {
	ID          string               `json:"id"`
	Measured    time.Duration        `json:"measured"` // 0 while the nodes warm up
	Comparisons []rollout.Comparison `json:"comparisons"`
}

// LocalProgress returns this node's last measurement, which is zero if it has made none.
func (d *Decider) LocalProgress() Progress {
	if p := d.progress.Load(); p != nil {
		return *p
	}
	return Progress{}
}

// Progress returns the leader's measurement of a canary.
func (d *Decider) Progress(ctx context.Context, id string) (p Progress, err error) {
	p = d.LocalProgress()
	if !d.o.Leads() {
		err = errors.New("the cluster has no leader")
		for _, m := range d.o.Members() {
			if m.Leader {
				p, err = d.o.AskProgress(ctx, m.ID)
			}
		}
	}
	if err != nil || p.ID != id {
		return Progress{}, err
	}
	return p, nil
}

const (
	// roundInterval is the time between two measurements.
	roundInterval = time.Second
	// checkInterval is how often a node checks whether it leads, while there is a rollout.
	checkInterval = 250 * time.Millisecond
	writeTimeout  = 10 * time.Second
)

// Run ends rollouts whenever this node leads, until ctx is done.
func (d *Decider) Run(ctx context.Context) error {
	var following sync.WaitGroup
	following.Go(func() { d.follow(ctx, rollout.Canary, d.superviseCanary) })
	following.Go(func() { d.follow(ctx, rollout.Unconfirmed, d.superviseUnconfirmed) })
	following.Wait()
	return nil
}

// follow waits for each rollout of a kind, and calls supervise for it whenever this node is the leader. supervise gets the
// rollout's deadline by this node's clock, and a context that ends with the rollout or the leadership.
func (d *Decider) follow(ctx context.Context, kind rollout.Kind, supervise func(context.Context, *rollout.Rollout, time.Time)) {
	var start kv.Entry
	starts := func() (running bool) {
		start, running = d.o.Store.View().Get(kind.Key())
		return running
	}
	for sleep.Until(ctx, d.o.Store.Changed, starts) == nil && ctx.Err() == nil {
		seen := time.Now()
		runs := func() bool {
			now, _ := d.o.Store.View().Get(kind.Key())
			return now.ModRev == start.ModRev
		}
		running, end := context.WithCancel(ctx)
		var leading sync.WaitGroup
		leading.Go(func() {
			var left time.Duration // from seen to the deadline
			if r := kind.Read(d.o.Store.View()); r != nil {
				left = d.timeLeft(running, r, seen)
			}
			peer.WhileLeader(running, checkInterval, d.o.Leads, func(ctx context.Context) {
				if r := kind.Read(d.o.Store.View()); r != nil && r.Start.ModRev == start.ModRev {
					// The cluster's time may have jumped since. That must not end the rollout early.
					supervise(ctx, r, seen.Add(max(left, d.timeLeft(ctx, r, seen))))
				}
			})
		})
		_ = sleep.Until(ctx, d.o.Store.Changed, func() bool { return !runs() }) // the loop checks ctx
		end()
		leading.Wait()
	}
}

// timeLeft returns how long after seen a rollout ends, once the node knows the cluster's time. The result is at most the
// rollout's timeout, whatever the clocks show.
func (d *Decider) timeLeft(ctx context.Context, r *rollout.Rollout, seen time.Time) time.Duration {
	for !d.o.KnowsTime() {
		if time.Since(seen) >= r.Timeout || !sleep.For(ctx, checkInterval) {
			return r.Timeout
		}
	}
	return min(r.Deadline.Add(time.Since(seen)).Sub(d.o.Now()), r.Timeout)
}

// superviseCanary polls the gateways once in each roundInterval, until the canary can be promoted or must be aborted. It then
// writes that decision.
func (d *Decider) superviseCanary(ctx context.Context, r *rollout.Rollout, deadline time.Time) {
	d.progress.Store(nil)
	view := d.o.Store.View()
	t := newTrial(r, view)
	t.leadEnd = r.LeadEnd(deadline)
	overwritten := slices.DeleteFunc(r.Keys(), func(key kv.Key) bool { return !isOverwritten(view, r, key) })
	for next := time.Now(); sleep.For(ctx, time.Until(next)); {
		next = time.Now().Add(roundInterval)
		var v decision
		switch {
		case len(overwritten) > 0:
			v.reason = "another write has changed " + rollout.List(overwritten)
		case time.Now().Before(deadline):
			v = t.round(d.poll(ctx, r, t.request()), time.Now())
			d.progress.Store(new(t.progress()))
		default:
			v = t.expire()
		}
		if v.reason != "" {
			d.conclude(ctx, r, v)
			<-ctx.Done()
			return
		}
	}
}

// pollTimeout limits a call to a gateway.
const pollTimeout = 2 * time.Second

// poll asks the nodes of both groups for their reports, which renews the leases of the canary nodes.
func (d *Decider) poll(ctx context.Context, r *rollout.Rollout, q rollout.Request) []reply {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	alive := map[string]bool{}
	for _, m := range d.o.Members() {
		alive[m.ID] = m.Alive
	}
	return peer.Map(participants(r), peer.AllNodes, func(n rollout.Node) (answer reply) {
		answer.dead = !alive[n.ID]
		if answer.dead {
			return answer
		}
		answer.Report, answer.err = d.o.Ask(ctx, n.ID, q)
		return answer
	})
}

// conclude writes the decision on a canary. If a promotion can't be written, it aborts the canary instead, and repeats that until
// it succeeds or ctx is done. It polls no node meanwhile. So if nothing can be written, the canary nodes' leases expire, and they
// return to the old values.
func (d *Decider) conclude(ctx context.Context, r *rollout.Rollout, v decision) {
	if v.promote && ctx.Err() == nil {
		err := d.write(ctx, Promotion(r, v.reason))
		if err == nil {
			return
		}
		// Nothing happens if the promotion was written after all.
		v.reason = fmt.Sprintf("the promotion has failed: %v", err)
	}
	for ctx.Err() == nil && d.write(ctx, AbortTxn(r, v.reason)) != nil {
		sleep.For(ctx, roundInterval)
	}
}

// Promotion returns the transaction that promotes a canary.
func Promotion(r *rollout.Rollout, reason string) kv.Txn {
	return r.End(r.Changes, "canary promoted: "+oneLine(reason)+origin(r))
}

// AbortTxn returns the transaction that aborts a canary.
func AbortTxn(r *rollout.Rollout, reason string) kv.Txn {
	return r.End(nil, "canary aborted: "+oneLine(reason)+origin(r))
}

// origin returns the end of a revision's message, which names the author of the canary. The history would otherwise show only the
// leader.
func origin(r *rollout.Rollout) string {
	by, _ := kv.AuthorOf(r.Start.By)
	return fmt.Sprintf("; started by %s in revision %d", by, r.Start.ModRev.Rev)
}

// isOverwritten reports whether a key was written after the start of a rollout. Amend handles such writes, but the
// rollout may have been stored by an earlier release.
func isOverwritten(view kv.View, r *rollout.Rollout, key kv.Key) bool {
	entry, _ := view.Get(key)
	return entry.ModRev.Compare(r.Start.ModRev) > 0
}

// write commits a transaction in the name of this node, and logs the outcome.
func (d *Decider) write(ctx context.Context, t kv.Txn) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	t.By = "node:" + d.o.Name
	result, err := d.o.Propose(ctx, t)
	switch {
	case err == nil && !result.Succeeded:
		return errors.New("it has been changed meanwhile")
	case err == nil:
		d.o.Logger.Info("audit: changed", "by", t.By, "count", len(result.Changed), "rev", result.Rev.String(), "reason", t.Message)
	case !errors.Is(ctx.Err(), context.Canceled):
		d.o.Logger.Warn("can't end a canary or an unconfirmed change", "reason", t.Message, "err", err)
	}
	return err
}
