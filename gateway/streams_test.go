package gateway_test

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
)

// heldExchanges is a server that has only the owners of its exchanges.
type heldExchanges struct{ owners []any }

func (h *heldExchanges) Abort(match func(by any, client netip.Addr) bool) int {
	before := len(h.owners)
	h.owners = slices.DeleteFunc(h.owners, func(by any) bool { return match(by, netip.Addr{}) })
	return before - len(h.owners)
}

func TestEndsOfSubscriptionsAreSpread(t *testing.T) {
	const each = 2000 // subscriptions for each second; chance changes that by about 40
	for seconds := 1; seconds <= 5; seconds++ {
		synctest.Test(t, func(t *testing.T) {
			server := &heldExchanges{owners: []any{"a request"}}
			for range 5 * each {
				server.owners = append(server.owners, new(exchange.Subscription))
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second-time.Millisecond)
			defer cancel()
			gateway.EndSubscriptions(ctx, server, 5*time.Second)
			got, want := len(server.owners)-1, (5-seconds)*each
			if got < want*4/5 || got > want*6/5 {
				t.Errorf("after %d s, %d subscriptions are left, want %d", seconds, got, want)
			}
		})
	}
}
