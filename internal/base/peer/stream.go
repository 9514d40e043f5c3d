package peer

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"
)

// streamProtocol is the value of the header Upgrade that turns a call into a stream.
const streamProtocol = "grapevine-stream"

// Stream is one kind of connection on which two nodes send at any time. It begins as a call, and has the same access rules.
type Stream struct {
	path         string
	fromReadOnly bool
}

// NewStream returns a stream that both ends use, as with Call.
func NewStream(path string) Stream { return Stream{path: path} }

// FromReadOnly returns the same stream, which Serve also accepts from read-only edges.
func (s Stream) FromReadOnly() Stream {
	s.fromReadOnly = true
	return s
}

// Open connects to the node with an id, which must not be a read-only edge. ctx only limits the opening.
func (s Stream) Open(ctx context.Context, cluster Cluster, node string) (io.ReadWriteCloser, error) {
	client, address, err := cluster.Route(node, false)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+s.path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", streamProtocol)
	response, err := client.HTTP.Do(request)
	if err != nil {
		return nil, err
	}
	if conn, ok := response.Body.(io.ReadWriteCloser); ok && response.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(io.LimitReader(response.Body, MaxBytes)) // the status is an error in any case
	return nil, client.ReadError(response.StatusCode, data)
}

// Serve adds the stream to a router. handler must close the connection before it returns, and must limit its waits.
func (s Stream) Serve(router *Router, handler func(io.ReadWriteCloser)) {
	if s.fromReadOnly {
		router.forReadOnly.Store(s.path, true)
	}
	router.HandleFunc(http.MethodGet+" "+s.path, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != streamProtocol {
			http.Error(w, "this call needs the header Upgrade: "+streamProtocol, http.StatusBadRequest)
			return
		}
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			router.WriteError(w, err)
			return
		}
		_ = conn.SetDeadline(time.Time{}) // fails only if the connection is closed, which the handler notices
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+streamProtocol+"\r\n\r\n")
		handler(hijacked{conn, buffered.Reader})
	})
}

// hijacked is a connection of which the server may have read more than the request.
type hijacked struct {
	net.Conn
	in io.Reader
}

func (h hijacked) Read(p []byte) (int, error) { return h.in.Read(p) }
