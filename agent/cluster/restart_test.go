package cluster

import (
	"sync/atomic"
	"testing"
)

func TestSuccessorAnnouncesTheOldLevelUntilItIsReady(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		var ready atomic.Bool
		d := newDiskNode(s)
		must(t, d.restart(func(o *Options) {
			o.Restart = func() (bool, int) {
				if ready.Load() {
					return false, FeatureLevel
				}
				return true, FeatureLevel - 1
			}
		}))
		n := d.current
		expect(t, n.facts().of[n.o.ID].Level, FeatureLevel-1)
		ready.Store(true)
		n.TellFacts()
		expect(t, n.facts().of[n.o.ID].Level, FeatureLevel)
		expect(t, n.facts().of[n.o.ID].RestartingUntil, 0)
	})
}
