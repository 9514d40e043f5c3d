package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/agent/nodeauth"
	"grapevine/internal/base/peer"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// Other nodes learn the role only from the incarnation.
func TestReadOnlyEdgeCantHideItsRole(t *testing.T) {
	from := nodeauth.Peer{Node: "a", Role: nodeauth.ReadOnlyEdge}
	for incarnation, valid := range map[uint64]bool{1 << 20: false, 1 << 48: true, 1 << 49: false} {
		if err := checkReadOnlyChange(from, ephemeral.Change{Owner: "a", Incarnation: incarnation}); (err == nil) != valid {
			t.Errorf("incarnation %#x: %v", incarnation, err)
		}
	}
}

func TestKeysThatAReadOnlyEdgeMayOwn(t *testing.T) {
	const ( // how many of the two roles may own the key
		none = iota
		announcing
		all
	)
	for key, want := range map[kv.Key]int{
		"nodes/a": all, "nodes/files/a": all, "health/x/a": all, "shares/x/a": all,
		"instances/x/1": announcing, "tunnels/x/a": announcing, "nodes/endpoints/x/digest/a/1": announcing,
		"nodes/b": none, "health/x/b": none, "tunnels/x/b": none, "purges/a": none, "x/a/1": none,
		"nodes/endpoints/x/digest/b/1": none, "nodes/endpoints/x/digest/a": none,
	} {
		got := 0
		for _, role := range []nodeauth.Role{nodeauth.ReadOnlyEdge, nodeauth.AnnouncingEdge} {
			if checkReadOnlyKey("a", role, "gateway/"+key) == nil {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: %d roles may own it, want %d", key, got, want)
		}
	}
	for facts, valid := range map[string]bool{`{}`: true, `{"allowAnnounce":true}`: false, `[]`: false} {
		change := ephemeral.Change{Owner: "a", Incarnation: 1 << 48, Ops: []ephemeral.Op{{Key: nodePrefix + "a", Value: []byte(facts)}}}
		from := nodeauth.Peer{Node: "a", Role: nodeauth.ReadOnlyEdge}
		expect(t, checkReadOnlyChange(from, change) == nil, valid)
		change.Ops[0].Deleted = true
		must(t, checkReadOnlyChange(from, change))
		from.Node = "b"
		testutil.ErrorContains(t, checkReadOnlyChange(from, change), "belongs to node a")
	}
}

func TestRightsOfEachRole(t *testing.T) {
	simulate(t, "voter edge readonly announcing", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		c, d := s.c, s.d
		expect(t, []bool{b.n.MayAnnounce(), c.n.MayAnnounce(), d.n.MayAnnounce()}, []bool{true, false, true})
		testutil.ErrorContains(t, c.own.Put("gateway/instances/x/1", []byte("{}")), "don't accept it from a read-only edge")
		for _, tt := range []struct {
			from, to *testNode
			asked    bool
		}{{a, b, true}, {a, c, false}, {d, c, false}, {c, c, true}} {
			expect(t, errorOf(callHead.Do(t.Context(), tt.from.client, tt.to.address(), peer.None{})) == nil, tt.asked)
		}

		echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Set-Cookie", "set")
			w.Header().Set("Location", "elsewhere")
			fmt.Fprintf(w, "got %s%s;", r.Header.Get("Authorization"), r.Header.Get("Cookie"))
		})
		for _, n := range s.nodes {
			n.n.o.EdgeMayForward = func(r *http.Request) bool { return r.Method == http.MethodGet }
			n.n.router.Handle(apiPrefix, n.guardAPI(echo))
		}
		forward := func(from, to *testNode, request string) string {
			method, path, _ := strings.Cut(request, " ")
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
			r.Header = http.Header{"Authorization": {"A"}, "Cookie": {"C"}}
			handler, err := from.n.Ask(to.name)
			must(t, err)
			handler.ServeHTTP(w, r)
			return fmt.Sprint(w.Code, " ", w.Body, w.Header()["Set-Cookie"], w.Header()["Location"], w.Header()["Content-Security-Policy"])
		}
		expect(t, forward(a, b, "POST /v1/x"), "200 got AC; [set] [elsewhere] []")
		expect(t, forward(a, c, "POST /v1/x"), "200 got ; [] [] [sandbox]")
		testutil.Contains(t, forward(b, a, "GET /v1/x"), "200 got")
		refused := forward(b, a, "POST /v1/x")
		expect(t, []bool{strings.Contains(refused, "node b is an edge"), strings.Contains(refused, "got AC")}, []bool{true, false})
		testutil.Contains(t, forward(c, a, "GET /v1/x"), "read-only")
		a.n.router.Complete.Store(false)
		testutil.Contains(t, forward(b, a, "GET /node/later"), "is starting")
		testutil.Contains(t, forward(c, a, "GET /later"), "404 ")
		testutil.ErrorContains(t, errorOf(a.n.Ask("z")), "z")

		c.claim(NodeFacts{Role: "voter", MaxStoreSize: 1})
		expect(t, a.n.facts().of[c.node], NodeFacts{Name: "c", Role: "edge", Level: FeatureLevel})
		for _, op := range []kv.Op{kv.Put("cluster/x", []byte("1")), kv.DeleteRange("cluster/"), kv.DeleteRange("cluster/services/")} {
			testutil.ErrorContains(t, errorOf(b.n.Propose(t.Context(), kv.Txn{Else: []kv.Op{op}})), "only voters may write this key")
		}
		record := kv.Txn{Then: []kv.Op{kv.Put("cluster/services/shop", []byte(`{"ended":1}`))}}
		testutil.ErrorContains(t, errorOf(c.n.Propose(t.Context(), record)), "read-only")
		must(t, errorOf(b.n.Propose(t.Context(), record)))

		refusal := func(node string, role nodeauth.Role) string {
			return fmt.Sprint(a.checkJoin(&nodeauth.JoinRequest{Node: node, Role: role, Level: FeatureLevel}))
		}
		expect(t, refusal(c.node, nodeauth.ReadOnlyEdge), "<nil>")
		testutil.Contains(t, refusal(c.node, nodeauth.Edge), "can't become read-only, or stop being so")

		plane := &restrictedPlane{Plane: a.plane(), m: a.member, from: c.id.Self()}
		foreign := ephemeral.AppendChange(nil, ephemeral.Change{Owner: "x", Incarnation: 1 << 20, Seq: 1})
		fresh, _, err := plane.Apply([][]byte{foreign, foreign})
		expect(t, []any{len(fresh), err, a.log.Count("that it may not make")}, []any{0, nil, 1})
		testutil.ErrorContains(t, errorOf2(plane.Apply([][]byte{{1}})), "")
		plane.from.Node = a.node
		testutil.ErrorContains(t, errorOf2(plane.Apply(nil)), "has this node's id")
		b.stop()
		testutil.Contains(t, forward(a, b, "POST /v1/x"), `node \"b\": can't be reached`)
	})
}
