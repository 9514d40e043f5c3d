package exchange

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/netip"
	"time"
)

// Request is the client's request, including the changes of the steps so far.
type Request struct {
	// Method as sent; methods are case-sensitive (RFC 9110 §9.1).
	Method string
	// Target is the raw request target in origin form: the path as sent, and the query with its question mark.
	// An upstream sends it unchanged to the destination.
	Target []byte
	// Authority is the requested host and port.
	Authority []byte
	// Protocol is the client's HTTP version: "1.0", "1.1", "2" or "3".
	Protocol string
	// Scheme is "http" or "https": from the client's connection, or from a trusted proxy.
	Scheme string
	// Fields contain no Host, Content-Length or Transfer-Encoding, which the upstream writes itself.
	Fields Fields
	// Body is nil if the request has none. It may implement Rewinder.
	Body io.Reader
	// ContentLength is the body's length, or -1 if it is unknown.
	ContentLength int64
	// BodyTimeout is how long a read of Body may wait for the client, if that is longer than the server's own limit. It
	// must not be changed while Body is read.
	BodyTimeout time.Duration
	// Expects reports whether the client waits for a 100 (Continue) before it sends the
	// body. The client gets one when Body is read.
	Expects bool
	// Abandon ends a read of Body that waits for the client. The exchange can still be responded to, but its
	// connection closes then. It is nil if reads don't wait.
	Abandon func()
	// Trailers contain only the announced names at first, and their values once Body has returned io.EOF.
	Trailers Fields
	// NoTrailer reports whether a trailer must not be forwarded, although MayTrail allows it. The server removes such
	// trailers. NoTrailer is nil if there are no such trailers.
	NoTrailer func(name []byte) bool
	// TenantHeader is the client's value of the header that gateway/config/tenancy names, or nil. Fields has that
	// header only if a trusted proxy has sent it.
	TenantHeader []byte
	// Withheld has the client's identity headers that were removed from Fields, although the configuration neither sets
	// nor trusts them. They are only for choosing a route, a destination or a count, and are never forwarded.
	Withheld Fields
	// ProxyAuthorization is the client's value of that hop-by-hop field, or nil. Only a forward authentication service
	// gets it.
	ProxyAuthorization []byte
	// Upgrade is "websocket" if the client requests that protocol and the server can switch to it. It is OtherUpgrade
	// if the route allows that protocol.
	Upgrade string
	// OtherUpgrade is another protocol that the client requests, if the server can switch to it, or nil.
	OtherUpgrade []byte
	// Peer is the other end of the connection.
	Peer netip.AddrPort
	// Conn is the client's connection. It is nil if the connection carries several exchanges at a time, or if the server
	// can't tell when it ends.
	Conn *Conn
	// Certificate is the client's certificate if the server has verified one, otherwise nil.
	Certificate *x509.Certificate
	// TLS is the state of the connection if the client has sent certificates, verified or not. Otherwise it is nil.
	TLS *tls.ConnectionState
	// ServerName is the host that the client named in the TLS handshake (SNI), or "".
	ServerName string
	// Listener is the name of the listener that has received the request. The gateway sets it.
	Listener string
	// Client is the address that the request is attributed to: the peer's, or the one given by a trusted proxy.
	// The zero Addr means unknown.
	Client netip.Addr
	// Forwarded has further addresses that a list of allowed clients must have, in addition to Client.
	Forwarded Forwarded
}

// FieldsFor returns the fields in which a choice by the header name looks for it: Fields, or Withheld if only that has
// the header.
func (r *Request) FieldsFor(name string) Fields {
	if r.Withheld.Has(name) && !r.Fields.Has(name) {
		return r.Withheld
	}
	return r.Fields
}

// Rewinder is implemented by request bodies that the front keeps in memory.
type Rewinder interface {
	// Rewind restarts the body, so that it can be sent again. It returns false and changes nothing if the body
	// was not read to its end, or is not completely in memory.
	Rewind() bool
}

// Response is the response to the client. Its head is complete when a handler returns.
type Response struct {
	// Status 0 means that no response is needed, because the client has left.
	Status int
	// SentStatus is the status that the client gets, if it differs from Status; otherwise 0. For example, a gRPC client
	// gets 200 and a gRPC error, while logs and metrics contain Status.
	SentStatus int
	// Fields contain no Content-Length, Transfer-Encoding or hop-by-hop fields.
	Fields Fields
	// Body is read only by the server. An error other than io.EOF means that the response was cut off. The server
	// must then not let it appear complete to the client.
	Body io.ReadCloser
	// ContentLength is the body's length, or -1 if it is unknown. For HEAD and 304 it is the length for a GET.
	ContentLength int64
	// Trailers are complete once Body has reached its end.
	Trailers Fields
	// Tunnel is set with status 101, in response to a request with Upgrade. It is the connection for the bytes
	// that follow. The server copies in both directions and closes it. If it has a CloseWrite method, the server
	// calls that when the client stops sending. Closing Body does not close Tunnel.
	Tunnel io.ReadWriteCloser
	// TunnelIdle is how long both sides of the tunnel may be silent. 0 means the server's default.
	TunnelIdle time.Duration
	// Correlated is set once the correlation id has been written to Fields. It must not
	// be written again, because a route may have changed or removed it since.
	Correlated bool
	// Routed is set after the steps of a route have handled the response.
	Routed bool
	// StoredFrom is the destination that has sent a response which comes from the gateway's cache, otherwise "". Steps
	// must treat such a response like a forwarded one, although the exchange may have no attempt.
	StoredFrom string
	// GRPCStatus is the backend's, never the gateway's own. If it is in the trailers, it is set when the hooks run.
	GRPCStatus GRPCStatus

	grpcTrails bool
	phrase     []byte
	phraseOf   int // the status that phrase belongs to
}

// SetPhrase sets the reason phrase for the current Status. If no phrase is set, or Status changes later, the
// server writes the standard phrase. Phrases are only informative, and HTTP/2 has none.
func (r *Response) SetPhrase(phrase []byte) { r.phrase, r.phraseOf = phrase, r.Status }

// Phrase returns the reason phrase of the current Status, or nil if none was set for it.
func (r *Response) Phrase() []byte {
	if r.phraseOf != r.Status {
		return nil
	}
	return r.phrase
}
