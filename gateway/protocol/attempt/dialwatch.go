// Package attempt has what the HTTP/1.1 and HTTP/2 clients share about one attempt to send a request to a backend: the
// caller can observe and end the wait for a new connection, and a lost request is resent only while that is safe.
// Requests that find an open connection need no timer.
package attempt

import (
	"context"

	"grapevine/gateway/exchange"
)

// Watcher observes the waits of an attempt, one at a time.
type Watcher interface {
	// Begin returns the context of a wait, which is derived from the context of the exchange.
	Begin() context.Context
	// End is called with the result of the wait. Until it returns, other goroutines may read the request's head.
	End(err error)
}

// Current has the watcher of an exchange's attempt, or nil.
var Current exchange.Slot[Watcher]

// Wait calls connect, which waits for a connection until ctx ends. If it fails, the request must still be fit for another destination.
func Wait(x *exchange.Exchange, connect func(ctx context.Context) error) error {
	w := Current.Get(x)
	if w == nil {
		return connect(x.Context())
	}
	err := connect(w.Begin())
	w.End(err)
	return err
}
