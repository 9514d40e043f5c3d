package rate

import (
	"math/rand/v2"
	"testing"
	"time"
)

// SeedPhases makes the shared limiters of a test repeatable.
func SeedPhases(t *testing.T, random *rand.Rand) {
	newPhase = random.Float64
	t.Cleanup(func() { newPhase = rand.Float64 })
}

// ReportExactly returns a report after Update that has each change by a tenth, however small.
func (s *Shared) ReportExactly(caller string) Report {
	c := s.caller(caller)
	if usage := (Usage{c.demand, max(c.level, 0)}); usage.differs(c.reported) {
		c.reported = usage
	}
	return Report{caller: c.reported}
}

// Take is take for a request that counts.
func (l *Limiter) Take(caller uint64, at time.Time) Result { return l.take(caller, at, true) }

// Take is take for a request that counts.
func (s *Shared) Take(caller string, at time.Time) Result { return s.take(caller, at, true) }
