package attempt

import "grapevine/gateway/exchange"

// This file prevents a request that crashes one backend from being resent to all the others.

// firstLostAt is the first destination that has ended a connection in place of a response.
var firstLostAt exchange.Slot[string]

// MayResendAfterLoss notes that the current destination has received x, and has ended the connection without a response. It reports
// whether x may be resent automatically. Losses at one destination may be due to an idle timeout or a shutdown. After a loss
// at a second destination, x itself is the likely cause.
func MayResendAfterLoss(x *exchange.Exchange) bool {
	if first := firstLostAt.Get(x); first != "" {
		return first == x.Destination
	}
	firstLostAt.Set(x, x.Destination)
	return true
}
