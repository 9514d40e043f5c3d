package cluster

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/base/peer"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

// reachOnly makes the node report that its probes reach these nodes, and no others.
func (n *testNode) reachOnly(nodes ...*testNode) {
	n.fake(callProbe, func(w http.ResponseWriter, r *http.Request) {
		var targets []probeTarget
		_ = json.NewDecoder(r.Body).Decode(&targets)
		ok := slices.ContainsFunc(nodes, func(to *testNode) bool { return to.node == targets[0].Node })
		_, _ = w.Write(encoded([]membership.Reach{{TCP: &membership.Probe{OK: ok}}}))
	})
}

type troubles = map[gossip.NodeID]trouble

func TestNodesThatAreBehindOrSilentAreFollowed(t *testing.T) {
	simulate(t, "voter edge edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		l := s.a.links
		id, head := gossip.NodeID(b.node), b.head()
		var found troubles
		round := func() troubles {
			found = l.checkOthers(t.Context(), []gossip.Member{a.view(b)}, found)
			l.found.Store(&linkReport{troubled: found})
			return found
		}
		s.c.n.Served(s.write(kv.Put("cluster/x", []byte("1"))), "")
		for _, response := range []any{head, errors.New("an answer")} {
			b.respond(callHead, response)
			expect(t, round(), nil)
		}
		b.fake(callHead, http.NotFound)
		expect(t, round(), nil)

		b.respond(callHead, head)
		pass(time.Second)
		pass(15*time.Second - a.gossip.Behind(head.rev()) - 1)
		expect(t, round(), nil)
		pass(1)
		for range 20 {
			chosen, _ := l.choose(a.others())
			expect(t, chosen.Name, "b")
		}
		want := troubles{id: {since: time.Now(), isBehind: true}}
		expect(t, round(), want)
		pass(20*time.Second - 1)
		expect(t, round(), want)
		expect(t, sentences(l.alarms), nil)
		pass(1)
		expect(t, a.n.NodeProblems(), []peer.Problem{{
			ID: b.node, Name: "b", Behind: true, Reason: "node b is behind: it lacks changes that are older than 15s, and serves older routes and access rules",
		}})
		b.n.Served(b.rev(), "")
		pass(time.Second)
		expect(t, sentences(l.alarms), nil)

		b.hangUp(callHead)
		expect(t, round(), troubles{id: {since: time.Now()}})
		pass(20 * time.Second)
		expect(t, sentences(l.alarms), []string{"node b counts as alive, but doesn't respond to node a over TCP; check the firewall and the MTU for the port of --gossip, with agent reachability"})
		b.restore(callHead)
		expect(t, l.checkOthers(t.Context(), a.others(), found), nil)
		b.stop()
		expect(t, sentences(l.alarms), nil)

		var unknown []gossip.Member
		for i := range 12 {
			unknown = append(unknown, gossip.Member{ID: gossip.NodeID(testID(100 + i))})
		}
		for i := range 12 {
			found = l.checkOthers(t.Context(), unknown, found)
			expect(t, len(found), min(i+1, 8))
		}
	})
}

func TestNodeAsksWhetherOthersCanConnectToIt(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		for n, every := range map[*testNode]time.Duration{s.a: 5 * time.Second, s.b: 30 * time.Second} {
			other := map[*testNode]*testNode{s.a: s.b, s.b: s.a}[n]
			check := func(before inbound) inbound { return n.links.checkInbound(t.Context(), n.others(), before) }
			now := time.Now()
			expect(t, check(inbound{}), inbound{checked: now})
			other.reachOnly()
			recent := inbound{checked: now.Add(1 - every)}
			expect(t, check(recent), recent)
			expect(t, check(inbound{checked: now.Add(-every)}), inbound{checked: now, failing: now})
			failing := inbound{checked: recent.checked, failing: now.Add(-time.Minute)}
			expect(t, check(failing), inbound{checked: now, failing: failing.failing})
			expect(t, n.links.checkInbound(t.Context(), nil, failing), recent)
			other.respond(callProbe, []membership.Reach{})
			expect(t, check(failing), inbound{checked: now})
		}
		b := s.b
		s.a.reachOnly()
		b.resume(b.links.watch)
		s.await("a failed check", func() bool { return !b.links.current().inbound.failing.IsZero() })
		pass(time.Until(b.links.current().inbound.failing.Add(20*time.Second - 1)))
		expect(t, sentences(b.links.alarms), nil)
		pass(1)
		testutil.Contains(t, b.n.NodeProblems()[0].Reason, "other nodes can't connect to node b")
		s.a.hangUp(callHead) // a node that doesn't respond isn't asked
		pass(4 * time.Second)
		expect(t, b.links.current().inbound.failing.IsZero(), true)
	})
}

