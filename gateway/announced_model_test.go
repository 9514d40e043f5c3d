package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// After random changes by instances and operators, the gateway serves what a simple model computes from all
// keys. A table built from changes equals a table built from scratch.
func TestAnnouncedModel(t *testing.T) {
	t.Parallel()
	static, err := spec.ParseFiles(spec.Input{Name: "f.yaml", Data: []byte("routes: {r0: {path: /s, backends: ['http://static:1']}}")})
	if err != nil {
		t.Fatal(err)
	}
	testseed.Check(t, func(t *rapid.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		own, err := store.Own("node1")
		if err != nil {
			t.Fatal(err)
		}
		g := New(Options{Source: store, Keeper: store, Static: static})
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		m := &model{lingering: map[string]bool{}}
		var seq uint64
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			for range rapid.IntRange(1, 4).Draw(t, "changes") {
				changeSomething(t, store, own, &seq)
			}
			g.refresh()
			m.check(t, g, store.View())
			checkSuccessors(t, g)
			again := *static // a new file causes a full rebuild
			anew := plan.New(g.live, &again, store.View(), g.environment())
			samePlan(t, g.live, anew)
			table, _ := New(Options{}).compile(nil, anew)
			sameTable(t, g.Table(), table)
			sameMissed(t, g.Table(), table)
			checkReferences(t, g)
		}
	})
}

func sameMissed(t *rapid.T, got, want *Table) {
	describe := func(table *Table) (all []string) {
		for _, path := range []string{"/a/x", "/a/b", "/b"} {
			for _, c := range cmp.Or(table.missed, &missedServices{rules: new(routing.Trie)}).rules.Candidates(&routing.Request{Path: []byte(path)}) {
				all = append(all, path+" "+string(c.Rule.ID))
			}
		}
		return all
	}
	if !slices.Equal(describe(got), describe(want)) {
		t.Fatalf("the missed services are %q; want %q", describe(got), describe(want))
	}
}

// checkSuccessors checks that an announced route without active instances takes no requests from one with the same path.
func checkSuccessors(t *rapid.T, g *Gateway) {
	isActive := func(r *route) bool {
		members := g.live.Results.Get(plan.InstancePrefix + r.id).Service.Members
		return slices.ContainsFunc(members, func(m plan.Member) bool { return m.Why == "" && !m.Draining() })
	}
	for _, r := range g.Table().routes.Under("") {
		if r.planned.Layer != plan.LayerAnnounced || !isActive(r) {
			continue
		}
		path := strings.TrimSuffix(string(r.planned.Spec.Path), "/{**rest}")
		first := routeOf(g.Table().trie.Match(&routing.Request{Method: "GET", Path: []byte(path)}).Rule)
		if first.planned.Layer == plan.LayerAnnounced && first.planned.Spec.Path == r.planned.Spec.Path && !isActive(first) {
			t.Fatalf("route %s has no active instance, but takes %s from route %s", first.id, path, r.id)
		}
	}
}

// changeSomething makes a random change to an instance or to an operator's key.
func changeSomething(t *rapid.T, store *kv.Store, own *kv.Own, seq *uint64) {
	id := rapid.SampledFrom([]string{"r0", "r1", "r2"}).Draw(t, "route")
	key := kv.Key(plan.InstancePrefix + id + "/" + rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "instance"))
	value := fmt.Appendf(nil, `{"path":%q,"address":"http://h%d:1","version":%q,"requireAuth":%t}`,
		rapid.SampledFrom([]string{"/a/{**rest}", "/b", "/a/b"}).Draw(t, "path"), rapid.IntRange(1, 5).Draw(t, "address"),
		rapid.SampledFrom([]string{"", "1.0.0", "1.10.0"}).Draw(t, "version"), rapid.IntRange(0, 7).Draw(t, "auth") == 0)
	switch rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0:
		value = []byte(`{"path":"/b","starting":true}`)
	case 1:
		value = fmt.Appendf(value[:len(value)-1], `,"ranks":[{"route":%q,"rank":1}]}`, id)
	}
	switch rapid.IntRange(0, 8).Draw(t, "what") {
	case 0, 1, 2:
		noError(t, own.Put(key, value))
	case 3:
		noError(t, kvtest.Drain(store, own, key))
	case 4:
		noError(t, own.Withdraw(key))
	case 5:
		store.SetOwner("node2", ephemeral.Active)
		*seq++
		op := ephemeral.Op{Seq: *seq, Key: key, Value: value, Deleted: rapid.Bool().Draw(t, "deleted")}
		if op.Deleted {
			op.Value = nil
		}
		_, _, err := store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, ephemeral.Change{Owner: "node2", Incarnation: 1, From: *seq - 1, Seq: *seq, Ops: []ephemeral.Op{op}})})
		noError(t, err)
	case 6:
		store.SetOwner("node2", rapid.SampledFrom([]ephemeral.State{ephemeral.Active, ephemeral.Orphaned, ephemeral.Hidden}).Draw(t, "state"))
	case 7:
		write(t, store, kv.Key(plan.RoutePrefix+id), rapid.SampledFrom([]string{
			"", `{"path":"/o","backends":["http://operator:1"]}`, `{"path":"/o","cluster":"r1"}`, `{"enabled":false}`,
			`{"path":"/a/{**rest}","backends":["http://operator:1"],"requireAuth":true}`,
		}).Draw(t, "value"))
	case 8:
		write(t, store, kv.Key(plan.ClusterPrefix+id), rapid.SampledFrom([]string{
			"", `{"loadBalancing":"random"}`, `{"destinations":{"x":"http://cluster:1"}}`, `{"surplus":1}`,
		}).Draw(t, "value"))
	}
}

