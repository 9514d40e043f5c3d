package batch

import (
	"runtime"
	"sync"
)

// After maxSingles batches in a row with only one message, a queue declines pauseLength messages before each further
// try. Under a light load, yielding would only wake idle processors.
const (
	maxSingles  = 4
	pauseLength = 32
)

// queue collects messages in batches.
type queue struct {
	// mu guards the fields below, and the batch while it is open.
	mu      sync.Mutex
	open    *batch // nil if no message waits
	singles int    // number of consecutive batches with one message, up to maxSingles
	pause   int    // number of messages that will be declined
}

// queues usually has one queue for each processor, so that processors don't compete for a lock.
var queues = sync.Pool{New: func() any { return new(queue) }}

// localQueue returns a queue that other goroutines may use at the same time.
func localQueue() *queue {
	q := queues.Get().(*queue)
	queues.Put(q)
	return q
}

// submit calls add, which adds a message to the open batch. It sends the batch if this is its first or last message.
// It returns false, and doesn't call add, if the queue declines the message.
func (q *queue) submit(add func(*batch)) bool {
	b, size := q.join(add)
	switch size {
	case 1:
		runtime.Gosched()
		if q.close(b) {
			b.send()
		}
	case maxMessages:
		b.send()
	}
	return size > 0
}

// join returns the message's batch with its new size, or 0 if the queue declines the message. It closes a full batch.
func (q *queue) join(add func(*batch)) (b *batch, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.pause > 0 {
		q.pause--
		return nil, 0
	}
	if q.open == nil {
		q.open = batches.Get().(*batch)
	}
	b = q.open
	if add(b); b.size() == maxMessages {
		q.open, q.singles = nil, 0
	}
	return b, b.size()
}

// close closes b, which the caller must then send. It returns false if b is not open. If b has been sent and
// opened again in the meantime, its new messages are only sent a little earlier.
func (q *queue) close(b *batch) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open != b {
		return false
	}
	q.open = nil
	if b.size() > 1 {
		q.singles = 0
	} else if q.singles = min(q.singles+1, maxSingles); q.singles == maxSingles {
		q.pause = pauseLength
	}
	return true
}
