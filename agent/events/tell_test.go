package events

import (
	"testing"
	"time"
)

// callsIn returns the number of calls between nodes during a time.
func (s *simulation) callsIn(d time.Duration) int {
	s.change(d, func() { s.calls = 0 })
	return locked(s.nodes[0], func() int { return s.calls })
}

// offBeat is long enough for a cluster to become calm, and ends between two rounds.
const offBeat = 5*time.Second + pollEvery/2

func TestCalmNodesAreRarelyAsked(t *testing.T) {
	const replicas, others, rounds = 2, 7, int(askAgainAfter / pollEvery)
	for name, c := range map[string]struct {
		change func(*simulation)
		want   int
	}{
		"all tell":             {func(*simulation) {}, replicas*rounds + others},
		"without certificates": {func(s *simulation) { s.anonymous = true }, (replicas + others) * rounds},
	} {
		simulate(t, 10, func(s *simulation) {
			s.change(offBeat, func() { c.change(s) })
			if calls := s.callsIn(askAgainAfter); calls != c.want {
				s.t.Errorf("%s: %d calls, want %d", name, calls, c.want)
			}
			s.change(2*pollEvery, func() { s.nodes[9].problems = failures(1) })
			s.want("destination.failed")
		})
	}
}

func TestARestartedNodeTells(t *testing.T) {
	simulate(t, 10, func(s *simulation) {
		time.Sleep(offBeat)
		n := s.nodes[9]
		n.stop() // too briefly to count as dead
		n.start()
		s.change(2*pollEvery, func() { n.problems = failures(1) })
		s.want("destination.failed")
	})
}

func TestAFailedCallToTellIsRepeated(t *testing.T) {
	simulate(t, 10, func(s *simulation) {
		time.Sleep(offBeat)
		n := s.nodes[9]
		s.change(3*pollEvery, func() { n.side, n.listed, n.problems = 1, true, failures(1) })
		s.want("")
		s.change(2*pollEvery, func() { n.side = 0 })
		s.want("destination.failed")
	})
}

// The reporter needs several rounds to ask them all.
func TestEachNodeTellsOnce(t *testing.T) {
	const size, rounds = 200, 10
	simulate(t, size, func(s *simulation) {
		time.Sleep(offBeat)
		s.change(0, func() { s.config.Webhooks = nil })
		s.see(0, failure)
		if calls, most := s.callsIn(rounds*pollEvery), 2*size+2*rounds; calls > most {
			s.t.Errorf("%d calls, want at most %d", calls, most)
		}
	})
}
