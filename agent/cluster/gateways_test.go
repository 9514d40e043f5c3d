package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestGatewaysSayWhyTheyDontServeAChange(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		const instance = "gateway/instances/route/1"
		a, b := s.a, s.b
		mark := s.a.own.Mark()
		must(t, errors.Join(a.n.Applied(t.Context(), b.node, mark), a.n.Drained(t.Context(), b.node, instance, mark)))
		expect(t, b.gateway.asked.String(), instance+"\n")
		testutil.ErrorContains(t, a.n.Drained(t.Context(), b.node, "gateway/routes/x", mark), "node b can't be reached", "not that of an instance")
		stranger := ownedRequest{Owner: "x", Instance: instance}
		response, _ := b.appliedHere(t.Context(), stranger)
		expect(t, response, ownedResponse{Why: "it does not know the node yet"})
		response, _ = b.drainedHere(t.Context(), stranger)
		expect(t, response, ownedResponse{Done: true})

		b.gateway.fail(context.DeadlineExceeded)
		testutil.ErrorContains(t, a.n.Applied(within(t, time.Second), b.node, mark), "does not serve the change yet")
		took := timed(func() {
			testutil.ErrorContains(t, a.n.Drained(within(t, time.Second), b.node, instance, mark), "still has requests")
		})
		expect(t, took, 800*time.Millisecond)
		b.gateway.fail(gateway.ErrBusy)
		expect(t, a.n.Drained(t.Context(), b.node, instance, mark), gateway.ErrBusy)
		closed := errors.New("closed")
		b.gateway.fail(closed)
		testutil.ErrorContains(t, a.n.Drained(t.Context(), b.node, instance, mark), "closed")
		expect(t, b.n.Applied(t.Context(), b.node, mark), closed)
		b.n.o.Gateway = nil
		must(t, b.n.Applied(t.Context(), b.node, mark))
		b.stop()
		expect(t, a.n.Applied(t.Context(), b.node, mark), errors.New("it can't be reached"))
	})
}

func TestReceiptNamesTheNodesThatLackARevision(t *testing.T) {
	simulate(t, "voter edge edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		c := s.c
		rev := s.write(kv.Put("cluster/x", []byte("1")))
		await := func(n *testNode, share operation.Share) membership.Receipt {
			return n.n.Await(within(t, time.Second), rev, share)
		}
		a.n.Served(rev, "same")
		time.AfterFunc(100*time.Millisecond, func() { b.n.Served(rev, "same") })
		time.AfterFunc(300*time.Millisecond, func() { a.n.Served(rev.Next(), "same") })
		expect(t, await(b, 100), membership.Receipt{Nodes: 2, Of: 3, Took: 900 * time.Millisecond, Slowest: "b", Missing: []string{"c"}})
		a.n.Served(rev, "same")
		expect(t, await(a, 66).Took, 0)
		a.hangUp(callAwait)
		receipt := await(c, 100)
		expect(t, []any{receipt.Of, receipt.Took}, []any{3, time.Second})

		c.n.Served(rev, "other")
		a.resume(a.followDrift)
		pass(4 * time.Second)
		testutil.Contains(t, sentenceAbout(driftAlarm, a.list()), "configuration of c differs", "--node c")
		c.n.ServedCanary(rev, "other")
		pass(time.Second)
		a.n.Served(rev.Next(), "same")
		expect(t, sentenceAbout(driftAlarm, a.list()), "")
	})
}

func TestNodeOutsideOfAClusterKnowsOnlyItself(t *testing.T) {
	n := &Node{o: Options{ID: "1", Name: "a", MaxStoreSize: 5, Gateway: new(fakeGateway)}}
	ctx := t.Context()
	for _, err := range []error{
		errorOf(n.RotateKeys(ctx)), errorOf(n.Keyring(ctx)), errorOf2(n.CreateToken(ctx, membership.TokenWish{})), errorOf(n.Tokens(ctx)), n.RevokeToken(ctx, ""),
		n.SyncClock(ctx), errorOf(n.Reachability(ctx)), errorOf(n.Ask("")), errorOf(n.Certificates()), n.Applied(ctx, "2", kv.OwnerMark{}),
	} {
		expect(t, err, error(errJoining))
	}
	gateways, _ := n.Gateways()
	limit, _ := n.StoreLimit()
	_, cutOff := n.AbsentGateways()
	_, ahead := n.ClocksAhead()
	_, overdue := n.CertificateOverdue()
	expect(t, []any{nodeNames(gateways), limit, n.Room(), n.LowestLevel()}, []any{[]string{"a"}, int64(5), Room{}, FeatureLevel})
	expect(t, cutOff || ahead || overdue || n.KnowsTime() || n.NodeProblems() != nil || n.Followers() != nil, false)
	expect(t, n.Await(ctx, kv.Rev{}, 100), membership.Receipt{Of: 1, Missing: []string{"a"}})
}
