package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/kv"
)

func proposalsOf(txns ...kv.Txn) (all []*proposal) {
	for _, txn := range txns {
		all = append(all, &proposal{txn: txn, done: make(chan struct{})})
	}
	return all
}

// askHere returns the errors of a write, a dry run and a read that name a term.
func askHere(ctx context.Context, r *Raft, term uint64) []error {
	return []error{errOf(r.proposeHere(ctx, term, txnOf("", "x"))), errOf(r.dryRunHere(ctx, term, txnOf("", "y"))), errOf(r.readHere(ctx, term))}
}

func TestLeadersWrites(t *testing.T) {
	withRig(t, "only in its term, and not during a transfer", func(t *testing.T, g *rig) {
		r := g.leader()
		term := r.Term()
		thrice := func(to Leader) []error {
			err := &NotLeaderError{to}
			return []error{err, err, err}
		}
		same(t, "its term", askHere(t.Context(), r, term), make([]error, 3))
		same(t, "another term", askHere(t.Context(), r, term+1), thrice(Leader{"10.0.0.1:1", term}))
		r.instance().settled.Store(term - 1)
		same(t, "has all before the term's barrier", r.HasAll(), false)
		r.addHandingOver(1)
		same(t, "transfer", askHere(t.Context(), r, term), thrice(Leader{Term: term}))
		r.addHandingOver(-1)
		same(t, "no leader", askHere(t.Context(), g.open("b"), 0), thrice(Leader{}))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		same(t, "canceled", askHere(ctx, r, term)[:2], []error{context.Canceled, context.Canceled})
		r.instance().restart(errInjected)
		elapse(0)
		same(t, "stopped", askHere(t.Context(), r, term), thrice(Leader{}))
	})
	withRig(t, "a batch ends after 4 MiB", func(t *testing.T, g *rig) {
		var r *Raft
		hasAll := false
		r = g.leader(func(o *Options) {
			o.Check = func(_, _ kv.View) error {
				hasAll = r != nil && r.HasAll()
				return nil
			}
		})
		txns := make([]kv.Txn, 3)
		for n := range txns {
			txns[n].ID = fmt.Sprint(n)
			for k := range 9 {
				txns[n].Then = append(txns[n].Then, kv.Put(kv.Key(fmt.Sprint(n, "/", k)), make([]byte, kv.MaxValueBytes)))
			}
		}
		all := proposalsOf(txns...)
		rest := r.writeSome(all, newDecisions())
		same(t, "rest and keys", []int{len(rest), r.LocalView().Len()}, []int{1, 19})
		same(t, "has all during and after a write", []bool{hasAll, r.HasAll()}, []bool{false, true})
	})
	withRig(t, "a repeated request gets the first outcome", func(t *testing.T, g *rig) {
		r := g.leader()
		unchanged := kv.Txn{ID: "none"}
		all := proposalsOf(txnOf("x", "1"), unchanged, txnOf("x", "2"), txnOf("none", "3"))
		decided := newDecisions()
		r.writeAll(all, decided)
		later := proposalsOf(txnOf("x", "4"), txnOf("none", "5"))
		r.writeAll(later, decided)
		for n, p := range append(all[2:], later...) {
			same(t, "outcome", []any{p.result.Rev, p.err, p.isDone()}, []any{all[n%2].result.Rev, nil, true})
		}
		tried, err := r.DryRun(t.Context(), txnOf("x", "6"))
		must(t, err)
		same(t, "revisions", []uint64{tried.Rev.Rev, r.LocalView().Rev().Rev}, []uint64{2, 2})
	})
	withRig(t, "a leader without a majority gives no answer", func(t *testing.T, g *rig) {
		a, _, _ := g.three()
		i, term := a.instance(), a.Term()
		same(t, "confirmed", []bool{a.isConfirmed(i, term, 0), a.isConfirmed(i, term+1, 0), a.isConfirmed(i, term, a.transport.sent.Load())}, []bool{true, false, false})
		g.net.Partition([]string{ipOf("a")}, []string{ipOf("b"), ipOf("c")})
		elapse(10 * time.Millisecond)
		all := proposalsOf(txnOf("x", "1"), kv.Txn{ID: "none"})
		a.writeAll(all, newDecisions())
		wantText(t, all[0].err, `"x" is unknown`)
		wantText(t, all[1].err, "does not lead")
	})
	withRig(t, "waiting writes fail at Shutdown", func(t *testing.T, g *rig) {
		r := g.leader()
		all := proposalsOf(txnOf("x", "1"), txnOf("y", "2"))
		r.waiting.add(all[0])
		must(t, r.Shutdown(t.Context()))
		r.turn.lock()
		r.writeAll(all[1:], nil)
		same(t, "errors", []error{all[0].err, all[1].err, errOf(r.proposeHere(t.Context(), 0, kv.Txn{}))}, []error{ErrClosed, ErrClosed, ErrClosed})
		same(t, "waiting", len(r.waiting.takeAll()), 0)
	})
	for _, err := range []error{raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress, raft.ErrEnqueueTimeout} {
		same[error](t, err.Error(), outcome("x", nil, err), &NotLeaderError{})
	}
}

