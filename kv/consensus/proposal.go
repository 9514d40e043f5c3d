package consensus

import (
	"slices"
	"sync"

	"grapevine/internal/base/notify"
	"grapevine/kv"
)

// proposal is a transaction waiting to be written. Its outcome may be read after done is closed.
type proposal struct {
	txn  kv.Txn
	done chan struct{}

	// These three fields are used only by Raft.
	term     uint64    // the term in which the caller expects this node to lead, or 0 for any
	original *proposal // an earlier proposal of the batch with the same request id, whose outcome this one gets
	decided  bool      // it has no commit, and its outcome must be remembered in case the request is repeated

	commit kv.Commit // Rev is zero if there is nothing to merge
	result kv.Result
	err    error
}

// finish publishes the outcome. mergeErr is the error of the whole batch. It also replaces the outcome of
// proposals without changes, because they were checked against a view that never came into effect.
func (p *proposal) finish(mergeErr error) {
	if mergeErr != nil {
		p.result, p.err = kv.Result{}, mergeErr
	}
	close(p.done)
}

func (p *proposal) isDone() bool {
	return notify.IsClosed(p.done)
}

// maxBatch is the maximum size of a batch, so that no response waits for the checks of too many other writes.
const maxBatch = 64

// queue holds the proposals that are not being written yet, oldest first.
type queue struct {
	mu sync.Mutex // guards proposals
	// Its length is limited by the number of callers, because each waits for its own proposal.
	proposals []*proposal
}

func (q *queue) add(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.proposals = append(q.proposals, p)
}

// take removes and returns the next batch.
func (q *queue) take() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.proposals), maxBatch)
	batch := slices.Clone(q.proposals[:n])
	q.proposals = slices.Delete(q.proposals, 0, n)
	return batch
}

func (q *queue) takeAll() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.proposals
	q.proposals = nil
	return all
}

// remove removes a proposal, and reports whether it was still in the queue.
func (q *queue) remove(p *proposal) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.proposals, p)
	if i < 0 {
		return false
	}
	q.proposals = slices.Delete(q.proposals, i, i+1)
	return true
}

func finishAll(proposals []*proposal, err error) {
	for _, p := range proposals {
		p.finish(err)
	}
}
