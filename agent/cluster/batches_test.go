package cluster

import (
	"testing"

	"grapevine/kv/ephemeral"
)

func TestOnlyHarmlessChangesCanWait(t *testing.T) {
	const serving, draining, fresh, result = "gateway/instances/a/1", "gateway/instances/a/2", "gateway/instances/a/3", "gateway/health/a/q/x"
	store := emptyStore(t)
	encode := func(c ephemeral.Change) []byte {
		c.Incarnation, c.Seq = 1<<20, c.From+uint64(max(len(c.Ops), 1))
		for i := range c.Ops {
			c.Ops[i].Seq = c.From + uint64(i) + 1
		}
		return ephemeral.AppendChange(nil, c)
	}
	next := func(ops ...ephemeral.Op) ephemeral.Change { return ephemeral.Change{Owner: "x", From: 2, Ops: ops} }
	first := ephemeral.Change{Owner: "x", Ops: []ephemeral.Op{{Key: serving}, {Key: draining, Draining: true}}}
	must(t, errorOf2(store.ApplyOwned([][]byte{encode(first)})))
	store.SetOwner("x", ephemeral.Active)
	for name, tt := range map[string]struct {
		change ephemeral.Change
		want   bool
	}{
		"a new instance":             {next(ephemeral.Op{Key: fresh}), true},
		"a drain":                    {next(ephemeral.Op{Key: serving, Draining: true}), true},
		"the end of a drained one":   {next(ephemeral.Op{Key: draining, Deleted: true}), true},
		"a good result":              {next(ephemeral.Op{Key: result, Value: []byte(`{"state":"healthy"}`)}), true},
		"a withdrawn result":         {next(ephemeral.Op{Key: result, Deleted: true}), true},
		"a crash":                    {next(ephemeral.Op{Key: serving, Deleted: true}), false},
		"a crash among others":       {next(ephemeral.Op{Key: fresh}, ephemeral.Op{Key: serving, Deleted: true}), false},
		"a crash of a new instance":  {next(ephemeral.Op{Key: fresh, Deleted: true}), false},
		"a crash of another's copy":  {ephemeral.Change{Owner: "y", From: 1, Ops: []ephemeral.Op{{Key: draining, Deleted: true}}}, false},
		"a new status":               {next(ephemeral.Op{Key: serving, Value: []byte(`{"status":"unhealthy"}`)}), false},
		"a failure":                  {next(ephemeral.Op{Key: result, Value: []byte(`{"state":"unhealthy"}`)}), false},
		"a breaker":                  {next(ephemeral.Op{Key: "gateway/breakers/a/x"}), false},
		"the whole state of a start": {ephemeral.Change{Owner: "x", Ops: []ephemeral.Op{{Key: fresh}}}, false},
		"a restart":                  {ephemeral.Change{Owner: "x", From: 2, Held: 3}, false},
	} {
		if got := (&batches{store: store, self: "self"}).canWait(encode(tt.change)); got != tt.want {
			t.Errorf("%s can wait: %t", name, got)
		}
	}
}

func TestOwnChangesAreJudgedByTheStateBeforeThem(t *testing.T) {
	const a, b = "gateway/instances/a/1", "gateway/instances/a/2"
	store := emptyStore(t)
	own, err := store.Own("self")
	must(t, err)
	must(t, errorOf(own.Begin(0)))
	batches := &batches{store: store, self: "self"}
	after := func(err error) bool {
		must(t, err)
		made := store.MadeOwned()
		expect(t, len(made), 1)
		return batches.canWait(made[0])
	}
	expect(t, after(own.Put(a, []byte("1"))), false) // with the start
	expect(t, after(own.Put(b, []byte("1"))), true)
	expect(t, after(own.Put(a, []byte("2"))), false)
	expect(t, after(own.PutDraining(a, []byte("3"))), true)
	expect(t, after(own.Withdraw(a)), true)
	expect(t, after(own.Withdraw(b)), false)
}
