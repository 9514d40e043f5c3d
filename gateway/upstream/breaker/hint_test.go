package breaker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
)

func TestHints(t *testing.T) {
	for name, c := range map[string]struct {
		hints               int
		calls               string // f fails, s succeeds, and w waits for the break
		open, openedLocally bool
	}{
		"one sick node":       {1, "ffffffffff", false, false},
		"two nodes":           {2, "ssssfff", true, false},
		"no failures":         {9, "ssssssssssssssssssssssss", false, false},
		"scattered failures":  {2, "ffsffsffs", false, false},
		"a failed probe":      {2, "fffwf", true, false},
		"its own policy":      {0, "ffffffffffffffffffff", true, true},
		"both":                {2, "sfsfsfsfsfsfsfsfsfsf", true, true},
		"still failing":       {0, "ffffffffffffffffffffwfwf", true, true},
		"closed again":        {0, "ffffffffffffffffffffws", false, false},
		"without any traffic": {0, "ffffffffffffffffffffww", true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := breaker.New(breaker.NewPolicy(&spec.CircuitBreaker{}), func(breaker.Change) {}, nil)
			b.SetHints(c.hints)
			for _, call := range c.calls {
				if call == 'w' {
					time.Sleep(b.Policy().Break + 1)
					continue
				}
				b.Do(breaker.NewCall(func() breaker.Outcome {
					return map[rune]breaker.Outcome{'s': breaker.Success, 'f': breaker.Failure}[call]
				}))
			}
			if b.Tripped() != c.open || b.OpenedLocally() != c.openedLocally {
				t.Errorf("%s: tripped %t, witnessed %t", name, b.Tripped(), b.OpenedLocally())
			}
		})
	}
}
