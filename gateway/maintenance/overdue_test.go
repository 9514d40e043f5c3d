package maintenance

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func TestEndStreamsEndsOnlySubscriptionsBeforeTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWindow("shop", &spec.Maintenance{Enabled: true, EndStreams: true, DrainPerSecond: 2})
		w.began = time.Now()
		m := New(nil, time.Now)
		m.windows.Store(&Windows{now: time.Now, list: []*window{w}})
		open := []any{"request", "answer to a POST", new(exchange.Subscription), new(exchange.Subscription), new(exchange.Subscription)}
		ended := make(chan time.Duration, len(open))
		abort := func(match func(any, netip.Addr) bool) {
			open = slices.DeleteFunc(open, func(by any) bool {
				matches := match(by, netip.Addr{})
				if matches {
					ended <- time.Since(w.began)
				}
				return matches
			})
		}
		go m.EndOverdue(t.Context(), abort, func(by any) (string, bool) { return "shop", by != "request" })
		for i, want := range []time.Duration{0, 0, time.Second, DefaultGrace, DefaultGrace} {
			if got := <-ended; got != want {
				t.Errorf("end %d came after %s, want %s", i, got, want)
			}
		}
	})
}