func write(t *rapid.T, store *kv.Store, key kv.Key, value string) {
	op := kv.Put(key, []byte(value))
	if value == "" {
		op = kv.Delete(key)
	}
	commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{op}})
	noError(t, err)
	if len(commit.Effects) > 0 {
		noError(t, store.Merge(commit))
	}
}

// model computes the expected state from all keys, every time.
type model struct{ lingering map[string]bool }

type claim struct {
	Path, Address, Version string
	RequireAuth, Starting  bool
	key                    string
	own                    kv.Ownership
}

func (s claim) id() string { return plan.IDOf(s.key) }

// check compares the table's announced routes, and the destinations of their clusters, with the model.
func (m *model) check(t *rapid.T, g *Gateway, view kv.View) {
	t.Helper()
	all, byAddress := map[string][]claim{}, map[string][]claim{}
	for entry := range view.Under("gateway/instances") {
		s := claim{key: string(entry.Key), own: *entry.Own}
		noError(t, json.Unmarshal(entry.Value, &s))
		if s.Starting {
			continue
		}
		id := strings.Split(s.key, "/")[2]
		all[id], byAddress[s.Address] = append(all[id], s), append(byAddress[s.Address], s)
	}
	for _, id := range []string{"r0", "r1", "r2"} {
		serving := agreeing(slices.DeleteFunc(slices.Clone(all[id]), func(s claim) bool {
			newest := slices.MinFunc(byAddress[s.Address], latest)
			return newest.key != s.key && (newest.id() != s.id() || newest.own.Orphaned != s.own.Orphaned)
		}))
		var want []string
		for _, s := range serving {
			want = append(want, s.Address)
		}
		if len(want) > 0 {
			m.lingering[id] = true
		}
		_, operator := view.Get(kv.Key(plan.RoutePrefix + id))
		drained := !slices.ContainsFunc(serving, func(s claim) bool { return !s.own.Draining })
		wantLayer := ""
		switch {
		case operator:
			wantLayer = plan.LayerOperator
		case len(want) > 0 && !(id == "r0" && drained && !serving[0].RequireAuth):
			wantLayer = plan.LayerAnnounced
		case id == "r0":
			wantLayer = plan.LayerStatic
		case m.lingering[id]:
			wantLayer = plan.LayerAnnounced
		}
		r := g.Table().routes.Get(plan.RoutePrefix + id)
		gotLayer := ""
		if v := g.live.Results.Get(plan.RoutePrefix + id); r != nil {
			gotLayer = r.planned.Layer
		} else if v != nil && operator { // not enabled
			gotLayer = plan.LayerOperator
		}
		if gotLayer != wantLayer {
			t.Fatalf("route %s is %q; want %q", id, gotLayer, wantLayer)
		}
		if gotLayer == plan.LayerAnnounced && len(serving) > 0 && (pathOf(r.planned.Spec) != serving[0].Path || serving[0].RequireAuth && !r.planned.Invalid) {
			t.Fatalf("route %s takes %s, blocked %t; want %+v", id, pathOf(r.planned.Spec), r.planned.Invalid, serving[0])
		}
		c := g.Table().clusters.Get(plan.ClusterPrefix + id)
		if c == nil || c.Planned.Layer != plan.LayerAnnounced {
			continue
		}
		var got []string
		for i, d := range c.Status("").Destinations {
			if c.Planned.Destinations[i].Standby == nil {
				got = append(got, d.Address)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("cluster %s has %v; want %v", id, got, want)
		}
	}
}

// latest compares two claims of one address. The later one comes first.
func latest(a, b claim) int {
	if a.own.Orphaned != b.own.Orphaned {
		if b.own.Orphaned {
			return -1
		}
		return 1
	}
	return -cmp.Or(a.own.Mark.Compare(b.own.Mark), cmp.Compare(a.own.Owner, b.own.Owner), cmp.Compare(a.key, b.key))
}

// agreeing returns the instances with the same definition as the best one.
func agreeing(sound []claim) (members []claim) {
	type definition struct {
		path string
		auth bool
	}
	score := func(d definition) (score [4]string) {
		stays, version, n, lowest := 1, "", 0, "z"
		for _, s := range sound {
			if d != (definition{s.Path, s.RequireAuth}) {
				continue
			}
			if n++; !s.own.Draining {
				stays = 0
			}
			version, lowest = max(version, s.Version), min(lowest, s.id())
		}
		invert := map[string]string{"1.10.0": "0", "1.0.0": "1", "": "2"} // compared as strings, 1.10.0 is greater than 1.0.0 too
		return [4]string{fmt.Sprint(stays), invert[version], fmt.Sprint(9 - n), lowest}
	}
	var best definition
	for i, s := range sound {
		d := definition{s.Path, s.RequireAuth}
		a, b := score(d), score(best)
		if i == 0 || slices.Compare(a[:], b[:]) < 0 {
			best = d
		}
	}
	for _, s := range sound {
		if best == (definition{s.Path, s.RequireAuth}) {
			members = append(members, s)
		}
	}
	return members
}
