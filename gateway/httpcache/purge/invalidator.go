package purge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// A round sends one batch to each node. The pause after it limits a node to 200 calls a second in a large cluster.
	minRoundPause = 100 * time.Millisecond
	pausePerNode  = 5 * time.Millisecond
	// maxBacklogBytes limits the URLs that are kept for slow nodes. Each counts urlOverhead bytes more than its length.
	maxBacklogBytes = 2 << 20
	urlOverhead     = 32
	batchAttempts   = 4
	attemptPause    = time.Second
)

// BatchLink is the way to the other nodes for an Invalidator.
type BatchLink interface {
	// Gateways returns the names of the live nodes with a gateway by id, and Absent the names of the gateways that don't count as
	// alive. Both work like the methods of Link.
	Gateways() (nodes map[string]string, changed <-chan struct{})
	Absent() (names []string, cutOff bool)
	// Send passes a batch to Batch.Apply on a node. It has a time limit.
	Send(ctx context.Context, node string, b Batch) error
}

// Invalidator sends the URLs that writes have invalidated to the other nodes. Unlike purges, they are too frequent for the
// Log, and may be dropped. It has goroutines only while there is something to send. It is safe for concurrent use.
type Invalidator struct {
	self    string
	link    BatchLink
	ctx     context.Context // of all goroutines
	stop    context.CancelFunc
	workers sync.WaitGroup

	overflowed, undelivered atomic.Uint64

	// waitingMu guards the fields below. It is not mu, because requests must not wait for work that grows with the cluster.
	waitingMu    sync.Mutex
	waiting      map[string]bool // the URLs for the next round
	waitingBytes int
	inRounds     bool

	// mu guards the fields below, and the receivers.
	mu           sync.Mutex
	backlog      [][]byte // the latest URLs of all rounds
	backlogBytes int
	end          int                  // the number of URLs in all rounds
	receivers    map[string]*receiver // by id
}

// receiver is the position of another node in the backlog.
type receiver struct {
	next    int // the number of URLs that were sent, dropped or not meant for it
	sending bool
}

// NewInvalidator returns the Invalidator of the node with the id self. The caller must close it.
func NewInvalidator(self string, link BatchLink) *Invalidator {
	v := &Invalidator{self: self, link: link, waiting: map[string]bool{}, receivers: map[string]*receiver{}}
	v.ctx, v.stop = context.WithCancel(context.Background())
	return v
}

// Add queues a URL for the next round, or drops it if that is full. It doesn't block.
func (v *Invalidator) Add(url string) {
	v.waitingMu.Lock()
	defer v.waitingMu.Unlock()
	if v.waiting[url] || v.ctx.Err() != nil {
		return
	}
	if len(v.waiting) == maxBatchURLs || v.waitingBytes+len(url) > maxBatchBytes {
		v.overflowed.Add(1)
		return
	}
	v.waiting[url], v.waitingBytes = true, v.waitingBytes+len(url)
	if !v.inRounds {
		v.inRounds = true
		v.workers.Go(v.runRounds)
	}
}

// Dropped returns the number of URLs that had no room in a round, and of those that a node has not confirmed. The latter
// count once for each node.
func (v *Invalidator) Dropped() (overflowed, undelivered uint64) {
	return v.overflowed.Load(), v.undelivered.Load()
}

// Close gives up what has not been sent, and waits for all goroutines.
func (v *Invalidator) Close() {
	v.waitingMu.Lock() // so that Add starts no goroutine after it
	v.stop()
	v.waitingMu.Unlock()
	v.workers.Wait()
}

func (v *Invalidator) runRounds() {
	for urls := v.takeWaiting(); len(urls) > 0; urls = v.takeWaiting() {
		nodes, _ := v.link.Gateways()
		absent, _ := v.link.Absent()
		v.undelivered.Add(uint64(len(urls) * len(absent)))
		v.publish(urls, nodes)
		if !sleep.For(v.ctx, max(minRoundPause, time.Duration(len(nodes))*pausePerNode)) {
			return
		}
	}
}

// takeWaiting returns the URLs for a round. If there are none, the rounds must end.
func (v *Invalidator) takeWaiting() (urls [][]byte) {
	v.waitingMu.Lock()
	waiting := v.waiting
	v.waiting, v.waitingBytes, v.inRounds = map[string]bool{}, 0, len(waiting) > 0
	v.waitingMu.Unlock()
	for url := range waiting {
		urls = append(urls, []byte(url))
	}
	return urls
}

// publish appends URLs to the backlog, and starts a sender for each node that has none. So a node that hangs delays no other.
func (v *Invalidator) publish(urls [][]byte, nodes map[string]string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, r := range v.receivers {
		if _, lives := nodes[id]; !lives {
			v.skipTo(r, v.end)
			delete(v.receivers, id)
		}
	}
	for id := range nodes {
		if id == v.self {
			continue
		}
		if v.receivers[id] == nil {
			v.receivers[id] = &receiver{next: v.end}
		}
		if r := v.receivers[id]; !r.sending {
			r.sending = true
			v.workers.Go(func() { v.send(id, r) })
		}
	}
	for _, url := range urls {
		v.backlog, v.backlogBytes, v.end = append(v.backlog, url), v.backlogBytes+len(url)+urlOverhead, v.end+1
	}
	for v.backlogBytes > maxBacklogBytes {
		v.backlog, v.backlogBytes = v.backlog[1:], v.backlogBytes-len(v.backlog[0])-urlOverhead
	}
}

// skipTo drops the URLs before a position that r still lacks. The caller holds mu.
func (v *Invalidator) skipTo(r *receiver, position int) {
	if r.next < position {
		v.undelivered.Add(uint64(position - r.next))
		r.next = position
	}
}

func (v *Invalidator) send(id string, r *receiver) {
	for b := v.takeBatch(id, r); len(b.URLs) > 0 && v.ctx.Err() == nil; b = v.takeBatch(id, r) {
		if !v.deliver(id, b) {
			v.undelivered.Add(uint64(len(b.URLs)))
		}
	}
}

// takeBatch returns the next URLs for a node. If there are none, its sender must end.
func (v *Invalidator) takeBatch(id string, r *receiver) (b Batch) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.receivers[id] == r {
		first := v.end - len(v.backlog)
		v.skipTo(r, first)
		b.URLs = firstBatch(v.backlog[r.next-first:])
	}
	r.next, r.sending = r.next+len(b.URLs), len(b.URLs) > 0
	return b
}

// deliver reports whether the node has confirmed the batch.
func (v *Invalidator) deliver(id string, b Batch) bool {
	for attempt := 1; v.link.Send(v.ctx, id, b) != nil; attempt++ {
		if attempt == batchAttempts || !sleep.For(v.ctx, attemptPause) {
			return false
		}
	}
	return true
}
