package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// gate contains a check that blocks the first write until open is closed, so that other writes queue behind it.
// It records the store's revision at each check.
type gate struct {
	store  *kv.Store
	open   chan struct{}
	checks atomic.Int64
	revs   []kv.Rev // needs no lock, because checks are sequential
}

func (g *gate) check(_, _ kv.View) error {
	if g.checks.Add(1) == 1 {
		<-g.open
	}
	g.revs = append(g.revs, g.store.View().Rev())
	return nil
}

// outcome is the result of a Propose call.
type outcome struct {
	result kv.Result
	err    error
}

// propose calls Propose in a goroutine, and returns when the call waits or has ended.
func propose(ctx context.Context, log *consensus.Single, t kv.Txn) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		result, err := log.Propose(ctx, t)
		done <- outcome{result, err}
	}()
	synctest.Wait()
	return done
}

func put(key kv.Key) kv.Txn { return kv.Txn{Then: []kv.Op{kv.Put(key, nil)}} }

// Queued writes are merged together. Each is checked against the result of the previous one, before the store
// changes, and a rejected write does not affect the others.
func TestQueuedWritesShareOneMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := &gate{store: store, open: make(chan struct{})}
		log := consensus.NewSingle(store, g.check)

		first := propose(t.Context(), log, put("first"))
		var waiting []<-chan outcome
		for i := range 10 {
			waiting = append(waiting, propose(t.Context(), log, put(kv.Key(fmt.Sprint("k", i)))))
		}
		bad := propose(t.Context(), log, put("no//key"))
		taken := propose(t.Context(), log, kv.Txn{Compare: []kv.Compare{{Key: "k3", Target: kv.TargetAbsent}}, Then: []kv.Op{kv.Put("k3", nil)}})
		close(g.open)

		if got := <-first; got.err != nil || got.result.Rev.Rev != 1 {
			t.Errorf("first: %+v", got)
		}
		for i, done := range waiting {
			if got := <-done; got.err != nil || !got.result.Succeeded || got.result.Rev.Rev != uint64(i+2) {
				t.Errorf("write %d: %+v; want revision %d", i, got, i+2)
			}
		}
		var refusal *kv.KeyError
		if got := <-bad; !errors.As(got.err, &refusal) {
			t.Errorf("the invalid write: got %+v, want a *kv.KeyError", got)
		}
		if got := <-taken; got.err != nil || got.result.Succeeded || got.result.Rev.Rev != 11 {
			t.Errorf("the second write of k3: got %+v, want a failed compare at revision 1.11", got)
		}
		for i, rev := range g.revs[1:] {
			if rev.Rev != 1 {
				t.Errorf("the store was at %s when queued write %d was checked; want one merge for all", rev, i)
			}
		}
	})
}

// If a caller's context ends while its write is queued, the write is dropped. If the write has already begun,
// the caller still gets its result.
func TestCanceledCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := &gate{store: store, open: make(chan struct{})}
		log := consensus.NewSingle(store, g.check)

		ctx, cancel := context.WithCancel(t.Context())
		writing := propose(ctx, log, put("writing"))
		waiting := propose(ctx, log, put("waiting"))
		cancel()
		if got := <-waiting; !errors.Is(got.err, context.Canceled) {
			t.Errorf("waiting: %+v; want the context's error", got)
		}
		close(g.open)
		if got := <-writing; got.err != nil || got.result.Rev.Rev != 1 {
			t.Errorf("writing: %+v; want revision 1", got)
		}
		for _, attempt := range []func(context.Context, kv.Txn) (kv.Result, error){log.Propose, log.DryRun} {
			if _, err := attempt(ctx, put("late")); !errors.Is(err, context.Canceled) {
				t.Errorf("with a context that was canceled before: got %v", err)
			}
		}
		if store.View().Len() != 1 {
			t.Errorf("%d keys; want the one that was being written", store.View().Len())
		}
	})
}

// If there are more writes than one batch can hold, all are answered, in order.
func TestManyQueuedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := &gate{store: store, open: make(chan struct{})}
		log := consensus.NewSingle(store, g.check)
		var all []<-chan outcome
		for i := range 200 {
			all = append(all, propose(t.Context(), log, put(kv.Key(fmt.Sprint("k", i)))))
		}
		close(g.open)
		for i, done := range all {
			if got := <-done; got.err != nil || got.result.Rev.Rev != uint64(i+1) {
				t.Fatalf("write %d: %+v", i, got)
			}
		}
	})
}

// If a check panics, its write fails and later writes succeed.
func TestPanickingCheck(t *testing.T) {
	store, log := single(t, func(_, candidate kv.View) error {
		if _, bad := candidate.Get("bad"); bad {
			panic("index out of range, on purpose")
		}
		return nil
	})
	if _, err := log.Propose(t.Context(), put("bad")); err == nil || !strings.Contains(err.Error(), "index out of range") {
		t.Errorf("got %v; want an error with the reason", err)
	}
	if _, err := log.Propose(t.Context(), put("good")); err != nil || store.View().Len() != 1 {
		t.Errorf("after the panic: %v, %d keys", err, store.View().Len())
	}
}

// If a batch does not fit on the disk, its small writes still succeed.
func TestFullDiskRejectsOnlyLargeWrites(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=1m")
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{Path: filepath.Join(dir, "kv.db")})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := &gate{store: store, open: make(chan struct{})}
		log := consensus.NewSingle(store, g.check)
		large := kv.Txn{}
		for i := range 4 {
			large.Then = append(large.Then, kv.Put(kv.Key(fmt.Sprint("large/", i)), make([]byte, kv.MaxValueBytes)))
		}
		first := propose(t.Context(), log, put("first"))
		before := propose(t.Context(), log, put("before"))
		full := propose(t.Context(), log, large)
		after := propose(t.Context(), log, put("after"))
		close(g.open)
		for name, done := range map[string]<-chan outcome{"first": first, "before": before, "after": after} {
			if got := <-done; got.err != nil {
				t.Errorf("%s: %v", name, got.err)
			}
		}
		if got := <-full; !errors.Is(got.err, kv.ErrDiskFull) {
			t.Errorf("large: %+v; want ErrDiskFull", got)
		}
		if store.View().Len() != 3 || store.View().Rev().Rev != 3 {
			t.Errorf("%d keys at %s; want the three small ones", store.View().Len(), store.View().Rev())
		}
	})
}

// If the store is closed, all writes of a batch fail.
func TestClosedStoreRejectsAllWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		g := &gate{store: store, open: make(chan struct{})}
		log := consensus.NewSingle(store, g.check)
		absent := put("k")
		absent.Compare = []kv.Compare{{Key: "k", Target: kv.TargetAbsent}}
		all := []<-chan outcome{
			propose(t.Context(), log, put("first")),
			propose(t.Context(), log, put("k")),
			propose(t.Context(), log, absent), // its compare fails only if the previous write succeeds
		}
		store.Close()
		close(g.open)
		for i, done := range all {
			if got := <-done; !errors.Is(got.err, kv.ErrClosed) || got.result.Succeeded {
				t.Errorf("write %d: %+v; want ErrClosed", i, got)
			}
		}
	})
}
