package upstream

import (
	"net/netip"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/httpsyntax"
)

// NTLM, Negotiate and Kerberos authenticate a connection (RFC 4559 §6). So a request with such credentials never uses a
// shared connection. It gets a dedicated one, which is bound to the client's connection: all further requests of that
// connection to the cluster use it, and it is closed with it.

// maxBindings limits the dedicated connections of one client connection. The oldest is closed first. Its user then gets
// a new challenge.
const maxBindings = 16

// binding is a dedicated connection to a destination.
type binding struct {
	cluster string
	// client tells users apart if a proxy in front of the gateway sends their requests on one connection.
	client netip.Addr
	pool   *pool // outlives tables, unless the address or its settings change
	*dedicated
}

func (b *binding) serves(c *Cluster, r *exchange.Request) bool {
	return b.cluster == c.ID && b.client == r.Client
}

// bindings are the bindings of one client connection, the newest last.
type bindings struct{ list []binding }

// Close implements io.Closer for exchange.Conn.
func (bs *bindings) Close() error {
	for _, b := range bs.list {
		b.release()
	}
	return nil
}

func bindingsOf(r *exchange.Request) []binding {
	if r.Conn == nil || r.Conn.Owned == nil {
		return nil
	}
	return r.Conn.Owned.(*bindings).list
}

func bind(conn *exchange.Conn, b binding) {
	if conn.Owned == nil {
		conn.Owned = new(bindings)
	}
	bs := conn.Owned.(*bindings)
	if len(bs.list) == maxBindings {
		bs.list[0].release()
		bs.list = slices.Delete(bs.list, 0, 1)
	}
	bs.list = append(bs.list, b)
}

// IsBound reports whether the request's connection is bound to a destination of the cluster.
func (c *Cluster) IsBound(r *exchange.Request) bool {
	return slices.ContainsFunc(bindingsOf(r), func(b binding) bool { return b.serves(c, r) })
}

// boundDestination returns the index of the usable destination to which the request's connection is bound, or -1.
func (c *Cluster) boundDestination(l *destinationSet, r *exchange.Request) int {
	for _, b := range slices.Backward(bindingsOf(r)) {
		if !b.serves(c, r) {
			continue
		}
		for i, d := range c.destinations {
			if d.pool == b.pool && l.sticky[i] {
				return i
			}
		}
	}
	return -1
}

// dedicatedTo returns the dedicated connection for x to a destination, or nil if x may use a shared one.
func (c *Cluster) dedicatedTo(d *Destination, x *exchange.Exchange) *dedicated {
	r := &x.Request
	for _, b := range bindingsOf(r) {
		if b.pool == d.pool && b.serves(c, r) {
			return b.dedicated
		}
	}
	if !authenticatesConnection(r) {
		return nil
	}
	own := d.pool.client().dedicate()
	if r.Conn == nil { // the copy of a request, or a server that doesn't know its connections
		x.OnFinish(own)
	} else {
		bind(r.Conn, binding{c.ID, r.Client, d.pool, own})
	}
	return own
}

// authenticatesConnection reports whether a request has credentials for its connection. A client's Proxy-Authorization
// is forwarded only to a forward authentication service, but middleware can set one.
func authenticatesConnection(r *exchange.Request) bool {
	for i := range r.Fields {
		f := &r.Fields[i]
		if (exchange.EqualName(f.Name, "Authorization") || exchange.EqualName(f.Name, "Proxy-Authorization")) && httpsyntax.NamesConnectionAuth(f.Value) {
			return true
		}
	}
	return false
}

// needsHTTP1 reports whether a request has credentials for a connection that carries other requests at the same time.
func needsHTTP1(r *exchange.Request) bool {
	return (r.Protocol == "2" || r.Protocol == "3") && authenticatesConnection(r)
}

const proxySupport = "Proxy-Support"

var sessionBased = []byte("Session-Based-Authentication")

// declareBinding tells a challenged client whether the gateway keeps its connection apart. Some clients don't answer
// the challenge of a proxied response without this field (RFC 4559 §6).
func declareBinding(x *exchange.Exchange) {
	fields := &x.Response.Fields
	if x.Request.Conn == nil {
		fields.Del(proxySupport) // from a proxy behind the gateway
		return
	}
	for challenge := range fields.Values("WWW-Authenticate") {
		if httpsyntax.NamesConnectionAuth(challenge) {
			fields.Set(proxySupport, sessionBased)
			return
		}
	}
}
