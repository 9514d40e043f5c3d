package agent

import (
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"grapevine/agent/operation"
	"grapevine/internal/base/panics"
)

const (
	// headTimeout is the time limit for a request's head after its first byte.
	headTimeout = 10 * time.Second
	// idleTimeout is how long a connection may wait for its next request. It is longer than the 60 s of common
	// load balancers, so that they close idle connections first: otherwise they might send a request to a
	// connection that is being closed.
	idleTimeout = 2 * time.Minute
	// maxHead is the maximum size of a request's head, in bytes.
	maxHead = 64 << 10
)

func newServer(name string, handler http.Handler, logger *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler:                      panics.Watch(limitRest(handler)),
		Protocols:                    protocols,
		ReadHeaderTimeout:            headTimeout,
		IdleTimeout:                  idleTimeout,
		MaxHeaderBytes:               maxHead,
		ConnContext:                  operation.ConnContext,
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     slog.NewLogLogger(logger.With("listener", name).Handler(), slog.LevelWarn),
	}
}

// activeConns has the connections with a request in progress as its keys.
type activeConns struct{ conns sync.Map }

// note is for http.Server.ConnState.
func (a *activeConns) note(conn net.Conn, state http.ConnState) {
	if state == http.StateActive {
		a.conns.Store(conn, nil)
	} else {
		a.conns.Delete(conn)
	}
}

func (a *activeConns) count() (n int) {
	for range a.conns.Range {
		n++
	}
	return n
}
