package keysetservice

import (
	"errors"
	"testing"
	"time"

	"grapevine/internal/base/clock"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

type leader struct{ Cluster }

func (leader) Leads() bool { return true }

func TestProblemWithWrongDateIsRewritten(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	log, c := consensus.NewSingle(store, func(_, _ kv.View) error { return nil }), clock.New(nil)
	m := &Manager{o: Options{Store: store, Propose: log.Propose, Cluster: leader{}, Clock: c}}
	c.Set(time.Now().Add(100 * 24 * time.Hour))
	m.record(t.Context(), "main", errors.New("first"))
	c.Reset()
	m.record(t.Context(), "main", errors.New("second"))
	entry, _ := store.View().Get(problemPrefix + "main")
	if got := problemIn(entry); got.Error != "second" || got.Since.After(time.Now()) {
		t.Errorf("got %+v, want the second error and a time in the past", got)
	}
}
