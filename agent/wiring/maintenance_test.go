package wiring

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"grapevine/agent/secrets"
	"grapevine/gateway"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// An expired maintenance is deleted, unless a new one has begun since it was read.
func TestExpiredMaintenanceIsDeleted(t *testing.T) {
	s := startAlone(t)
	ctx, cancel := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- s.Gateway.Run(ctx) }()
	defer func() { cancel(); <-ran }()
	const key = "gateway/maintenance/booking"
	write := func(value string) {
		t.Helper()
		result, err := s.Propose(ctx, kv.Txn{Then: []kv.Op{kv.Put(key, []byte(value))}, At: time.Now()})
		if err == nil {
			err = s.Gateway.Wait(ctx, result.Rev)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write(`{"enabled":true,"until":"2001-01-01T00:00:00Z"}`)
	seen := s.Gateway.Table().Maintenance()[0]
	write(`{"enabled":true}`)
	if err := s.clear(ctx, seen); err != nil {
		t.Fatal(err)
	}
	if _, there := s.Store.View().Get(key); !there {
		t.Error("a new maintenance was deleted")
	}
	write(`{"enabled":true,"until":"2001-01-01T00:00:00Z"}`)
	if err := s.clear(ctx, s.Gateway.Table().Maintenance()[0]); err != nil {
		t.Fatal(err)
	}
	if _, there := s.Store.View().Get(key); there {
		t.Error("the expired maintenance was not deleted")
	}
}

func TestOnlyARunningPlannedMaintenanceIsReported(t *testing.T) {
	s := startAlone(t)
	ctx, cancel := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- s.Gateway.Run(ctx) }()
	defer func() { cancel(); <-ran }()
	result, err := s.Propose(ctx, kv.Txn{At: time.Now(), Then: []kv.Op{
		kv.Put("gateway/maintenance/a/planned", []byte(`{"enabled":true,"from":"2001-01-01T00:00:00Z","until":"2002-01-01T00:00:00Z"}`)),
		kv.Put("gateway/maintenance/b/planned", []byte(`{"enabled":true,"from":"2001-01-01T00:00:00Z","until":"2999-01-01T00:00:00Z"}`)),
		kv.Put("gateway/maintenance/c/planned", []byte(`{"enabled":true,"from":"2998-01-01T00:00:00Z","until":"2999-01-01T00:00:00Z"}`)),
		kv.Put("gateway/maintenance/d", []byte(`{"enabled":true}`)),
	}})
	if err == nil {
		err = s.Gateway.Wait(ctx, result.Rev)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := (eventSource{Set: s}).plannedMaintenances(); len(got) != 1 || got[0].Subject.Cluster != "b" {
		t.Errorf("got %+v", got)
	}
	if err := s.clear(ctx, s.Gateway.Table().Maintenance()[0]); err != nil {
		t.Fatal(err)
	}
	if _, there := s.Store.View().Get("gateway/maintenance/a/planned"); there {
		t.Error("the expired one was not deleted")
	}
}

// startAlone returns the services of a node without a cluster. They don't run.
func startAlone(t *testing.T) *Set {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	box, err := secrets.NewBox(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Options{ID: "n", Name: "n", Store: store, Secrets: box, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	g := s.NewGateway(gateway.Options{})
	t.Cleanup(g.Close)
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	s.Start(Environment{Propose: consensus.NewSingle(store, g.Check).Propose})
	return s
}
