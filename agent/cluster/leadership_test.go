package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/base/peer"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

// fixedResponse is a transport at which every node responds with the same leader.
type fixedResponse struct{ leader leaderResponse }

func (f *fixedResponse) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(encoded(f.leader)))}, nil
}

// mergeInto changes a store without a cluster.
func mergeInto(t *testing.T, store *kv.Store, ops ...kv.Op) {
	t.Helper()
	commit, _, err := store.View().Resolve(kv.Txn{Then: ops})
	must(t, err)
	must(t, store.Merge(commit))
}

// leadershipOfEdge returns that of an edge with data, and what the voters respond to it.
func leadershipOfEdge(t *testing.T) (*leadership, *leaderResponse) {
	store, voters := emptyStore(t), &fixedResponse{}
	mergeInto(t, store, kv.Put("k", []byte("1")))
	members := newRoster("self", store, nil)
	members.client = &peer.Client{HTTP: &http.Client{Transport: voters}}
	return &leadership{roster: members, leaderKnownAt: time.Now()}, &voters.leader
}

func TestEdgeKeepsTheNewestLeaderOfItsEpoch(t *testing.T) {
	l, responds := leadershipOfEdge(t)
	ours, voter := epochOf(l.store), gossip.Member{ID: "v", Role: gossip.Voter}
	before := leaderResponse{"a", "a:1", 5, ours}
	for _, tt := range []struct {
		response               leaderResponse
		taken, shares, differs bool
	}{
		{leaderResponse{"b", "b:1", 6, ours}, true, true, false},
		{leaderResponse{"", "", 6, ours}, true, true, false},
		{leaderResponse{"a", "a:2", 5, ours}, true, true, false},
		{leaderResponse{"", "", 5, ours}, false, true, false},
		{leaderResponse{"b", "b:1", 4, ours}, false, true, false},
		{before, false, true, false},
		{leaderResponse{}, false, false, false},
		{leaderResponse{"b", "b:1", 6, "other"}, false, false, true},
		{leaderResponse{}, false, false, true},
	} {
		l.setHeard(before)
		_, moved := l.leaderForWrites()
		*responds = tt.response
		l.askForNewer(t.Context(), voter, time.Minute)
		want, notified := before, false
		if tt.taken {
			want = tt.response
		}
		select {
		case <-moved:
			notified = true
		default:
		}
		expect(t, []any{l.response(), notified, l.epochs.shares(voter), l.epochs.differs(voter)}, []any{want, tt.taken, tt.shares, tt.differs})
	}
	l.setHeard(leaderResponse{"b", "b:1", 9, "other"})
	expect(t, []any{l.response(), l.hasLeader(), l.hasLeaderInEpoch()}, []any{leaderResponse{}, false, false})
	*responds = before
	l.askForNewer(t.Context(), voter, time.Minute)
	l.askForNewer(canceled(), voter, time.Minute) // not the voter's fault
	to, _ := l.leaderForWrites()
	expect(t, []any{to, l.node(), l.epochs.shares(voter)}, []any{consensus.Leader{Address: "a:1", Term: 5}, gossip.NodeID("a"), true})

	l.epochs.note("edge", ours)
	l.epochs.note("gone", ours)
	l.epochs.retainVoters([]gossip.Member{voter, {ID: "edge", Role: gossip.Edge}})
	expect(t, l.epochs.of, map[gossip.NodeID]string{"v": ours})
}

func TestEmptyNodeAcceptsAnyEpochButFollowsNone(t *testing.T) {
	store := emptyStore(t)
	l := &leadership{roster: newRoster("self", store, nil), leaderKnownAt: time.Now()}
	l.setHeard(leaderResponse{"a", "a:1", 1, "other"})
	expect(t, []bool{l.epochs.isOurs(""), l.hasLeader(), l.hasLeaderInEpoch(), l.ownQuorum()}, []bool{false, true, false, false})
	expect(t, []string{l.nameOf("x"), l.nameOfAddress("x:1")}, []string{"x", "x:1"})
}

func TestTimesAfterTheLossOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := leadershipOfEdge(t)
		n := &Node{}
		expect(t, []any{n.CutOff(), n.Leads(), n.checkLeader() == peer.ErrStarting}, []any{time.Duration(0), false, true})
		n.member.Store(&member{lead: l})
		leader := leaderResponse{"a", "a:1", 1, epochOf(l.store)}
		l.setHeard(leader)
		pass(time.Hour)
		expect(t, []bool{l.ownQuorum(), l.stale()}, []bool{true, false})
		l.setHeard(leader)
		l.noteLeaderKnown()
		pass(5 * time.Second)
		l.setHeard(leaderResponse{Epoch: leader.Epoch})
		l.noteLeaderKnown()
		expect(t, n.CutOff(), 0)
		pass(10*time.Second - 1)
		expect(t, []any{n.CutOff(), l.ownQuorum()}, []any{15*time.Second - 1, true})
		pass(1)
		expect(t, []bool{l.ownQuorum(), l.mayPoll(), l.mayPoll()}, []bool{false, true, false})
		pass(250 * time.Millisecond)
		expect(t, l.mayPoll(), true)
	})
}

