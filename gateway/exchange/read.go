package exchange

import "net/http"

// IsRead reports whether the request only reads: it is a GET, HEAD or OPTIONS that asks for no other protocol. A WebSocket begins
// with a GET, but can write.
func (r *Request) IsRead() bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions) && r.Upgrade == ""
}

// ReadOwner is an owner (see Exchange.Hold) whose exchanges are all reads.
type ReadOwner interface{ OwnsReads() }

// IsReadOwner reports whether an exchange with this owner is a read.
func IsReadOwner(owner any) bool {
	if s, is := owner.(*Subscription); is {
		owner = s.Owner
	}
	_, is := owner.(ReadOwner)
	return is
}
