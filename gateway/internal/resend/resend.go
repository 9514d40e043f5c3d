// Package resend keeps a request that crashes its backend from visiting all others.
package resend

import "grapevine/gateway/exchange"

// firstLostAt is the first destination that has ended a connection in place of a response.
var firstLostAt exchange.Slot[string]

// AfterLoss notes that the current destination has received x, and has ended the connection without a response. It reports
// whether x may be sent again unasked. At one destination, that may be an idle timeout or a stop. At two, x is the likely cause.
func AfterLoss(x *exchange.Exchange) bool {
	if first := firstLostAt.Get(x); first != "" {
		return first == x.Destination
	}
	firstLostAt.Set(x, x.Destination)
	return true
}