func TestDetourToTheLeader(t *testing.T) {
	simulate(t, "voter edge edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		c := s.c
		silent := linkReport{troubled: troubles{gossip.NodeID(a.node): {since: time.Now()}}}
		find := func(found linkReport) detour { return c.links.findDetour(t.Context(), c.others(), found) }
		expect(t, find(silent), detour{})
		a.hangUp(callLeader)
		want := detour{leader: a.node, via: b.node, checked: time.Now()}
		expect(t, find(linkReport{}), detour{})
		expect(t, find(silent), want)
		c.epochs.note(gossip.NodeID(a.node), "")
		expect(t, find(linkReport{}), want)
		expect(t, c.noLeader(nil), error(&membership.NoQuorumError{Leader: "a", Voters: 1, Unreachable: []string{"a"}}))
		expect(t, c.withDetour(&membership.NoQuorumError{Voters: 3, Unreachable: []string{"a"}}).Unreachable, []string{"a"})
		expect(t, c.withDetour(&membership.NoQuorumError{}).Unreachable, nil)
		expect(t, b.withDetour(&membership.NoQuorumError{Voters: 1}).Unreachable, nil)
		c.lead.setHeard(leaderResponse{})
		expect(t, find(linkReport{}), want)

		c.links.found.Store(&linkReport{detour: want})
		testutil.Contains(t, sentences(c.links.alarms)[0], "can't reach the leader a, so its writes fail; send them to node b")
		testutil.ErrorContains(t, c.noLeader(errors.New("last")), "can't reach the leader a; node b can", "(last)")

		b.reachOnly()
		recent := detour{leader: a.node, via: b.node, checked: time.Now().Add(1 - 30*time.Second)}
		expect(t, find(linkReport{detour: recent}), recent)
		expect(t, find(linkReport{detour: detour{via: "gone", checked: time.Now()}}), detour{})
		pass(1)
		expect(t, find(linkReport{detour: recent}), detour{})
		b.hangUp(callProbe)
		expect(t, find(linkReport{}), detour{})
		b.reachOnly(a)
		for _, useless := range []leaderResponse{{Node: a.node, Epoch: "another"}, {Epoch: epochOf(a.store)}} {
			b.respond(callLeader, useless)
			expect(t, find(linkReport{}), detour{})
		}
	})
}

func TestLeaderHandsOverIfMostVotersCantConnect(t *testing.T) {
	simulate(t, "voter voter voter voter", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		c := s.c
		handsOver := func(n *testNode, found linkReport) bool {
			before := n.log.Count("handing over")
			n.links.handOverUnreachable(t.Context(), found)
			return n.log.Count("handing over") > before
		}
		old := time.Now().Add(-5 * time.Second)
		failing := linkReport{inbound: inbound{failing: old}}
		b.reachOnly(c)
		c.reachOnly(b)
		expect(t, handsOver(a, linkReport{}), false)
		expect(t, handsOver(a, linkReport{inbound: inbound{failing: old.Add(1)}}), false)
		expect(t, handsOver(a, linkReport{troubled: troubles{gossip.NodeID(s.d.node): {since: old}}}), false) // a learner
		b.reachOnly(a, c)
		expect(t, handsOver(a, failing), false)
		b.reachOnly(b)
		c.reachOnly(c)
		expect(t, handsOver(a, failing), false)
		c.reachOnly(b)
		expect(t, handsOver(a, failing), true)
		s.await("the next leader", c.lead.leads)

		a.hangUp(callProbe)
		b.reachOnly()
		expect(t, handsOver(b, failing), false)
		pass(time.Second)
		expect(t, handsOver(c, linkReport{troubled: troubles{gossip.NodeID(a.node): {since: old}}}), true)
		s.await("the first leader", a.lead.leads)
	})
}

func TestReachabilityProbesEachPair(t *testing.T) {
	simulate(t, "voter voter edge", func(t *testing.T, s *simulation) {
		table := func() (rows []string) {
			reaches, err := s.a.n.Reachability(t.Context())
			must(t, err)
			for _, r := range reaches {
				row := r.From + r.To + " " + r.Problem
				for _, probe := range []*membership.Probe{r.UDP, r.TCP, r.Raft} {
					if probe != nil {
						row += map[bool]string{true: "+", false: "-"}[probe.OK]
					}
				}
				rows = append(rows, row)
			}
			slices.Sort(rows)
			return rows
		}
		s.a.hangUp(callProbe) // it doesn't call itself
		expect(t, table(), []string{"ab +++", "ac ++", "ba +++", "bc ++", "ca ++", "cb ++"})
		s.c.respond(callProbe, errors.New("busy"))
		s.network.Host(s.c.ip).BlockTCP(true)
		reaches, _ := s.a.probe(t.Context(), []probeTarget{{Node: s.c.node, Address: s.c.address()}, {Node: s.b.node, Address: s.c.address()}})
		expect(t, []bool{reaches[0].UDP.OK, reaches[0].TCP.OK}, []bool{true, false})
		expect(t, reaches[1], membership.Reach{From: s.a.node, To: s.b.node, Problem: "a does not know a node at 10.0.0.3:7946"})
		s.network.Host(s.c.ip).BlockTCP(false)
		expect(t, table()[4:], []string{"ca c did not answer: busy", "cb c did not answer: busy"})
	})
}

func TestRaftStallsAfterThreeSecondsOfSilence(t *testing.T) {
	simulate(t, "voter voter", func(t *testing.T, s *simulation) {
		pass(4 * time.Second)
		expect(t, []bool{s.a.raftStalls(), s.b.raftStalls()}, []bool{false, false})
		s.write(kv.Put("cluster/x", []byte("1")))
		s.a.crash()
		replication, _ := s.b.raft.Silence()
		pass(3*time.Second - replication - 1)
		expect(t, s.b.raftStalls(), false)
		pass(1)
		expect(t, s.b.raftStalls(), true)
	})
}
