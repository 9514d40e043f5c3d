package cluster

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"grapevine/agent/cluster/mux"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestJoinTokens(t *testing.T) {
	simulate(t, "voter edge voter readonly", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		ctx := t.Context()
		for _, wish := range []membership.TokenWish{{Role: "voter", ReadOnly: true}, {Role: "edge", AllowAnnounce: true}} {
			testutil.ErrorContains(t, errorOf2(a.n.CreateToken(ctx, wish)), "only an edge can be read-only")
		}
		testutil.ErrorContains(t, errorOf2(a.n.CreateToken(ctx, membership.TokenWish{Role: "king", ReadOnly: true})), "want voter or edge")
		testutil.ErrorContains(t, errorOf2(a.n.CreateToken(ctx, membership.TokenWish{Role: "edge", Uses: -1})), "uses -1")
		testutil.ErrorContains(t, errorOf2(b.n.CreateToken(ctx, membership.TokenWish{Role: "edge"})), "on the host of a voter: 10.0.0.1:7946")
		expect(t, a.seedAddresses(), []string{a.address(), s.c.address(), b.address()})
		expect(t, a.voterAddresses(), []string{a.address()})
		key, known := a.holder(b.node)
		expect(t, []any{key, known}, []any{b.id.Self().Key, true})
		_, known = a.holder(testID(9))
		expect(t, known, false)

		pass(time.Second)
		_, token, err := a.n.CreateToken(ctx, membership.TokenWish{Role: "edge", ReadOnly: true, AllowAnnounce: true, Uses: 2})
		must(t, err)
		expect(t, []any{token.Role, token.ReadOnly, token.AllowAnnounce}, []any{"edge", true, true})
		must(t, a.useToken(ctx, token.ID, "x", key))
		rev := a.rev()
		must(t, a.useToken(ctx, token.ID, "x", key))
		expect(t, a.rev(), rev)
		refused := make(chan bool)
		for _, node := range []string{"y", "z"} {
			go func() { refused <- b.n.Read(ctx) != nil || a.useToken(ctx, token.ID, node, key) != nil }()
		}
		first, second := <-refused, <-refused
		expect(t, first, !second)
		tokens, err := a.n.Tokens(ctx)
		must(t, err)
		expect(t, []any{len(tokens), tokens[0].ID, tokens[0].Used}, []any{4, token.ID, 2})

		expect(t, s.d.n.RevokeToken(ctx, token.ID), error(&membership.ReadOnlyError{Node: "d"}))
		must(t, a.n.RevokeToken(ctx, token.ID))
		expect(t, a.n.RevokeToken(ctx, token.ID), error(&membership.NotFoundError{What: "token", Name: token.ID}))
		testutil.ErrorContains(t, a.useToken(ctx, token.ID, "x", key), "the token is unknown")
		s.write(kv.Put(kv.Key(nodeauth.TokenPrefixKey+token.ID), []byte("[]")))
		testutil.ErrorContains(t, errorOf(a.n.Tokens(ctx)), token.ID)
		testutil.ErrorContains(t, a.useToken(ctx, token.ID, "x", key), "unmarshal")
		_, known = a.n.token(token.ID)
		expect(t, known, false)

		must(t, b.id.Renew(ctx, b.askToRenew))
		testutil.ErrorContains(t, errorOf(b.forwardJoin(ctx, &nodeauth.JoinRequest{})), "")
		a.stop()
		testutil.ErrorContains(t, errorOf(b.forwardJoin(ctx, nil)), "no voter is alive")
		testutil.ErrorContains(t, errorOf(b.askToRenew(ctx, nil)), "no voter is alive")
		testutil.ErrorContains(t, b.checkMayChangeCluster(), "none known")
		refusal, _ := errors.AsType[*nodeauth.Refusal](b.useToken(within(t, time.Second), token.ID, "x", key))
		expect(t, refusal.Reason, nodeauth.ReasonNoQuorum)
	})
}

func TestExpiringCertificateRaisesAnAlarm(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a := s.a
		alarm := func(left time.Duration, wantOverdue bool) string {
			a.n.o.Clock.Set(a.id.Expires().Add(-left))
			_, overdue := a.n.CertificateOverdue()
			expect(t, overdue, wantOverdue)
			return sentence(a.expiryAlarm)
		}
		certificates, err := a.n.Certificates()
		expect(t, []any{len(certificates), err}, []any{2, nil})
		expect(t, alarm(30*24*time.Hour, false), "")
		testutil.Contains(t, alarm(30*24*time.Hour-1, true), "expires in 720h0m0s")
		a.notAdmitted.Store(new(error))
		testutil.Contains(t, alarm(0, true)+".", "expired at", "a valid token.")
		alarm(-time.Hour, true)
		testutil.ErrorContains(t, errorOf(a.askToRenew(t.Context(), nil)), "without a join token")
		testutil.Contains(t, sentence(a.expiryAlarm), "the last attempt: the node was started without")

		// A silent seed must not use up the time of every attempt.
		token, _, _ := a.id.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Voter, Seeds: []string{"10.0.0.8:1", "10.0.0.9:1"}, Now: a.n.o.Clock.Now()})
		a.n.o.Join = &Join{Token: token}
		first := map[string]bool{}
		a.n.o.Port.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if ctx.Err() == nil {
				first[address] = true
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		for range 64 {
			_, _ = a.askWithToken(within(t, time.Millisecond))
		}
		expect(t, len(first), 2)
		another := &Join{Token: nodeauth.Token{Role: nodeauth.Edge}, Seeds: []string{"seed"}}
		expect(t, []bool{a.n.o.Join.leadsTo(a.id), new(Join).leadsTo(a.id), another.leadsTo(a.id)}, []bool{true, true, false})
		expect(t, another.seeds(), []string{"seed"})
	})
}

func TestLostAddressNamesItsRemedy(t *testing.T) {
	for how, remedy := range map[string]string{"--advertise": "address in --advertise", "--gossip": "address in --gossip", "a route": "finds the new address"} {
		n := &Node{advertise: mux.Advertised{Address: netip.MustParseAddrPort("10.0.0.1:1"), How: how}}
		n.o.Port.Local = noAddresses
		expect(t, sentences(n.addressAlarms), nil) // behind a NAT
		n.wasLocal = true
		testutil.Contains(t, sentences(n.addressAlarms)[0], "no longer has the address 10.0.0.1", remedy)
		n.o.Port.Local = func() ([]netip.Addr, error) { return nil, errors.ErrUnsupported }
		expect(t, sentences(n.addressAlarms), nil)
	}
}
