package upstream

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/clock"
)

func TestAgeOfTheLastResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a attempts
		wantAge := func(want time.Duration) {
			t.Helper()
			if got := a.sinceResponse(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		wantAge(0)
		for range 2 {
			a.sent(new(exchange.Request), clock.Elapsed(), 0, nil)
			time.Sleep(time.Minute)
			a.sent(new(exchange.Request), clock.Elapsed(), 0, &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: exchange.ErrTimeout})
			wantAge(time.Minute)
		}
	})
}
