package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestFailuresOfPeersEndWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeers()
		p.silence("b")
		p.snapshotSent("b", errors.New("refused"))
		time.Sleep(time.Hour)
		p.forgetTerm()
		if silent, unsent := p.silence("b"), p.get("b").unsent; silent > time.Second || unsent != nil {
			t.Errorf("got a silence of %s and the error %v, want a new silence and no error", silent, unsent)
		}
	})
}

func TestPeerStates(t *testing.T) {
	withRig(t, "a silence counts from its discovery", func(t *testing.T, _ *rig) {
		p := newPeers()
		p.heard("b")
		for _, step := range [][2]time.Duration{{3 * time.Second, 0}, {time.Second, 1}, {time.Minute, time.Minute}} {
			elapse(step[0])
			same(t, "silence", p.silence("b"), step[1])
		}
		p.responded("b", false)
		same(t, "after a response", p.silence("b"), 0)
	})
	withRig(t, "the first failure and the latest call are kept", func(t *testing.T, _ *rig) {
		p, began := newPeers(), time.Now()
		for _, call := range []uint64{5, 4} {
			p.snapshotSent("b", errInjected)
			p.confirmed("b", call*10, call)
			elapse(time.Second)
		}
		same(t, "state", p.get("b"), peerState{unsent: errInjected, unsentSince: began, confirmedCall: 5, confirmedTerm: 50})
	})
	withRig(t, "an outage begins after 3 s, and is forgotten after a minute", func(t *testing.T, g *rig) {
		tr := g.transport("a")
		tr.peers.heard("b")
		for n, step := range []struct {
			after       time.Duration
			err         error
			begun, over int
		}{
			{0, errInjected, 0, 0},
			{0, nil, 0, 0},
			{3 * time.Second, errInjected, 0, 0},
			{1, errInjected, 1, 0},
			{time.Minute, errInjected, 1, 0},
			{time.Minute + 1, errInjected, 2, 0},
			{time.Second, errInjected, 2, 0},
			{time.Second, nil, 2, 1},
			{time.Second, nil, 2, 1},
		} {
			elapse(step.after)
			tr.called("b", "h:1", step.err)
			same(t, "step and lines", []int{n, g.log.Count("does not respond"), g.log.Count("again")}, []int{n, step.begun, step.over})
		}
		same(t, "summary", g.log.Count("after=2s failed_calls=2"), 1)
	})
}
