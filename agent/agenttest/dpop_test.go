package agenttest_test

import (
	"fmt"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/auth/dpop/dpoptest"
	"grapevine/gateway/auth/jwtauth/jwttest"
)

func TestProofPassesOnceInACluster(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		a, b := s.Nodes[0], s.Nodes[1]
		otherEdge := s.Add().Joins(a.Token(readOnlyEdge)).Start()
		edge := addStolen(s, readOnlyEdge)
		issuer := jwttest.New("app")
		c := dpoptest.New(issuer)
		sealed, err := a.Secrets.Seal("gateway/secrets/k", issuer.KeySet())
		if err != nil {
			t.Fatal(err)
		}
		a.MustSet("gateway/secrets/k", fmt.Sprintf(`{"value":%q}`, sealed))
		a.MustSet("gateway/config/auth", `{"providers":{"app":{"keys":["secret:k"],"issuers":["app"],"audience":"shop","dpop":true}}}`)
		a.MustSet("gateway/routes/r", `{"path":"/x","respond":{},"auth":{"requireProof":true}}`)
		send := func(n *agenttest.Simulated, proof string) (passed bool, nonce string) {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/x", nil)
			r.Host = "gateway.test"
			r.Header.Set("Authorization", "DPoP "+c.Token)
			r.Header.Set("DPoP", proof)
			n.Gateway.ServeHTTP(w, r)
			return w.Code == 200, w.Header().Get("DPoP-Nonce")
		}
		proofFor := func(n *agenttest.Simulated) string {
			var nonce string
			n.Await("a challenge", time.Minute, func() bool {
				_, nonce = send(n, c.Proof("", nil, nil))
				return nonce != ""
			})
			return c.Proof(nonce, nil, nil)
		}
		want := func(what, proof string, times int32, nodes ...*agenttest.Simulated) {
			var count atomic.Int32
			var sending sync.WaitGroup
			for _, n := range nodes {
				sending.Go(func() {
					if passed, _ := send(n, proof); passed {
						count.Add(1)
					}
				})
			}
			sending.Wait()
			if count.Load() != times {
				t.Errorf("%s: passed %d times, want %d", what, count.Load(), times)
			}
		}
		for _, n := range s.Nodes {
			want("own nonce", proofFor(n), 1, n)
		}
		want("at other nodes", proofFor(a), 1, s.Nodes[1:3]...)
		want("at an edge", proofFor(a), 1, edge)
		want("between edges", proofFor(edge), 1, otherEdge)
		want("an edge's nonce at a voter", proofFor(edge), 0, a)
		want("no member", c.Proof("a.stranger", nil, nil), 0, s.Nodes...)
		proof := proofFor(a)
		want("at all nodes", proof, 1, s.Nodes...)
		a.Crash()
		want("after a crash", proof, 0, s.Nodes[1:]...)
		_, nonce := send(b, proof)
		want("with the asking node's nonce", c.Proof(nonce, nil, nil), 1, s.Nodes[1:]...)
		a.Start()
		want("a new proof after the restart", proofFor(a), 1, a)
		want("after the restart", proof, 0, s.Nodes...)
		s.Partition(a)
		want("across a partition", proofFor(a), 0, b)
	})
}
