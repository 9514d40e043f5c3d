package usage

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/notify"
)

// cluster is a set of nodes with one limit, in fake time.
type cluster struct {
	t      *testing.T
	limit  int
	window time.Duration
	dir    string // "": the nodes have no disks
	deaf   bool   // only node 0 merges reports, which saves the test's memory

	changed notify.Signal
	mu      sync.Mutex // guards nodes, side and unnoticed
	nodes   []*node
	side    map[int]int // nodes reach each other if they are on the same side
	// unnoticed keeps nodes that can't be reached in the lists of living nodes.
	unnoticed bool
}

type node struct {
	*cluster
	index          int
	set            *Set
	table          *Table
	stop           func()
	down           atomic.Bool
	sent, received atomic.Int64 // bytes
}

const (
	latency = 500 * time.Microsecond // in one direction
	// callBytes is added to a call and to its response, for the headers of HTTP, TLS, TCP and IP.
	callBytes = 300
)

func (c *cluster) start(t *testing.T, nodes int) *cluster {
	c.t, c.nodes = t, make([]*node, nodes)
	for i := range nodes {
		c.boot(i)
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.stop()
		}
	})
	time.Sleep(5 * time.Second)
	return c
}

func (c *cluster) boot(i int) {
	n := &node{cluster: c, index: i, set: NewSet()}
	n.table = n.set.Open("plan", c.limit, c.window)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	logger := slog.New(slog.DiscardHandler)
	if c.dir != "" {
		file := filepath.Join(c.dir, strconv.Itoa(i))
		if err := n.set.Load(file); err != nil {
			c.t.Fatal(err)
		}
		running.Go(func() { n.set.Keep(ctx, file, logger) })
	}
	n.stop = func() { n.down.Store(true); cancel(); running.Wait(); c.changed.Notify() }
	c.mu.Lock()
	c.nodes[i] = n
	c.mu.Unlock()
	running.Go(func() { n.set.Exchange(ctx, n, logger) })
	c.changed.Notify()
}

func (c *cluster) partition(side map[int]int, unnoticed bool) {
	c.mu.Lock()
	c.side, c.unnoticed = side, unnoticed
	c.mu.Unlock()
	c.changed.Notify()
	time.Sleep(5 * time.Second)
}

func (n *node) Nodes() (self string, living []string, changed <-chan struct{}) {
	changed = n.changed.Next()
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, other := range n.nodes {
		if other != nil && (n.unnoticed || !other.down.Load() && n.side[i] == n.side[n.index]) {
			living = append(living, strconv.Itoa(i))
		}
	}
	return strconv.Itoa(n.index), living, changed
}

func (n *node) call(ctx context.Context, id string, request any, serve func(*node) (any, error)) error {
	i, _ := strconv.Atoi(id)
	time.Sleep(latency)
	n.mu.Lock()
	to, reached := n.nodes[i], n.side[i] == n.side[n.index]
	n.mu.Unlock()
	if !reached || to.down.Load() || ctx.Err() != nil {
		return errors.New("unreachable")
	}
	response, err := serve(to)
	transfer(n, to, request)
	transfer(to, n, response)
	time.Sleep(latency)
	return err
}

func transfer(from, to *node, message any) {
	data, _ := json.Marshal(message)
	from.sent.Add(int64(len(data) + callBytes))
	to.received.Add(int64(len(data) + callBytes))
}

func (n *node) Report(ctx context.Context, id string, r Report) error {
	return n.call(ctx, id, r, func(to *node) (any, error) {
		if n.deaf && to.index > 0 {
			return nil, nil
		}
		return nil, to.set.Receive(r)
	})
}

func (n *node) Fetch(ctx context.Context, id string, q Query) (page Page, err error) {
	err = n.call(ctx, id, q, func(to *node) (_ any, err error) {
		page, err = to.set.Page(q)
		return page, err
	})
	return page, err
}

// send sends requests of a caller to some nodes in turn, and returns how many were admitted.
func (c *cluster) send(requests int, every time.Duration, nodes ...int) (admitted int) {
	for i := range requests {
		table := c.nodes[nodes[i%len(nodes)]].table
		if ok, _, _ := table.Take(table.Key('t', []byte("partner")), time.Now(), false); ok {
			admitted++
		}
		if every > 0 {
			time.Sleep(every)
		}
	}
	return admitted
}

// wantLeft checks how many requests the caller has left on some nodes, once these have exchanged their counts.
func (c *cluster) wantLeft(when string, want int, nodes ...int) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	synctest.Wait()
	for _, i := range nodes {
		table := c.nodes[i].table
		ok, left, _ := table.Take(table.Key('t', []byte("partner")), time.Now(), true)
		if ok {
			left++
		}
		if left != want {
			c.t.Errorf("%s: node %d has %d requests left, want %d", when, i, left, want)
		}
	}
}

func upTo(n int) (nodes []int) {
	for i := range n {
		nodes = append(nodes, i)
	}
	return nodes
}
