package agent

import (
	"net"
	"net/http"
	"slices"
	"time"
)

const (
	// sendTimeout is the time limit for sending sendPiece bytes of a response, which is about 1 KB a second.
	sendTimeout = time.Minute
	sendPiece   = 64 << 10
	// lingerTimeout is how long a client may continue to send a body after the response. Before that, the
	// handler limits its pauses.
	lingerTimeout = 5 * time.Second
)

// timeoutListener sets a deadline for each write to its connections.
type timeoutListener struct{ net.Listener }

// Accept returns the next connection.
func (l timeoutListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &timeoutConn{conn}, nil
}

// timeoutConn is a connection with a deadline for each write. net/http only has a time limit for the whole
// response, which may take any time as long as there is progress.
type timeoutConn struct{ net.Conn }

// Write sends p in pieces. It fails if the peer takes too long for one.
func (c *timeoutConn) Write(p []byte) (sent int, err error) {
	for piece := range slices.Chunk(p, sendPiece) {
		if err := c.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
			return sent, err
		}
		n, err := c.Conn.Write(piece)
		sent += n
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// CloseWrite lets net/http close the writing side before the connection.
func (c *timeoutConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// NetConn returns the wrapped connection, as tls.Conn.NetConn does.
func (c *timeoutConn) NetConn() net.Conn { return c.Conn }

// limitRest returns a handler that calls next, and then limits the time for reading the rest of the request's
// body. Without this limit, net/http could wait for the rest forever, in order to reuse the connection.
func limitRest(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r)
		// net/http sets a new read deadline for the next request.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(lingerTimeout))
	})
}
