package exchange

import "net/netip"

// Canceler lets the gateway end an exchange early, for example when the grace period of its cluster's maintenance
// is over. The server implements it.
type Canceler interface {
	// Hold registers the exchange with an owner, such as a cluster, and the client's address. The gateway uses
	// both to select the exchanges to end. The registration ends with the exchange. A later call replaces an
	// earlier one.
	Hold(owner any, client netip.Addr)
	// Aborted reports whether the gateway has ended the exchange.
	Aborted() bool
	// Cut ends the exchange if Hold was called for it. Any goroutine may call it until the handler has returned.
	Cut()
}

// Hold registers the exchange with an owner, so that the gateway can end it early. If owner is a pointer, this
// allocates no memory.
func (x *Exchange) Hold(owner any) {
	if x.Canceler != nil {
		x.Canceler.Hold(owner, x.Request.Client)
	}
}

// Aborted reports whether the gateway has ended the exchange while its client was still connected.
func (x *Exchange) Aborted() bool { return x.Canceler != nil && x.Canceler.Aborted() }

// AbortedByBlock reports whether the gateway has ended the exchange because its client is blocked. A hook with a method
// AbortedByBlock(*Exchange) bool decides that.
func (x *Exchange) AbortedByBlock() bool {
	for _, hook := range x.hooks {
		if h, ok := hook.(interface{ AbortedByBlock(*Exchange) bool }); ok {
			return x.Aborted() && h.AbortedByBlock(x)
		}
	}
	return false
}

// Ended returns the phase of an attempt that failed because x.Context has ended.
func (x *Exchange) Ended() Phase {
	if x.Aborted() {
		return PhaseAborted
	}
	return PhaseClientGone
}
