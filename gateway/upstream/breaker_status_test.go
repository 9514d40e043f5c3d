package upstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
)

func TestWhyABreakerIsOpen(t *testing.T) {
	const remedy = "; to open it only in an outage, set its failureThreshold to 0.9"
	tenth := strings.Repeat("sssssssssf", 10)
	for name, c := range map[string]struct {
		threshold float64
		hints     int
		calls     string // f fails, s succeeds, and w waits for the break
		want      string
	}{
		"a count":        {10, 0, tenth, "10 of its calls failed and 90 succeeded within 10s" + remedy},
		"a failed probe": {10, 0, tenth + "wf", "10 of its calls failed and 90 succeeded within 10s" + remedy},
		"closed again":   {10, 0, tenth + "ws", ""},
		"opened again":   {10, 0, tenth + "ws" + strings.Repeat("sf", 10), "10 of its calls failed and 10 succeeded within 10s"},
		"a low ratio":    {0.05, 0, tenth, "2 of its calls failed and 18 succeeded within 10s" + remedy},
		"on":             {0.5, 0, tenth, ""},
		"on with hints":  {0.5, 2, "ssssfff", "3 of its calls failed and 4 succeeded within 10s, while it was open on other nodes"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := breaker.New(breaker.NewPolicy(&spec.CircuitBreaker{FailureThreshold: c.threshold}), func(breaker.Change) {}, nil)
			b.SetHints(c.hints)
			for _, call := range c.calls {
				switch call {
				case 'w':
					time.Sleep(b.Policy().Break + 1)
				case 's':
					b.Do(breaker.NewCall(func() breaker.Outcome { return breaker.Success }))
				case 'f':
					b.Do(breaker.NewCall(func() breaker.Outcome { return breaker.Failure }))
				}
			}
			g := clusterBreaker{liveBreaker: &liveBreaker{Breaker: b}}
			if got := g.whyOpen(); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}
