package tail

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// timeout is how long a node may take to answer. Together with the longest pause, it is less than the lease.
	timeout = 3 * time.Second
	// The pause between two polls grows with the cluster, from leastPause to mostPause.
	leastPause, mostPause, pausePerNode = 500 * time.Millisecond, 4 * time.Second, 5 * time.Millisecond
	// livePerNode and livePerPoll limit the records of one poll, so that a report fits into an event.
	// recentInAll limits those that Recent reads.
	livePerNode, livePerPoll, recentInAll = 100, 300, 10_000
	// maxFollowers is the number of calls of Follow that may run together.
	maxFollowers = 8
)

// ErrFollowers is the error of Follow if too many run.
var ErrFollowers = fmt.Errorf("%d clients already watch requests through this node; end one of them", maxFollowers)

// Node is a node with a gateway. If it has a Problem, it is not asked.
type Node struct{ ID, Name, Problem string }

// Report has the requests of all nodes.
type Report struct {
	Batch
	Nodes   int           `json:"nodes" doc:"number of nodes that have answered"`
	Missing []MissingNode `json:"missing,omitempty" doc:"the nodes whose requests are missing"`
}

// MissingNode is a node that has not answered.
type MissingNode struct {
	Node    string `json:"node" doc:"the node's name"`
	Problem string `json:"problem" doc:"why its requests are missing"`
}

// Collector reads the Recorders of all nodes. It is safe for concurrent use.
type Collector struct {
	// Ask calls Recorder.Answer on the node with an id, which may be this node.
	Ask func(ctx context.Context, node string, r Request) (Batch, error)

	followers atomic.Int32
}

// Recent returns the newest failures that match, at most limit.
func (c *Collector) Recent(ctx context.Context, nodes []Node, f Filter, limit int) Report {
	report := c.collect(ctx, nodes, Request{Filter: f, Limit: share(recentInAll, nodes, limit)})
	report.keepNewest(limit)
	return report
}

// Follow passes live requests to emit, until that fails or ctx is done. The first report has no requests, and says that
// the nodes are watching. Later ones may be empty too. nodes is called for each report.
func (c *Collector) Follow(ctx context.Context, nodes func() []Node, f Filter, emit func(Report) error) error {
	defer c.followers.Add(-1)
	if c.followers.Add(1) > maxFollowers {
		return ErrFollowers
	}
	id := rand.Text()
	defer func() { c.collect(context.WithoutCancel(ctx), nodes(), Request{Watcher: id, Stop: true}) }()
	for {
		all := nodes()
		report := c.collect(ctx, all, Request{Filter: f, Watcher: id, Limit: share(livePerPoll, all, livePerNode)})
		if ctx.Err() != nil {
			return nil
		}
		report.keepNewest(livePerPoll)
		if err := emit(report); err != nil {
			return err
		}
		if !sleep.For(ctx, min(max(leastPause, time.Duration(len(all))*pausePerNode), mostPause)) {
			return nil
		}
	}
}

// share returns each node's part of total, from 1 to most.
func share(total int, nodes []Node, most int) int {
	return min(max(1, total/max(1, len(nodes))), most)
}

// collect asks all nodes together, so that those that hang don't use up the time of the others.
func (c *Collector) collect(ctx context.Context, nodes []Node, r Request) Report {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	batches, errs := make([]Batch, len(nodes)), make([]error, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		if node.Problem != "" {
			errs[i] = errors.New(node.Problem)
			continue
		}
		calls.Go(func() { batches[i], errs[i] = c.Ask(ctx, node.ID, r) })
	}
	calls.Wait()
	report := Report{Batch: Batch{Requests: []*Record{}}}
	for i, node := range nodes {
		switch err := errs[i]; {
		case errors.Is(err, context.DeadlineExceeded):
			report.Missing = append(report.Missing, MissingNode{node.Name, "the node did not answer in time"})
		case err != nil:
			report.Missing = append(report.Missing, MissingNode{node.Name, err.Error()})
		default:
			batches[i].Keep(r.Filter)
			report.add(node.Name, batches[i])
		}
	}
	return report
}

func (r *Report) add(node string, b Batch) {
	r.Nodes, r.Dropped = r.Nodes+1, r.Dropped+b.Dropped
	for _, shared := range b.Requests {
		record := *shared
		record.Node = node
		r.Requests = append(r.Requests, &record)
	}
}
