package cluster

import (
	"testing"
	"time"

	"grapevine/kv"
	"grapevine/kv/consensus"
)

func TestCandidatesForAVote(t *testing.T) {
	simulate(t, "voter voter edge readonly", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		c := s.c
		all := &candidates{roster: a.roster, raft: a.raft, self: a.self, seen: map[string]candidateState{}}
		find := func(node string) consensus.Member {
			for _, m := range all.list(t.Context()) {
				if m.Node == node {
					return m
				}
			}
			return consensus.Member{}
		}
		learner := consensus.Member{Node: b.node, Server: b.self().Server, Address: b.address(), Votes: true, Alive: true}
		asked := c.calls(callSelf)
		expect(t, all.list(t.Context())[0], consensus.Member{Node: a.node, Server: a.self().Server, Address: a.address(), Votes: true, Alive: true})
		expect(t, find(b.node), learner)
		expect(t, find(c.node), consensus.Member{})
		expect(t, c.calls(callSelf)-asked, 1)
		expect(t, all.seen[s.d.node].behind, false) // it is not asked

		b.respond(callSelf, b.self())
		s.write(kv.Put("k", []byte("1")))
		expect(t, []bool{find(b.node).Behind, find(b.node).Behind}, []bool{false, true})
		b.respond(callSelf, selfResponse{Server: "new", Epoch: "other"})
		expect(t, find(b.node).Server, learner.Server)
		b.respond(callSelf, selfResponse{})
		edge := find(b.node)
		expect(t, []any{edge.Node, edge.Votes}, []any{b.node, false})
		b.hangUp(callSelf)
		clear(all.seen)
		learner.Behind = true
		expect(t, find(b.node), learner)

		clear(all.seen)
		c.respond(callSelf, selfResponse{Server: c.node, Problem: "no disk"})
		expect(t, find(c.node).Broken, true)
		c.respond(callSelf, selfResponse{Server: c.node, Rev: a.self().Rev})
		pass(10 * time.Second)
		expect(t, find(c.node).Broken, true)
		pass(1)
		expect(t, find(c.node), consensus.Member{Node: c.node, Server: c.node, Address: c.address(), Votes: true, Alive: true, Since: 10*time.Second + 1})
		asked = c.calls(callSelf)
		pass(11 * time.Second)
		expect(t, []any{find(c.node).Votes, c.calls(callSelf)}, []any{true, asked})
		c.stop()
		s.d.stop()
		expect(t, find(c.node), consensus.Member{Node: c.node, Address: c.address(), Votes: true})
		expect(t, find(s.d.node), consensus.Member{})
		dead := all.seen[c.node]
		dead.since = dead.since.Add(-10*time.Minute + 1)
		all.seen[c.node] = dead
		expect(t, find(c.node).Votes, true)
		pass(1)
		expect(t, find(c.node), consensus.Member{})

		must(t, a.change(t.Context(), consensus.Change{Kind: consensus.AddLearner, Server: testID(9), Address: "10.0.0.9:7946"}))
		expect(t, find(testID(9)), consensus.Member{Node: testID(9), Server: testID(9), Votes: true})
		pass(time.Second)
		expect(t, find(testID(9)).Since, time.Second)
	})
}
