package exchange

import "net/netip"

// Canceler lets the gateway end an exchange early, for example when the grace period of its cluster's maintenance
// is over. The front implements it.
type Canceler interface {
	// Hold registers the exchange with an owner, such as a cluster, and the client's address. The gateway uses
	// both to select the exchanges to end. The registration ends with the exchange. A later call replaces an
	// earlier one.
	Hold(owner any, client netip.Addr)
	// Recalled reports whether the gateway has ended the exchange.
	Recalled() bool
}

// Hold registers the exchange with an owner, so that the gateway can end it early. If owner is a pointer, this
// allocates no memory.
func (x *Exchange) Hold(owner any) {
	if x.Canceler != nil {
		x.Canceler.Hold(owner, x.Request.Client)
	}
}

// Recalled reports whether the gateway has ended the exchange while its client was still connected.
func (x *Exchange) Recalled() bool { return x.Canceler != nil && x.Canceler.Recalled() }

// RecalledByBlock reports whether the gateway has ended the exchange because its client is blocked. A hook with a method
// RecalledByBlock(*Exchange) bool decides that.
func (x *Exchange) RecalledByBlock() bool {
	for _, hook := range x.hooks {
		if h, ok := hook.(interface{ RecalledByBlock(*Exchange) bool }); ok {
			return x.Recalled() && h.RecalledByBlock(x)
		}
	}
	return false
}

// Ended returns the phase of an attempt that failed because x.Context has ended.
func (x *Exchange) Ended() Phase {
	if x.Recalled() {
		return PhaseRecalled
	}
	return PhaseClientGone
}
