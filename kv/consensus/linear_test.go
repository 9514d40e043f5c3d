package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

var (
	historyExemptions exempt.Set

	exemptFailedRead    = historyExemptions.Add("failed read", "it has no result to check")
	exemptUnknownResult = historyExemptions.Add("unknown result", "the write may take effect at any later time, or never")
)

// In each run, 8 clients use 5 pairs of keys. Each operation affects one pair, and porcupine checks each pair
// separately.
const (
	clients    = 8
	operations = 2000
	pairs      = 5
	leastKills = 5               // of leaders
	timeout    = 8 * time.Second // the timeout of one operation
)

type opKind int

const (
	opSet opKind = iota
	opCas
	opTxn
	opGet
)

// operation is a client's request: to read a pair, or to write it, in some cases only if one side has the
// expected value.
type operation struct {
	kind   opKind
	pair   int
	side   int    // which key of the pair
	expect string // for a cas or a txn: the expected value of side
	value  string
}

// reply is the response to an operation.
type reply struct {
	unknown   bool
	succeeded bool
	values    [2]string // the result of a get
}

// model is a pair of registers. A txn writes both if side has the expected value, else only the other one. An
// operation without a known result may have taken effect at any time after it was sent, or never.
var model = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := make([][]porcupine.Operation, pairs)
		for _, op := range history {
			pair := op.Input.(operation).pair
			parts[pair] = append(parts[pair], op)
		}
		return parts
	},
	Init: func() any { return [2]string{} },
	Step: func(state, input, output any) (bool, any) {
		values, in, out := state.([2]string), input.(operation), output.(reply)
		holds := values[in.side] == in.expect
		switch in.kind {
		case opGet:
			return out.unknown || out.values == values, values
		case opSet:
			values[in.side] = in.value
			return true, values
		case opCas:
			if holds {
				values[in.side] = in.value
			}
		case opTxn:
			values[1-in.side] = in.value
			if holds {
				values[in.side] = in.value
			}
		}
		return out.unknown || out.succeeded == holds, values
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
}

func (o operation) key(side int) kv.Key { return kv.Key(fmt.Sprintf("pair/%d/%d", o.pair, side)) }

func (o operation) txn() kv.Txn {
	here, there := kv.Put(o.key(o.side), []byte(o.value)), kv.Put(o.key(1-o.side), []byte(o.value))
	expect := []kv.Compare{{Key: o.key(o.side), Target: kv.TargetValue, Value: []byte(o.expect)}}
	if o.expect == "" {
		expect[0] = kv.Compare{Key: o.key(o.side), Target: kv.TargetAbsent}
	}
	switch o.kind {
	case opCas:
		return kv.Txn{Compare: expect, Then: []kv.Op{here}}
	case opTxn:
		return kv.Txn{Compare: expect, Then: []kv.Op{here, there}, Else: []kv.Op{there}}
	}
	return kv.Txn{Then: []kv.Op{here}}
}

// checkedRun is a run of clients against a cluster with faults.
type checkedRun struct {
	*cluster
	seed uint64
	// localReads injects a fault: each node answers reads from its own store.
	localReads bool
	clock      atomic.Int64

	mu      sync.Mutex // guards the fields below
	history []porcupine.Operation
	sent    int // all operations
	lost    int // operations without a known result
	kills   int
}

// lossy loses some of the leader's responses after the request was executed.
type lossy struct {
	consensus.Remote
	rate func() bool
}

func (l lossy) Propose(ctx context.Context, to consensus.Leader, t kv.Txn) (kv.Result, error) {
	result, err := l.Remote.Propose(ctx, to, t)
	if err == nil && l.rate() {
		return kv.Result{}, &consensus.UnknownError{ID: t.ID, Err: io.ErrUnexpectedEOF}
	}
	return result, err
}

// run executes all operations and returns when the faults are over.
func (r *checkedRun) run() {
	done := make(chan struct{})
	var nemesis, working sync.WaitGroup
	nemesis.Go(func() { r.disturb(rand.New(rand.NewPCG(r.seed, 1)), done) })
	for client := range clients {
		working.Go(func() { r.work(client, rand.New(rand.NewPCG(r.seed, uint64(100+client)))) })
	}
	working.Wait()
	close(done)
	nemesis.Wait()
}

func (r *checkedRun) work(client int, random *rand.Rand) {
	seen := map[kv.Key]string{}
	for n := 0; r.continues(n); n++ {
		<-time.After(time.Duration(random.Int64N(int64(250 * time.Millisecond))))
		op := operation{
			kind: opKind(random.IntN(4)), pair: random.IntN(pairs), side: random.IntN(2),
			value: strconv.Itoa(client) + "." + strconv.Itoa(n),
		}
		if random.IntN(4) > 0 { // usually the value that the client saw last
			op.expect = seen[op.key(op.side)]
		}
		call := r.clock.Add(1)
		out, done := r.do(r.someNode(random), op, seen)
		r.note(porcupine.Operation{ClientId: client, Input: op, Call: call, Output: out, Return: r.clock.Add(1)}, done)
	}
}

// continues reports whether a client goes on after n operations. The number of kills in a given time is random, so it
// exceeds its share, up to three times, while there were too few.
func (r *checkedRun) continues(n int) bool {
	const share = operations / clients
	r.mu.Lock()
	defer r.mu.Unlock()
	return n < share || (n < 3*share && r.kills < leastKills)
}

