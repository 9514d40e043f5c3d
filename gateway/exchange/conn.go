package exchange

import "io"

// Conn is a client's connection that carries one exchange at a time. Only the current exchange may use it. The zero
// value is ready to use.
type Conn struct {
	// Owned is what belongs to the connection and ends with it, or nil. Only package gateway sets it.
	Owned io.Closer
}

// Close closes what the connection owns. The server calls it after the last exchange has finished.
func (c *Conn) Close() {
	if c.Owned != nil {
		_ = c.Owned.Close() // there is no client left to tell
		c.Owned = nil
	}
}

// ReasonHTTP1Required is the Reason of an exchange after RequireHTTP1.
const ReasonHTTP1Required = "http1_required"

// RequireHTTP1 asks the client to send the request again over HTTP/1.1. A server that can reset the stream with the
// error code for this does so, instead of sending the response.
func (x *Exchange) RequireHTTP1() {
	x.Fail(Problem{Status: 505, Code: ReasonHTTP1Required, Detail: "Authentication with NTLM, Negotiate or Kerberos needs HTTP/1.1."})
}

// RequiresHTTP1 reports whether the server should reset the stream after RequireHTTP1. It is false for gRPC clients,
// which can't use HTTP/1.1 and get an error status.
func (x *Exchange) RequiresHTTP1() bool {
	return x.Reason == ReasonHTTP1Required && x.Response.SentStatus == 0
}
