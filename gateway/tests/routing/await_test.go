package routing_test

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"

	"grapevine/gateway"
	"grapevine/kv"
)

// gate stops a goroutine at a certain point of a test. The method pass first sends to the channel reached, and then
// blocks until the test closes the channel open.
type gate struct{ reached, open chan struct{} }

func newGate() gate { return gate{make(chan struct{}), make(chan struct{})} }

func (g gate) pass() {
	g.reached <- struct{}{}
	<-g.open
}

// slowDisk is a store that blocks when the gateway saves the last valid version of a key.
type slowDisk struct {
	*kv.Store
	gate
}

func (d slowDisk) SetLocal(key string, value []byte) error {
	d.pass()
	return d.Store.SetLocal(key, value)
}

// AwaitTable waits while a table is computed, but not while the disk hangs.
func TestAwaitTable(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	disk, swap := slowDisk{store, newGate()}, newGate()
	var blockSwap atomic.Bool
	g := gateway.New(gateway.Options{Source: store, Keeper: disk, OnSwap: func(*gateway.Table) {
		if blockSwap.Load() {
			swap.pass()
		}
	}})
	defer g.Close()
	put := func(value string) {
		commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/routes/a", []byte(value))}})
		if err == nil {
			err = store.Merge(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	put(`{"path":"/a","respond":{"body":"a"}}`)
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- g.Run(ctx) }()

	put(`{"path":"invalid"}`)
	<-disk.reached
	g.AwaitTable() // would block forever if AwaitTable waited for the disk
	blockSwap.Store(true)
	close(disk.open)

	<-swap.reached
	var swapped atomic.Bool
	awaited := make(chan bool)
	go func() {
		g.AwaitTable()
		awaited <- swapped.Load()
	}()
	for range 1000 {
		runtime.Gosched()
	}
	swapped.Store(true)
	close(swap.open)
	if !<-awaited {
		t.Error("AwaitTable returned while a table was computed")
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
