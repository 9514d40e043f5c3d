package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/notify"
	"grapevine/kv"
)

// This file executes writes and reads on the leader. A proposal is a transaction that waits to be written. The leader resolves it
// against the newest view into a commit, which is the list of changes, and passes that to raft. Some proposals need no commit: they
// are refused, change nothing, or repeat an earlier request. Raft doesn't see these, so the leader must confirm that it still leads
// before it responds.
//
// A new leader is settled once it has applied everything that was committed before its term. It handles no request before that.

// batchBytes is the approximate maximum size of a batch, so that its first writes don't wait long for the others on a
// slow link. A larger write is sent alone.
const batchBytes = 4 << 20

// write is the loop that executes the leader's writes, one batch at a time. Each batch is in the store, or has
// failed, before the next is resolved. So the store always knows which requests were executed.
func (r *Raft) write() {
	decided := newDecisions()
	for {
		select {
		case <-r.wake:
		case <-r.quit:
			finishAll(r.waiting.takeAll(), ErrClosed)
			return
		}
		for waiting := r.waiting.take(); len(waiting) > 0; waiting = r.waiting.take() {
			r.writeAll(waiting, decided)
		}
	}
}

// writeAll executes the proposals in one or more batches, while it holds the lock r.turn.
func (r *Raft) writeAll(waiting []*proposal, decided *decisions) {
	select {
	case r.turn <- struct{}{}:
		defer r.turn.unlock()
	case <-r.quit:
		finishAll(waiting, ErrClosed)
		return
	}
	for len(waiting) > 0 {
		waiting = r.writeSome(waiting, decided)
	}
}

// round is one batch of writes.
type round struct {
	instance *instance
	term     uint64
	decided  *decisions // the outcomes of this term's earlier requests that had no commit
	view     kv.View    // the view after the proposals so far
	size     int        // the bytes passed to raft so far
	// proposed are the proposals with a commit, and futures raft's results for them.
	proposed []*proposal
	futures  []raft.Future
	// answered are the proposals without a commit. Their outcomes are valid only if this node still leads.
	answered []*proposal
}

// writeSome executes the first proposals, up to batchBytes, and returns the others.
func (r *Raft) writeSome(waiting []*proposal, decided *decisions) (rest []*proposal) {
	i := r.instance()
	b := &round{instance: i, decided: decided}
	var err error
	if b.term, err = r.mayWrite(context.Background(), i); err != nil {
		finishAll(waiting, err)
		return nil
	}
	r.writing.Store(true)
	defer r.writing.Store(false)
	decided.begin(b.term)
	b.view = r.o.Store.View()
	for len(waiting) > 0 && b.size < batchBytes {
		r.decide(b, waiting[0])
		waiting = waiting[1:]
	}
	r.finish(b)
	return waiting
}

// mayWrite returns the term in which this node leads, after it has applied everything committed before. It
// returns an error if the node does not lead or admits no writes.
func (r *Raft) mayWrite(ctx context.Context, i *instance) (term uint64, err error) {
	if i == nil {
		return 0, r.notLeader()
	}
	term, err = i.settleBy(ctx)
	if errors.Is(err, errNotLeading) || r.isHandingOver() {
		return 0, r.notLeader()
	}
	if err != nil {
		return 0, err
	}
	if err := r.o.Admit(); err != nil {
		return term, admitError{err}
	}
	return term, nil
}

// decide resolves a proposal against the view after the previous ones, and passes its commit to raft. A request
// that was already executed, or decided in this term, gets the same outcome.
func (r *Raft) decide(b *round, p *proposal) {
	if p.term != 0 && p.term != b.term {
		p.err = r.notLeader()
		b.answered = append(b.answered, p)
		return
	}
	if first := b.original(p); first != nil {
		p.original = first
		b.answered = append(b.answered, p)
		return
	}
	if result, done := r.known(p.txn.ID); done {
		p.result = result
		b.answered = append(b.answered, p)
		return
	}
	if result, err, done := b.decided.find(p.txn.ID); done {
		p.result, p.err = result, err
		b.answered = append(b.answered, p)
		return
	}
	next, changed := r.o.Check.try(p, b.view, r.o.Amend)
	if !changed {
		p.decided = true
		b.answered = append(b.answered, p)
		return
	}
	b.view = next
	if r.o.Sign != nil {
		p.commit.Signature = r.o.Sign(next.Head().SigningBytes())
	}
	entry := encodeEntry(p.commit)
	b.size += len(entry)
	b.proposed = append(b.proposed, p)
	b.futures = append(b.futures, b.instance.raft.Apply(entry, 0))
}

// original returns an earlier proposal of the round with the same request id. That happens when a caller repeats a
// request that is still waiting.
func (b *round) original(p *proposal) *proposal {
	for _, earlier := range append(slices.Clip(b.proposed), b.answered...) {
		if earlier.txn.ID == p.txn.ID && earlier.original == nil {
			return earlier
		}
	}
	return nil
}

