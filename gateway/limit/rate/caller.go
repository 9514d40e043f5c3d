package rate

import (
	"hash/maphash"
	"net/netip"

	"grapevine/gateway/exchange"
)

// Callers are identified by 64-bit hashes. The random seed prevents clients from choosing a name that collides
// with another caller.
var seed = maphash.MakeSeed()

// Address identifies a client by its address. All addresses of an IPv6 network with the prefix length 64 are the
// same caller, because a single host can use any of them.
func Address(client netip.Addr) uint64 {
	var ip [16]byte
	return maphash.Bytes(seed, network(client, &ip))
}

// Text identifies a caller by a name or another text, such as the value of a header.
func Text(name []byte) uint64 { return maphash.Bytes(seed, name) }

// principal identifies the authenticated caller of a request.
func principal(x *exchange.Exchange) uint64 {
	return maphash.Comparable(seed, [...]string{x.Realm.Kind, x.Realm.Name, x.Realm.Issuer, x.Principal})
}
