package consensus

import (
	"context"
	"errors"

	"grapevine/kv"
)

// Single is the log of a standalone node.
//
// Writes that arrive while the disk is busy wait in a queue. The first caller that gets its turn writes all of
// them with one sync.
type Single struct {
	// Amend is optional, and must be set before the first write.
	Amend Amend

	store   *kv.Store
	check   Check
	waiting queue
	// turn holds a token during a write.
	turn chan struct{}
}

// NewSingle returns the log of a store. Nothing else may merge into the store. A nil check accepts all writes.
func NewSingle(store *kv.Store, check Check) *Single {
	return &Single{store: store, check: check, turn: make(chan struct{}, 1)}
}

// DryRun resolves and validates a transaction against the newest view.
func (s *Single) DryRun(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if err := ctx.Err(); err != nil {
		return kv.Result{}, err
	}
	p := &proposal{txn: t}
	s.check.try(p, s.store.View(), s.Amend)
	return p.result, p.err
}

// Propose queues the transaction, and waits until another caller has written it or until its own turn to write.
func (s *Single) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if err := ctx.Err(); err != nil {
		return kv.Result{}, err
	}
	p := &proposal{txn: t, done: make(chan struct{})}
	s.waiting.add(p)
	select {
	case <-p.done:
	case s.turn <- struct{}{}:
		s.writeUntil(p)
	case <-ctx.Done():
		if s.waiting.remove(p) {
			return kv.Result{}, ctx.Err()
		}
		<-p.done // it is being written already
	}
	return p.result, p.err
}

// writeUntil writes batches until p has been written, and then ends the turn.
func (s *Single) writeUntil(p *proposal) {
	defer func() { <-s.turn }()
	for !p.isDone() {
		s.write(s.waiting.take())
	}
}

// write executes a batch and publishes the outcomes.
func (s *Single) write(batch []*proposal) {
	err := s.merge(batch)
	if errors.Is(err, kv.ErrDiskFull) && len(batch) > 1 {
		s.writeEach(batch)
		return
	}
	finishAll(batch, err)
}

// writeEach writes each proposal separately, so that only the large ones fail when the disk is full.
func (s *Single) writeEach(batch []*proposal) {
	for _, p := range batch {
		p.finish(s.merge([]*proposal{p}))
	}
}

// merge checks each proposal against the view after the previous one, and merges all changes together.
func (s *Single) merge(batch []*proposal) error {
	view := s.store.View()
	var commits []kv.Commit
	for _, p := range batch {
		if next, changed := s.check.try(p, view, s.Amend); changed {
			commits = append(commits, p.commit)
			view = next
		}
	}
	return s.store.Merge(commits...)
}
