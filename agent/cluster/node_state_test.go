package cluster

import (
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/gateway/followers"
	"grapevine/gateway/plan"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

func TestAlarmNamesAtMostFiveNodes(t *testing.T) {
	names := strings.Fields("a b c d e f")
	expect(t, []string{firstNames(names[:5]), firstNames(names)}, []string{"a, b, c, d, e", "a, b, c, d, e and 1 more"})
	members := []gossip.Member{{Name: "a"}, {Name: "b", UDPBlocked: true}}
	expect(t, sentenceAbout(udpAlarm, members[:1]), "")
	testutil.Contains(t, sentenceAbout(udpAlarm, members), "UDP is blocked to b,")
}

func TestMembersAsOperatorsAndFeaturesSeeThem(t *testing.T) {
	simulate(t, "voter edge announcing", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		link := s.b.n.Link()
		before := a.rev()
		rev := s.write(kv.Put("k", nil)).String()
		a.n.Served(a.rev(), "same")
		s.c.n.Served(a.rev(), "same")
		pass(time.Second)
		b.n.ServedCanary(before, "canary")
		s.await("the reports", func() bool { return a.n.Members()[1].Canary && a.n.Members()[2].Lag == 0 })
		members := a.n.Members()
		expect(t, members[1].LagMs >= 1000, true)
		members[1].LagMs = 0
		expect(t, members, []membership.Member{
			{Node: "a", ID: a.node, Address: a.address(), Status: "alive", Role: "voter", Version: "1", Level: FeatureLevel, Applied: rev, OperatorHash: "same", Leader: true, Self: true},
			{Node: "b", ID: b.node, Address: b.address(), Status: "alive", Role: "edge", Version: "1", Level: FeatureLevel, Applied: before.String(), OperatorHash: "canary", Canary: true, Lag: 1},
			{Node: "c", ID: s.c.node, Address: s.c.address(), Status: "alive", Role: "edge", Version: "1", Level: FeatureLevel, Applied: rev, OperatorHash: "same", ReadOnly: true, AllowAnnounce: true},
		})
		b.n.Served(kv.Rev{Epoch: before.Epoch, Rev: before.Rev + 4}, "same")
		s.await("a lag behind b", func() bool { return a.n.Members()[0].Lag == 3 })
		b.n.Served(kv.Rev{Epoch: before.Epoch + 1, Rev: 99}, "same")
		s.await("no lag behind another epoch", func() bool { return a.n.Members()[0].Lag == 0 })
		b.n.Served(kv.Rev{Epoch: before.Epoch + 1}, "same")
		expect(t, b.n.Members()[1].Lag, 0)
		expect(t, b.n.NodeState(), membership.NodeState{Cluster: link.ID(), Leader: "a", Voters: 1, Reachable: 1})

		voter := peer.Member{ID: a.node, Name: "a", Address: a.address(), Alive: true, Voter: true, Gateway: true}
		described, known := link.Member(a.node)
		_, unknown := link.Member("x")
		all := slices.Collect(link.Members())
		expect(t, []any{described, all[0], all[1].Self, known, unknown, link.Leader()}, []any{voter, voter, true, true, false, a.node})
		gateways, _ := link.Gateways()
		expect(t, gateways, map[string]string{a.node: "a", b.node: "b", s.c.node: "c"})
		for _, readOnly := range []bool{false, true} {
			client, address, _ := link.Route(s.c.node, readOnly)
			expect(t, errorOf(callSelf.Do(t.Context(), client, address, peer.None{})) == nil, readOnly)
		}
		absent, cutOff := link.Absent()
		expect(t, []any{len(absent), cutOff}, []any{0, false})
		a.stop()
		described, _ = link.Member(a.node)
		expect(t, []any{described.Dead, described.Alive, b.n.Members()[0].Leader, b.n.NodeState().Reachable}, []any{true, false, false, 0})
		expect(t, len(b.living()), 2)
		must(t, b.gossip.ForceLeave(gossip.NodeID(a.node)))
		expect(t, b.n.NodeState().Voters, 0)
	})
}