func TestAmendedWrites(t *testing.T) {
	store := storeAt(t, 1)
	log := NewSingle(store, nil)
	var instead *Amendment
	var refusal error
	var seen []kv.Op
	log.Amend = func(_ kv.Commit, ops []kv.Op, _, _ kv.View) (*Amendment, error) {
		seen = ops
		return instead, refusal
	}
	txn := txnOf("", "then")
	must(t, errOf(log.Propose(t.Context(), txn)))
	same(t, "operations", seen, txn.Then)
	txn.Compare = []kv.Compare{{Key: "k", Target: kv.TargetValue, Op: kv.Equal, Value: []byte("other")}}
	txn.Else = txnOf("", "else").Then
	instead = &Amendment{Ops: txnOf("", "amended").Then, Message: "why"}
	must(t, errOf(log.Propose(t.Context(), txn)))
	same(t, "operations", seen, txn.Else)
	instead = &Amendment{}
	must(t, errOf(log.Propose(t.Context(), txn)))
	refusal = errInjected
	result, err := log.DryRun(t.Context(), txn)
	same(t, "refusal", []any{result, err}, []any{kv.Result{}, errInjected})
	entry, _ := store.View().Get("k")
	history := mustHistory(t, store)
	same(t, "store", []any{string(entry.Value), len(history), history[0].Message + history[len(history)-1].Message}, []any{"amended", 3, "why"})
}

func TestWriteInProgressOutlastsItsContext(t *testing.T) {
	withRig(t, "on a standalone node", func(t *testing.T, _ *rig) {
		log := NewSingle(storeAt(t, 1), nil)
		log.turn <- struct{}{} // another caller is writing
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, func() {
			batch := log.waiting.take()
			cancel()
			time.Sleep(time.Second)
			log.write(batch)
		})
		result, err := log.Propose(ctx, txnOf("", "1"))
		same(t, "outcome", []any{result.Rev.Rev, err}, []any{uint64(2), nil})
		wantIs(t, "trial", errOf(log.DryRun(ctx, txnOf("", "2"))), context.Canceled)
	})
	withRig(t, "on a leader", func(t *testing.T, g *rig) {
		r := g.leader()
		r.turn.lock()
		defer r.turn.unlock()
		for _, want := range []error{&UnknownError{ID: "x", Err: context.DeadlineExceeded}, context.DeadlineExceeded} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			same(t, "the first is taken, the second still waits", errOf(r.proposeHere(ctx, 0, txnOf("x", "1"))), want)
			cancel()
		}
	})
}

// deliver passes a call to a node's transport, and reports whether its raft continues.
func deliver(t *testing.T, r *Raft, command any, content []byte) (raft.RPCResponse, bool) {
	t.Helper()
	responses, from := make(chan raft.RPCResponse, 1), bytes.NewReader(content)
	continues := r.transport.pass(r.instance(), raft.RPC{Command: command, Reader: from, RespChan: responses})
	same(t, "unread bytes", from.Len(), 0)
	return <-responses, continues
}

func TestIncomingCalls(t *testing.T) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("c"), Addr: []byte("10.0.0.3:1")}
	withRig(t, "a full disk accepts 64 KiB of entries", func(t *testing.T, g *rig) {
		r := g.open("b")
		g.full.Store(true)
		for size, want := range []error{nil, kv.ErrDiskFull} {
			entries := []*raft.Log{{Index: 1, Data: make([]byte, 64<<10)}, {Index: 2, Data: make([]byte, size)}}
			response, continues := deliver(t, r, &raft.AppendEntriesRequest{RPCHeader: header, Term: 1, Entries: entries}, nil)
			elapse(0)
			same(t, "response and problem", []any{response.Error, r.Problem(), continues}, []any{want, want, want == nil})
		}
	})
	withRig(t, "snapshots", func(t *testing.T, g *rig) {
		r := g.leader()
		ours := bytesOf(t, r.o.Store)
		diverged := memoryStore(t)
		defer diverged.Close()
		write(t, diverged, "other")
		install := func(term, index uint64, content []byte) raft.RPCResponse {
			t.Helper()
			response, continues := deliver(t, r, &raft.InstallSnapshotRequest{
				RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index, LastLogTerm: term,
				Size: int64(len(content)), Configuration: raft.EncodeConfiguration(someServers), ConfigurationIndex: index,
			}, content)
			same(t, "raft continues", continues, true)
			return response
		}
		term, end := r.Term(), r.LogEnd()
		same(t, "of an old term", installed(install(term-1, end, ours)), false)
		wantText(t, install(term, end, ours[:5]).Error, "cut short")
		wantIs(t, "another history", install(term, end, bytesOf(t, diverged)).Error, errForeign)
		g.full.Store(true)
		same(t, "already applied", installed(install(term, end, ours)), true)
		wantIs(t, "no space", install(term, end+1, ours).Error, kv.ErrDiskFull)
		g.full.Store(false)
		same(t, "newer", installed(install(term+1, end+1, ours)), true)
		servers, index := r.Configuration()
		same(t, "configuration", []any{servers, index}, []any{fromConfiguration(someServers), end + 1})
		i := r.instance()
		must(t, r.Shutdown(t.Context()))
		from := bytes.NewReader(ours)
		response := r.transport.answer(i, raft.RPC{Reader: from, RespChan: make(chan raft.RPCResponse, 1)})
		same(t, "after the end", []bool{errors.Is(response.Error, errInstance), from.Len() == 0}, []bool{true, true})
		_, ok := (&instance{calls: make(chan raft.RPC, 1), ended: i.ended}).ask(raft.RPC{})
		same(t, "a call that raft took before its end has a response", ok, false)
	})
}
