package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"grapevine/agent/api"
	"grapevine/gateway/spec"
	"grapevine/internal/followers"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestTooOld(t *testing.T) {
	named := func(name string, level int) NodeFacts {
		return NodeFacts{Name: name, Version: "v" + name, Level: level}
	}
	many := map[string]NodeFacts{}
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		many[name] = named(name, 0)
	}
	for _, tt := range []struct {
		levels map[string]NodeFacts
		want   string
	}{
		{map[string]NodeFacts{"1": named("a", 1), "2": named("b", 2)}, ""},
		{map[string]NodeFacts{"1": named("a", 1), "2": named("b", 0)}, "node b (vb) has 0: upgrade it first"},
		{map[string]NodeFacts{"1": named("b", 0), "2": named("a", 0)}, "nodes a (va) has 0, b (vb) has 0: upgrade them first"},
		{many, "nodes a (va) has 0, b (vb) has 0, c (vc) has 0, d (vd) has 0, e (ve) has 0, and 2 more: upgrade them first"},
	} {
		if got := tooOld(tt.levels, 1); got != tt.want {
			t.Errorf("%v:\ngot  %s\nwant %s", tt.levels, got, tt.want)
		}
	}
}

// The level of a node counts as long as the store has its facts, even while they are hidden.
func TestLevelsOfStore(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	own, err := store.Own("a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := own.Begin(0); err != nil {
		t.Fatal(err)
	}
	n := &Node{o: Options{Store: store}}
	for _, tt := range []struct {
		facts string
		want  int
	}{
		{`{"name":"a","version":"d12cb4c"}`, 0},
		{`{"name":"a","version":"later","level":1}`, 1},
	} {
		if err := own.Put(nodePrefix+"a", []byte(tt.facts)); err != nil {
			t.Fatal(err)
		}
		if got := n.facts().of["a"]; got.Name != "a" || got.Level != tt.want {
			t.Errorf("%s: %+v", tt.facts, got)
		}
		if n.Readable("k", spec.Newer{Level: tt.want}) != nil || n.Readable("k", spec.Newer{Level: tt.want + 1}) == nil {
			t.Errorf("%s: want only the levels up to %d to be readable", tt.facts, tt.want)
		}
	}
}

func TestUpgradeErrorIsSentToOtherNodes(t *testing.T) {
	sent := &api.UpgradeError{Faults: spec.Faults{{Key: "gateway/routes/x", Field: "new", Problem: "needs feature level 1"}}}
	kind, detail, _ := errorCodec{}.EncodeError(sent)
	got, _ := errorCodec{}.DecodeError(kind, detail)
	var upgrade *api.UpgradeError
	if !errors.As(got, &upgrade) || !cmp.Equal(upgrade, sent) {
		t.Errorf("%#v", got)
	}
}

func TestWritesNeedTheLevelOfTheirParts(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		route := kv.Put("gateway/routes/x", []byte(`{"path":"/","cluster":"c","cache":{"perCaller":true}}`))
		token := kv.Put("cluster/access/x", []byte(`{"hosts":["example.com"]}`))
		both := kv.Txn{Then: []kv.Op{route}, Else: []kv.Op{route, kv.Delete(token.Key)}}
		faults := func(err error) (keys []string) {
			if upgrade, is := errors.AsType[*api.UpgradeError](err); is {
				for _, fault := range upgrade.Faults {
					keys = append(keys, fault.Key)
				}
				return keys
			}
			must(t, err)
			return nil
		}
		empty := a.store.View()
		full := applied(t, empty, route, token)
		expect(t, faults(a.check(empty, full)), nil)
		b.claim(NodeFacts{Level: 2, Followers: []followers.Follower{{Client: "app"}}})
		expect(t, a.n.Followers(), []followers.Follower{{Client: "app", Node: "b"}})
		expect(t, b.n.Followers(), nil)
		expect(t, a.n.LowestLevel(), 2)
		expect(t, faults(a.check(empty, full)), []string{"cluster/access/x", "gateway/routes/x"})
		expect(t, faults(a.check(kv.View{}, applied(t, applied(t, empty, route), kv.Put("cluster/x", []byte("1"))))), []string{"gateway/routes/x"})
		expect(t, faults(a.check(full, applied(t, full, route, token))), nil)
		expect(t, faults(a.check(full, applied(t, full, kv.Delete(route.Key)))), nil)
		expect(t, faults(b.readableByVoters(t.Context(), both)), nil) // the leader knows better
		a.claim(NodeFacts{Level: 3})
		expect(t, faults(b.readableByVoters(t.Context(), both)), nil)
		a.claim(NodeFacts{Level: 2})
		expect(t, faults(b.readableByVoters(t.Context(), both)), []string{"gateway/routes/x"})
		testutil.ErrorContains(t, a.awaitReadOnlyLevel(t.Context()), "read-only edges need feature level 3", "upgrade them first")

		level := func(n *testNode, leader string, want int, wantKnown bool) {
			t.Helper()
			got, known := n.votersLevel(leader)
			expect(t, []any{got, known}, []any{want, wantKnown})
		}
		level(b, "", 2, true)
		b.claim(NodeFacts{Level: 3})
		must(t, a.own.Put(kv.Key(nodePrefix+a.node), []byte(`{"level":4,"name":1}`)))
		pass(time.Second)
		level(a, "", FeatureLevel, true)
		level(a, a.node, FeatureLevel, true)
		level(a, b.node, 3, true)
		level(b, "", FeatureLevel, false)
		expect(t, b.lowestLevel(), 0)
		testutil.ErrorContains(t, b.readableByVoters(t.Context(), both), "not learned that of the leader a yet")
		testutil.ErrorContains(t, b.awaitReadOnlyLevel(t.Context()), "has not reported its level yet")
		b.lead.hear(leaderResponse{})
		expect(t, errors.As(b.readableByVoters(t.Context(), both), new(*api.NoQuorumError)), true)
		a.claim(NodeFacts{Level: 3})
		must(t, b.awaitReadOnlyLevel(t.Context()))
		addOwner(t, b.store, "dead", nodePrefix+"dead", `{"level":1}`)
		expect(t, b.lowestLevel(), 1)
	})
	expect(t, nameNodes([]string{"e", "d", "c", "b", "a"}), "nodes a, b, c, d, e")
}

func TestLevelOfAReadOnlyEdgeCountsOnlyForOptionalParts(t *testing.T) {
	simulate(t, "voter readonly", func(t *testing.T, s *simulation) {
		part := spec.Newer{Level: followers.PartOf[spec.Maintenance]("EndStreams").Level}
		must(t, s.a.n.Readable("gateway/maintenance/shop", part))
		s.b.claim(NodeFacts{Level: 6})
		testutil.ErrorContains(t, s.a.n.Readable("gateway/maintenance/shop", part), "has 6")
		testutil.ErrorContains(t, s.a.n.Readable("gateway/routes/shop", part), "has 6")
		must(t, s.a.n.Readable("gateway/instances/shop/a", part))
	})
}
