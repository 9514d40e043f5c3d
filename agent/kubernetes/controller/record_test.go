package controller

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// table returns a table of the store's present keys.
func (f *fixture) table() *gateway.Table {
	f.Helper()
	g := gateway.New(gateway.Options{Source: f.o.Store, Keeper: f.o.Store, Static: new(spec.File), Secrets: f.o.Secrets, Logger: f.o.Logger})
	f.Cleanup(g.Close)
	if err := g.Load(); err != nil {
		f.Fatal(err)
	}
	return g.Table()
}

func TestWhoAwaitsTheFirstKeys(t *testing.T) {
	f := newFixture(t)
	want := func(when string, with, without bool) {
		t.Helper()
		table, view := f.table(), f.o.Store.View()
		if a, b := awaitsKeys(table, view, true), awaitsKeys(table, view, false); a != with || b != without {
			t.Errorf("%s: a node with the controller waits: %v, and one without: %v", when, a, b)
		}
	}
	own, _ := f.o.Store.Own("a")
	report := func(state string) {
		if err := own.Put(keyOf("a"), []byte(state)); err != nil {
			t.Fatal(err)
		}
	}
	want("no controller is known", true, false)
	report(`{"working":true}`)
	want("the state comes before the keys", true, true)

	k := newKeys(&f.o)
	first := []kuberoutes.Key{{Key: "gateway/routes/a", Value: &spec.Route{Meta: spec.Meta{ManagedBy: "x"}, Path: "/a", Respond: &spec.Respond{}}}}
	if err := k.write(t.Context(), first, nil); err != nil {
		t.Fatal(err)
	}
	want("a part is written", true, true)
	f.write(kv.Put("gateway/routes/own", []byte(`{"path":"/own","respond":{}}`)))
	want("an operator has a route", true, false)
	if err := k.conclude(t.Context(), kuberoutes.Output{}); err != nil {
		t.Fatal(err)
	}
	want("all is written", false, false)
}

func TestRelaxationsFollowTheTranslation(t *testing.T) {
	f := newFixture(t)
	listed := func() string { return strings.Join(Relaxations(f.o.Store.View()), "|") }
	f.put("things", "a", `{"relaxations":["b\u001b","a"]}`)
	_, stop := f.run()
	f.await(`a|b\x1b`, listed)
	stop()
	if listed() == "" {
		t.Error("they have ended with the controller, but its keys are in use")
	}
	f.run()
	f.put("things", "a", `{"relaxations":[`+strings.Repeat(`"c",`, maxRelaxations)+`"d"]}`)
	f.await(fmt.Sprint(maxRelaxations, " false"), func() string { return fmt.Sprint(strings.Count(listed(), "c"), strings.Contains(listed(), "d")) })
	f.delete("a")
	f.await("", listed)
}

func TestUnprotectedRoutesAreRecorded(t *testing.T) {
	f := newFixture(t)
	for _, count := range []int{1, 12, 0} {
		out := kuberoutes.Output{Events: []kuberoutes.Event{{Reason: "Other"}}}
		for range count {
			out.Events = append(out.Events, kuberoutes.Event{Kind: kuberoutes.Services, Object: new(kuberoutes.Head), Reason: kuberoutes.ReasonUnprotected})
		}
		if err := newKeys(&f.o).conclude(t.Context(), out); err != nil {
			t.Fatal(err)
		}
		got := Unprotected(f.o.Store.View())
		if len(got) != min(count, 10) || (count == 12 && !strings.HasPrefix(got[9], "3 further")) {
			t.Errorf("%d routes: got %q", count, got)
		}
	}
}