// someNode returns a random running node.
func (r *checkedRun) someNode(random *rand.Rand) *consensus.Raft {
	for {
		r.mu.Lock()
		n := r.nodes[random.IntN(len(r.nodes))]
		up := n.raft
		r.mu.Unlock()
		if up != nil {
			return up
		}
		<-time.After(10 * time.Millisecond)
	}
}

// do executes one operation. done is false if it had no effect.
func (r *checkedRun) do(node *consensus.Raft, op operation, seen map[kv.Key]string) (out reply, done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if op.kind == opGet {
		view, err := r.read(ctx, node)
		if exemptFailedRead.If(err != nil) {
			return reply{}, false
		}
		for side := range 2 {
			entry, _ := view.Get(op.key(side))
			out.values[side] = string(entry.Value)
			seen[op.key(side)] = out.values[side]
		}
		return out, true
	}
	result, err := node.Propose(ctx, op.txn())
	var unknown *consensus.UnknownError
	switch {
	case err == nil:
		if result.Succeeded {
			seen[op.key(op.side)] = op.value
		}
		return reply{succeeded: result.Succeeded}, true
	case exemptUnknownResult.If(errors.As(err, &unknown)):
		return reply{unknown: true}, true
	case errors.Is(err, consensus.ErrNoLeader), errors.Is(err, consensus.ErrNoQuorum), errors.Is(err, consensus.ErrClosed):
		return reply{}, false
	}
	r.t.Errorf("seed %d: %+v: %v", r.seed, op, err)
	return reply{}, false
}

func (r *checkedRun) read(ctx context.Context, node *consensus.Raft) (kv.View, error) {
	if r.localReads {
		return node.LocalView(), nil
	}
	return node.Read(ctx)
}

func (r *checkedRun) note(op porcupine.Operation, done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent++
	if !done {
		return
	}
	if op.Output.(reply).unknown {
		r.lost++
		// This operation may never end, and a client can't have two operations at once in the history.
		op.ClientId = clients + len(r.history)
		op.Return = 1 << 60
	}
	r.history = append(r.history, op)
}

// dryRun executes one run on a cluster of size nodes, and returns porcupine's result. plant may inject faults.
func dryRun(t *testing.T, seed uint64, size int, plant func(*checkedRun)) (result porcupine.CheckResult) {
	t.Helper()
	r := &checkedRun{seed: seed}
	synctest.Test(t, func(t *testing.T) {
		r.cluster = newCluster(t, seed, size)
		defer r.stop()
		losing := rand.New(rand.NewPCG(seed, 2))
		var mu sync.Mutex // guards losing
		r.change = func(_ *node, o *consensus.Options) {
			o.Remote = lossy{Remote: o.Remote, rate: func() bool {
				mu.Lock()
				defer mu.Unlock()
				return losing.Float64() < 0.05
			}}
			// Take snapshots often, so that some are sent to other nodes.
			o.Timing = consensus.Timing{SnapshotInterval: time.Second, SnapshotEntries: 100, TrailingEntries: 50}
		}
		if plant != nil {
			plant(r)
		}
		r.begin()
		r.run()
		r.agree()
	})
	known := len(r.history) - r.lost
	t.Logf("seed %d: %d nodes, %d operations with an effect or an answer, %d unknown, %d leaders killed", seed, size, len(r.history), r.lost, r.kills)
	if r.kills < leastKills {
		t.Errorf("seed %d: %d leaders were killed; want %d", seed, r.kills, leastKills)
	}
	if known < r.sent*8/10 {
		t.Errorf("seed %d: %d of %d outcomes are known; want 80 %%", seed, known, r.sent)
	}
	return porcupine.CheckOperationsTimeout(model, r.history, 2*time.Minute)
}

// runs returns the number of runs for a test: 2, or 20 if long tests are enabled.
func runs() int {
	if os.Getenv("GRAPEVINE_LONG") == "1" {
		return 20
	}
	return 2
}

// Writes and reads through any node are linearizable while nodes are killed and the network is cut.
func TestLinearizable(t *testing.T) {
	historyExemptions.Report(t)
	first := testseed.First(t)
	for n := range runs() {
		size := 3
		if n%2 == 1 {
			size = 5
		}
		if result := dryRun(t, first+uint64(n), size, nil); result != porcupine.Ok {
			t.Errorf("seed %d: the history is %s", first+uint64(n), result)
		}
	}
}

// The checker detects reads that do not go through the leader.
func TestCheckerFindsLocalReads(t *testing.T) {
	first := testseed.First(t)
	for n := range uint64(5) {
		if dryRun(t, first+n, 3, func(r *checkedRun) { r.localReads = true }) == porcupine.Illegal {
			return
		}
	}
	t.Errorf("seeds from %d: the checker accepted local reads", first)
}

// The checker detects a leader that forgets executed requests.
func TestCheckerFindsForgottenRequests(t *testing.T) {
	first := testseed.First(t)
	for n := range uint64(5) {
		result := dryRun(t, first+n, 3, func(r *checkedRun) {
			r.forget = true
		})
		if result == porcupine.Illegal {
			return
		}
	}
	t.Errorf("seeds from %d: the checker accepted forgotten requests", first)
}
