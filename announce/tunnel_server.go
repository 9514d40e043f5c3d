package announce

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"
)

const (
	// maxStreams is the number of concurrent requests on one connection. A gateway asks for more connections if it
	// needs them.
	maxStreams = 250
	// streamWindow is how much of a request's body is buffered. The window of a connection has room for all streams.
	// Otherwise one handler that does not read its body would block all other uploads.
	streamWindow = 1 << 20
	// A connection gets a PING after pingAfter without a frame. It is closed after pingTimeout without a response.
	pingAfter   = 10 * time.Second
	pingTimeout = 15 * time.Second
)

// tunnelServer serves the connections of a tunnel. It is the net.Listener of its own http.Server.
type tunnelServer struct {
	conns  chan net.Conn
	closed chan struct{}
	// stop waits for the requests in progress, and closes the connections. Further calls return the same error.
	stop func() error
}

// connWatcher is a handler that keeps state for each connection, like the handler of agent announce.
type connWatcher interface {
	ConnContext(context.Context, net.Conn) context.Context
	ConnState(net.Conn, http.ConnState)
}

func startTunnelServer(config *Config, log *slog.Logger) *tunnelServer {
	server := &http.Server{
		Handler:   recoverPanics(config.Tunnel, log),
		Protocols: new(http.Protocols),
		ErrorLog:  slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: maxStreams * streamWindow,
			SendPingTimeout: pingAfter, PingTimeout: pingTimeout,
		},
	}
	if h, ok := config.Tunnel.(connWatcher); ok {
		server.ConnContext, server.ConnState = h.ConnContext, h.ConnState
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	s := &tunnelServer{conns: make(chan net.Conn), closed: make(chan struct{})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(s) }) // Accept only fails after stop
	s.stop = sync.OnceValue(func() error {
		defer serving.Wait()
		return shutdown(server, config)
	})
	return s
}

func (s *tunnelServer) serve(conn net.Conn) {
	select {
	case s.conns <- conn:
	case <-s.closed:
		conn.Close()
	}
}

func (s *tunnelServer) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close is called once, by the http.Server.
func (s *tunnelServer) Close() error {
	close(s.closed)
	return nil
}

func (s *tunnelServer) Addr() net.Addr { return &net.UnixAddr{Net: "tunnel", Name: "tunnel"} }

// recoverPanics responds with 500 if the handler panics before its response has begun. A later panic aborts the
// response, so that it does not look complete.
func recoverPanics(handler http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := &trackedResponse{ResponseWriter: w}
		defer func() {
			cause := recover()
			if cause == nil {
				return
			}
			if cause == http.ErrAbortHandler || response.begun {
				panic(cause)
			}
			log.Error("the handler panicked", "method", r.Method, "path", r.URL.Path, "panic", cause, "stack", string(debug.Stack()))
			clear(w.Header())
			http.Error(w, http.StatusText(http.StatusInternalServerError), http.StatusInternalServerError)
		}()
		handler.ServeHTTP(response, r)
	})
}

// trackedResponse records whether a response has begun. It has the methods Flush and Hijack, because many libraries
// don't use http.ResponseController.
type trackedResponse struct {
	http.ResponseWriter
	begun bool
}

func (r *trackedResponse) WriteHeader(status int) {
	if status >= http.StatusOK {
		r.begun = true
	}
	r.ResponseWriter.WriteHeader(status)
}

func (r *trackedResponse) Write(p []byte) (int, error) {
	r.begun = true
	return r.ResponseWriter.Write(p)
}

func (r *trackedResponse) Flush() { _ = r.FlushError() }

func (r *trackedResponse) FlushError() error {
	r.begun = true
	return http.NewResponseController(r.ResponseWriter).Flush()
}

func (r *trackedResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	r.begun = true
	return http.NewResponseController(r.ResponseWriter).Hijack()
}

func (r *trackedResponse) Unwrap() http.ResponseWriter { return r.ResponseWriter }
