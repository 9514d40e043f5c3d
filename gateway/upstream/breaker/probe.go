package breaker

import (
	"sync"

	"github.com/sony/gobreaker/v2"
)

// probe is Do for a breaker that was not closed.
func (b *Breaker) probe(m *machine, c *Call) (passed bool) {
	m.State() // ends a break that is over, which begins a new phase
	b.reportChanges()
	phase, probes := b.phase.Load(), b.probes.Load()
	switch m.State() {
	case gobreaker.StateOpen:
		return false
	case gobreaker.StateClosed:
		b.run(m, phase, c)
		return true
	}
	for {
		running := probes.Load()
		isFull := running+int64(m.Counts().TotalSuccesses) >= int64(b.policy.Probes)
		if isFull || b.phase.Load() != phase {
			return false
		}
		if probes.CompareAndSwap(running, running+1) {
			break
		}
	}
	c.release = sync.OnceFunc(func() { probes.Add(-1) })
	defer func() {
		c.release()
		c.release = nil
	}()
	b.run(m, phase, c)
	return true
}

// Probe returns nil unless the call is running as a probe. Only the call's function may use it. release admits another
// probe while this one continues, and its outcome still counts. Any goroutine may call release, also after the call.
func (c *Call) Probe() (release func()) { return c.release }