func TestMemberRelaysAndReportsItsFollowers(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		b.n.o.Relay = func(conn net.Conn) {
			_, _ = io.WriteString(conn, "relayed")
			_ = conn.Close()
		}
		b.serveRelay()
		conn, err := a.n.DialRelay(t.Context(), b.node)
		must(t, err)
		text, _ := io.ReadAll(conn)
		_ = conn.Close()
		expect(t, string(text), "relayed")

		b.n.o.Followers = &followers.Registry{}
		b.n.o.CurrentAddresses = func() map[string]string { return map[string]string{"proxy": ":80"} }
		b.resume(b.announceChanges)
		pass(time.Second)
		expect(t, b.n.facts().of[b.node].Addresses, map[string]string{"proxy": ":80"})
		remove := b.n.o.Followers.Add(followers.Follower{Client: "app", Level: 1})
		pass(time.Second)
		expect(t, len(b.n.facts().of[b.node].Followers), 1)
		remove()
		pass(time.Second)
		expect(t, b.n.facts().of[b.node].Followers, nil)

		plain, _ := net.Pipe()
		testutil.ErrorContains(t, errorOf2(b.identify(plain)), "not authenticated")
		testutil.ErrorContains(t, errorOf(readVoterState(t.Context(), plain, nil)), "is not a voter")
		listener, err := s.network.Host(b.ip).Listen(1)
		must(t, errors.Join(err, listener.Close()))
		must(t, serveFunc(&http.Server{}, listener)())
		b.start(func() error { return errors.New("a part has failed") })
		testutil.ErrorContains(t, b.run(), "a part has failed")
		b.n.o.LeaveOnStop = true
		b.stop()
		expect(t, a.view(b).Status, gossip.Left)
	})
}

func TestWrittenRouteNeedsItsStepsOnEveryGateway(t *testing.T) {
	simulate(t, "voter edge readonly", func(t *testing.T, s *simulation) {
		a, view := s.a, s.a.store.View()
		a.n.o.Steps = []string{"audit", "sign"}
		a.claim(NodeFacts{Level: FeatureLevel, Steps: a.n.o.Steps})
		s.b.claim(NodeFacts{Level: FeatureLevel, Steps: []string{"audit"}})
		with := func(key kv.Key, value string) kv.View { return applied(t, view, kv.Put(key, []byte(value))) }
		const route, both = plan.RoutePrefix + "r", `{"steps":[{"name":"audit"},{"name":"sign"}]}`
		err := a.n.Check(view, with(route, both))
		testutil.ErrorContains(t, err, "steps[1].name", "missing on node b: every gateway")
		testutil.ErrorContains(t, a.checkCustomSteps(view, with(route, `{"steps":[{"name":"sing"}]}`)), "a, b", "sign")
		for _, value := range []string{`{"steps":[{"name":"audit"}]}`, `{"enabled":false,"steps":[{"name":"x"}]}`, `{"enabled":1,"steps":[{"name":"x"}]}`} {
			must(t, a.checkCustomSteps(view, with(route, value)))
		}
		must(t, a.checkCustomSteps(view, with("other", both)))
		expect(t, writtenSteps(route, with(route, both), with(route, both)), nil)

		txn := kv.Txn{Then: []kv.Op{kv.Put("k", nil)}}
		must(t, a.n.Check(view, with("k", "1")))
		must(t, errorOf(s.b.n.DryRun(t.Context(), txn)))
		must(t, s.b.n.Read(t.Context()))
		expect(t, a.rev(), view.Rev())
		expect(t, errors.As(errorOf(s.c.n.Propose(t.Context(), txn)), new(*membership.ReadOnlyError)), true)
		a.n.o.Check = func(_, _ kv.View) error { return errors.New("invalid") }
		testutil.ErrorContains(t, a.n.Check(view, with("k", "1")), "invalid")
	})
}

func sentences(add func(*finding.Alarms)) []string {
	var alarms finding.Alarms
	add(&alarms)
	return alarms.Sentences("")
}

func sentence(add func(*finding.Alarms)) string { return strings.Join(sentences(add), "\n") }

func sentenceAbout[M any](add func(*finding.Alarms, M), members M) string {
	return sentence(func(alarms *finding.Alarms) { add(alarms, members) })
}
