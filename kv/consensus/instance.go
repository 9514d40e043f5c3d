package consensus

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// drainFor is how long an ending instance waits for its writes. A leader without a quorum gives up earlier.
const drainFor = 2 * time.Second

// instance is one run of raft on the node's stores. A Raft has at most one at a time, and starts a new one when
// raft has to read its stores again.
type instance struct {
	raft    *raft.Raft
	store   *watchedStore
	machine *machine
	calls   chan raft.RPC

	// settled is the last term in which this node led and had applied everything committed before the term, or
	// 0. settling is held by the goroutine that waits for this.
	settled  atomic.Uint64
	settling token

	server string // this node's server id
	// once ensures that only the first reason for a restart is sent to broken.
	once   sync.Once
	broken chan<- broken
	// ending is closed when the instance must end, ended after raft has ended.
	ending, ended chan struct{}
	tasks         sync.WaitGroup
}

func (r *Raft) startInstance() (*instance, error) {
	i := &instance{
		server: r.server(), calls: r.transport.calls, broken: r.broken,
		ending: make(chan struct{}), ended: make(chan struct{}), settling: newToken(),
	}
	i.store = &watchedStore{backend: r.storage.backend, snapshots: r.storage.snapshots, watch: r.watch, failed: i.restart, ending: i.ending}
	i.machine = newMachine(r.o.Store, r.o.Dir != "", r.watch, i.restart)
	i.machine.server = i.server
	i.machine.checkSpace = r.o.Room
	if newest, err := r.storage.newest(); err != nil {
		return nil, err
	} else if newest != nil {
		i.machine.setConfiguration(newest.Configuration, newest.ConfigurationIndex)
	}
	var err error
	if i.raft, err = startRaft(r.o.config(i.server), i.machine, i.store, notedSnapshots{r.storage.snapshots, r.snapshotState}, r.transport); err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	i.store.running.Store(true)
	i.tasks.Go(func() { r.transport.forward(i) })
	i.tasks.Go(func() { r.watchLeadership(i) })
	i.tasks.Go(i.electAlone)
	i.tasks.Go(func() { r.trim(i) })
	return i, nil
}

// restart reports that the instance can't continue, and why.
func (i *instance) restart(why error) {
	i.once.Do(func() {
		select {
		case i.broken <- broken{i, why}:
		case <-i.ending:
		}
	})
}

// startRaft calls raft.NewRaft, which panics on an unreadable log, and returns the panic as an error.
func startRaft(c *raft.Config, m *machine, store *watchedStore, snapshots raft.SnapshotStore, t *transport) (r *raft.Raft, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%v", reason)
		}
	}()
	return raft.NewRaft(c, m, store, store, snapshots, t)
}

// electAlone starts an election immediately if this node is the only voter. It sends raft the message that a
// leader sends for a transfer of leadership.
func (i *instance) electAlone() {
	servers := i.servers()
	voters := voterIDs(servers)
	if len(voters) != 1 || voters[0] != i.server {
		return
	}
	i.ask(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}})
}

// ask passes a call to raft and waits for the response. ok is false if the instance ended first.
func (i *instance) ask(call raft.RPC) (answer raft.RPCResponse, ok bool) {
	answers := make(chan raft.RPCResponse, 1)
	call.RespChan = answers
	select {
	case i.calls <- call:
	case <-i.ending:
		return raft.RPCResponse{}, false
	}
	select {
	case answer = <-answers:
		return answer, true
	case <-i.ended:
		return raft.RPCResponse{}, false
	}
}

// await waits for futures of raft, and returns their errors. If the instance ends before raft has completed a future,
// the error is raft.ErrRaftShutdown.
func (i *instance) await(futures ...raft.Future) []error {
	errs := make([]error, len(futures))
	for n, future := range futures {
		i.endWith(future)
		errs[n] = future.Error()
	}
	return errs
}

// endWith makes a future fail when the instance ends. When raft's main loop ends, it does not complete the
// futures of waiting requests. Futures have the field ShutdownCh for this case, but raft sets it only in some of
// them. endWith sets it by reflection, because the types of the futures are not exported.
func (i *instance) endWith(future raft.Future) {
	fields := reflect.Indirect(reflect.ValueOf(future))
	if ended := fields.FieldByName("ShutdownCh"); ended.IsValid() { // a future that failed at once has no such field
		ended.Set(reflect.ValueOf(i.ended))
	}
}

// awaitBy begins a request to raft and waits for it until ctx is done. Even the beginning may block, because
// raft's main loop may be waiting for the disk.
func (i *instance) awaitBy(ctx context.Context, begin func() raft.Future) error {
	_, err := within(ctx, func() (struct{}, error) { return struct{}{}, i.await(begin())[0] })
	return err
}

// within calls do, which must return when the instance ends, and waits for it until ctx is done.
func within[T any](ctx context.Context, do func() (T, error)) (T, error) {
	type outcome struct {
		result T
		err    error
	}
	done := make(chan outcome, 1)
	go func() {
		result, err := do()
		done <- outcome{result, err}
	}()
	select {
	case o := <-done:
		return o.result, o.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// errNotLeading means that the instance does not lead, or that its term changed.
var errNotLeading = errors.New("not leading")

// settle ensures that the instance leads and has applied everything committed before its term. It returns the
// term. The first call in a term waits for a barrier.
func (i *instance) settle() (term uint64, err error) {
	if term, ok := i.isSettled(); ok {
		return term, nil
	}
	i.settling.lock()
	defer i.settling.unlock()
	if term, ok := i.isSettled(); ok {
		return term, nil
	}
	if i.raft.State() != raft.Leader {
		return 0, errNotLeading
	}
	term = i.raft.CurrentTerm()
	barrier := i.raft.Barrier(0)
	if err := i.await(barrier)[0]; err != nil {
		return 0, errNotLeading
	}
	if i.raft.CurrentTerm() != term { // the barrier may belong to another term
		return 0, errNotLeading
	}
	if indexed, ok := barrier.(raft.IndexFuture); ok {
		i.machine.advance(indexed.Index())
	}
	if err := i.machine.isStopped(); err != nil {
		return 0, err
	}
	i.settled.Store(term)
	return term, nil
}

// settleBy is like settle, but returns ctx's error when ctx is done.
func (i *instance) settleBy(ctx context.Context) (term uint64, err error) {
	if term, ok := i.isSettled(); ok {
		return term, nil
	}
	return within(ctx, i.settle)
}

func (i *instance) isSettled() (term uint64, ok bool) {
	term = i.raft.CurrentTerm()
	return term, i.settled.Load() == term && i.raft.State() == raft.Leader
}

// end stops raft and everything that serves it. It first waits for turn, which is held during writes.
func (i *instance) end(turn token, t *transport) {
	select {
	case turn <- struct{}{}:
		defer turn.unlock()
	case <-time.After(drainFor):
	}
	close(i.ending)
	ended := i.raft.Shutdown()
	t.cut()       // raft waits for its calls, and calls to a silent peer take long
	ended.Error() // never fails
	close(i.ended)
	i.tasks.Wait()
	t.resume()
}

// servers returns the latest configuration, which may not be committed yet.
func (i *instance) servers() []raft.Server { return i.raft.GetConfiguration().Configuration().Servers }