// finish waits for raft and publishes the outcomes of the round.
func (r *Raft) finish(b *round) {
	committed, last := false, uint64(0)
	for n, err := range b.instance.await(b.futures...) {
		p := b.proposed[n]
		p.err = outcome(p.txn.ID, b.futures[n], err)
		committed = committed || p.err == nil
		if indexed, ok := b.futures[n].(raft.IndexFuture); ok && err == nil {
			last = max(last, indexed.Index())
		}
	}
	if last > 0 {
		r.notifyCommit(b.instance, last, b.term)
	}
	r.confirm(b, committed)
	for _, p := range b.answered {
		if p.original != nil {
			p.result, p.err = p.original.result, p.original.err
		}
	}
	for _, p := range append(b.proposed, b.answered...) {
		p.finish(p.err)
	}
}

// confirm checks that this node still leads before the round's outcomes without a commit are published, because a leader that was
// replaced without noticing would have used an outdated view. If it doesn't lead, their errors become NotLeaderError. committed says
// that the round has committed an entry, which is proof enough.
func (r *Raft) confirm(b *round, committed bool) {
	if len(b.answered) == 0 {
		return
	}
	if !committed && !r.stillLeads(context.Background(), b.instance, b.term) {
		for _, p := range b.answered {
			p.err = r.notLeader()
		}
		return
	}
	for _, p := range b.answered {
		if p.decided {
			b.decided.add(p.txn.ID, p.result, p.err)
		}
	}
}

// outcome converts raft's result of a write to the caller's error. That is nil after a success, an *UnknownError if the write may
// still take effect, and another error if it was not executed.
func outcome(id string, future raft.Future, err error) error {
	switch {
	case err == nil:
		answer, _ := future.(raft.ApplyFuture).Response().(error)
		if errors.As(answer, new(*StoppedError)) {
			// The entry is committed, and other nodes will apply it.
			return &UnknownError{ID: id, Err: answer}
		}
		return answer
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return &NotLeaderError{}
	}
	return &UnknownError{ID: id, Err: fmt.Errorf("raft: %w", err)}
}

// proposeHere executes a write if this node leads in the given term; 0 means any.
func (r *Raft) proposeHere(ctx context.Context, term uint64, t kv.Txn) (kv.Result, error) {
	t.ID = cmp.Or(t.ID, newRequestID())
	for {
		p := &proposal{txn: t, term: term, done: make(chan struct{})}
		if err := r.await(ctx, p); err != nil {
			return kv.Result{}, err
		}
		if !errors.Is(p.err, errSkipped) {
			return p.result, p.err
		}
		// Another leader's write came first, and this node leads again. The commit was skipped on every node, so
		// it is resolved again.
	}
}

// await queues a proposal and waits until it is finished or ctx is done.
func (r *Raft) await(ctx context.Context, p *proposal) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	r.waiting.add(p)
	notify.Wake(r.wake)
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
	case <-r.quit:
	}
	err := cmp.Or(ctx.Err(), ErrClosed)
	if r.waiting.remove(p) {
		return err
	}
	select {
	case <-p.done:
		return nil
	default:
		return &UnknownError{ID: p.txn.ID, Err: err}
	}
}

// dryRunHere validates a write against the newest view, if this node leads.
func (r *Raft) dryRunHere(ctx context.Context, term uint64, t kv.Txn) (kv.Result, error) {
	if err := ctx.Err(); err != nil {
		return kv.Result{}, err
	}
	current, err := r.mayWrite(ctx, r.instance())
	if err == nil && term != 0 && term != current {
		err = r.notLeader()
	}
	if err != nil {
		return kv.Result{}, err
	}
	if result, done := r.known(t.ID); done && t.ID != "" {
		return result, nil
	}
	p := &proposal{txn: t}
	r.o.Check.try(p, r.o.Store.View(), r.o.Amend)
	return p.result, p.err
}

// readHere returns a revision that includes everything acknowledged before the call, if this node leads.
func (r *Raft) readHere(ctx context.Context, term uint64) (kv.Rev, error) {
	i := r.instance()
	if i == nil {
		return kv.Rev{}, r.notLeader()
	}
	settled, err := i.settleBy(ctx)
	if errors.Is(err, errNotLeading) || err == nil && term != 0 && term != settled {
		return kv.Rev{}, r.notLeader()
	}
	if err != nil {
		return kv.Rev{}, err
	}
	committed := i.raft.CommitIndex()
	if !r.stillLeads(ctx, i, settled) {
		return kv.Rev{}, cmp.Or(ctx.Err(), r.notLeader())
	}
	if err := i.machine.wait(ctx, committed); err != nil {
		return kv.Rev{}, err
	}
	return r.o.Store.View().Rev(), nil
}

// stillLeads reports whether a majority confirms that this node leads, and has led since it settled in the term.
// It returns false during a transfer of leadership, when responses from before the new leader's election may
// still arrive.
func (r *Raft) stillLeads(ctx context.Context, i *instance, term uint64) bool {
	before := r.transport.sent.Load()
	// VerifyLeader sends heartbeats at once. It may count earlier ones, and those that sendHeartbeat has responded to.
	for i.awaitBy(ctx, func() raft.Future { return i.raft.VerifyLeader() }) == nil && i.raft.CurrentTerm() == term && !r.isHandingOver() {
		if r.isConfirmed(i, term, before) {
			return true
		}
	}
	return false
}

// notLeader returns a NotLeaderError with the actual leader, if it is known.
func (r *Raft) notLeader() error {
	to, here, _ := r.leader()
	if here && r.isHandingOver() {
		to.Address = ""
	}
	return &NotLeaderError{Leader: to}
}
