package exchange_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

func TestOnlySubscriptionsAreTimedToTheirHead(t *testing.T) {
	for method, want := range map[string]time.Duration{"GET": time.Second, "POST": time.Second + time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			x := &exchange.Exchange{Started: time.Now()}
			x.Request.Method = method
			time.Sleep(time.Second)
			x.HoldStream(nil)
			time.Sleep(time.Hour)
			if got := x.Latency(); got != want {
				t.Errorf("%s: got %v, want %v", method, got, want)
			}
		})
	}
}