func TestEdgeAsksTheVotersForTheLeader(t *testing.T) {
	simulate(t, "voter voter voter edge", func(t *testing.T, s *simulation) {
		l, ctx := s.d.lead, t.Context()
		leader := s.a.lead.response()
		expect(t, []any{leader.Node, leader.Address, s.b.lead.response()}, []any{s.a.node, s.a.address(), leader})
		expect(t, []bool{s.a.lead.hasAll(), s.b.lead.hasAll(), s.a.n.Leads(), s.b.n.Leads()}, []bool{true, false, true, false})
		asked := func(do func()) []int {
			a, b := s.a.calls(callLeader), s.b.calls(callLeader)
			c := s.c.calls(callLeader)
			do()
			return []int{s.a.calls(callLeader) - a, s.b.calls(callLeader) - b, s.c.calls(callLeader) - c}
		}
		l.epochs.retainVoters(nil)
		expect(t, asked(func() { l.ask(ctx) }), []int{1, 1, 1})
		l.epochs.note("gone", leader.Epoch)
		again := asked(func() { l.ask(ctx) })
		expect(t, []int{again[0] + again[1] + again[2], len(l.epochs.of)}, []int{1, 3})
		s.b.lead.ask(ctx)
		expect(t, asked(func() { s.b.lead.ask(ctx) }), []int{0, 0, 0})
		chase := func(l *leadership, d time.Duration) []int { return asked(func() { l.pollLeader(within(t, d)) }) }
		expect(t, chase(s.b.lead, 1100*time.Millisecond), []int{0, 0, 0})
		expect(t, chase(l, 1100*time.Millisecond), []int{0, 2, 2})
		l.setHeard(leaderResponse{})
		l.epochs.retainVoters(nil)
		pass(time.Second)
		expect(t, chase(l, 100*time.Millisecond), []int{1, 1, 1})

		none := leaderResponse{Epoch: leader.Epoch}
		expect(t, asked(func() { l.askForLeader(ctx, s.d.view(s.b)) }), []int{0, 1, 0})
		s.b.respond(callLeader, none)
		expect(t, l.askForLeader(ctx, s.d.view(s.b)), leader)
		s.a.respond(callLeader, none)
		expect(t, asked(func() { l.askForLeader(ctx, s.d.view(s.a)) }), []int{1, 0, 0})

		l.setHeard(none)
		l.epochs.of = map[gossip.NodeID]string{gossip.NodeID(s.a.node): "other", gossip.NodeID(s.b.node): "other"}
		voter, _ := l.anyVoter()
		to, _ := l.leaderForWrites()
		expect(t, []any{voter.Name, to.Address, s.d.n.NodeState().Voters}, []any{"c", "", 1})
		l.epochs.note(voter.ID, leader.Epoch)
		to, _ = l.leaderForWrites()
		expect(t, to.Address, s.c.address())

		s.a.restore(callLeader)
		s.b.restore(callLeader)
		s.d.resume(l.run)
		expect(t, l.response(), leader)
		pass(8 * time.Second)
		s.d.pause()
		expect(t, time.Since(l.leaderKnownAt) < 8*time.Second, true)
	})
}

func TestSearchForTheLeader(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		b, leader := s.b, s.a.lead.response()
		ours, tried := leader.Epoch, leaderResponse{"tried", "t:1", 1, leader.Epoch}
		refused, lost := &membership.RefusedError{Reason: "no"}, errors.New("connection lost")
		for _, tt := range []struct {
			here bool
			err  error
			next string // "": the search ends with err
		}{
			{true, lost, ""},
			{false, refused, ""},
			{false, lost, leader.Node},
			{false, &callError{peer.ErrStarting.Error()}, leader.Node},
			{true, &errNotLeader{leaderResponse{"x", "x:1", 1, ours}}, "x"},
			{false, &errNotLeader{leaderResponse{"x", "", 1, ours}}, leader.Node},
			{false, &errNotLeader{leaderResponse{"x", "x:1", 1, "other"}}, leader.Node},
			{false, &errNotLeader{leaderResponse{b.node, "x:1", 1, ours}}, leader.Node},
			{false, &errNotLeader{tried}, leader.Node},
		} {
			search := &leaderSearch{b.member, tried}
			err := search.Retry(t.Context(), tt.here, tt.err)
			if tt.next == "" {
				expect(t, err, tt.err)
				continue
			}
			address, _ := search.Target()
			expect(t, []any{tt.err, err, address}, []any{tt.err, nil, byID(tt.next)})
		}
		for _, to := range []leaderResponse{{Node: "x"}, {Node: b.node, Address: "x:1"}} {
			address, here := (&leaderSearch{b.member, to}).Target()
			expect(t, []any{address, here}, []any{"", false})
		}
		search := &leaderSearch{m: b.member}
		testutil.ErrorContains(t, search.Retry(canceled(), false, lost), "connection lost")
		b.lead.setHeard(tried)
		must(t, search.Retry(t.Context(), false, lost))
		expect(t, search.to, tried)
		b.lead.setHeard(leaderResponse{})
		must(t, search.Retry(t.Context(), false, lost))
		expect(t, search.to, leaderResponse{Node: s.a.node, Address: s.a.address()})

		must(t, s.a.n.checkLeader())
		succeed := func(context.Context, int) (int, error) { return 1, nil }
		for _, err := range []error{b.n.checkLeader(), errorOf(asLeader(b.member, succeed)(t.Context(), 0))} {
			testutil.ErrorContains(t, err, "not the leader")
		}
	})
}

func TestVoterWithoutALeaderHasNoQuorumAtOnce(t *testing.T) {
	simulate(t, "voter voter", func(t *testing.T, s *simulation) {
		l := s.b.lead
		s.a.crash()
		s.await("no leader", func() bool { return !l.hasLeaderInEpoch() })
		l.mu.Lock()
		l.ownLeaderAt = time.Now() // only a node outside of Raft believes what it has heard
		l.mu.Unlock()
		expect(t, l.ownQuorum(), false)
	})
}

func TestNodeNeedsNoClockInItsOptions(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		d := newDiskNode(s)
		must(t, d.restart(func(o *Options) { o.Clock = nil }))
		d.current.o.Clock.Set(time.Now().Add(time.Hour))
		expect(t, time.Until(d.current.o.Clock.Now()), time.Hour)
	})
}
