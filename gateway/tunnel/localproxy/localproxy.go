// Package localproxy passes the requests from a tunnel to a program that listens on a port.
package localproxy

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/httpsyntax"
)

// Proxy is the handler of a tunnel's server.
type Proxy struct {
	http.Handler
	own sync.Map // the *http.Transport of each open net.Conn
}

// New returns a handler that forwards requests to origin, as a gateway would send them directly. gRPC uses HTTP/2, and
// so do the requests of a connection that asks for it, see ConnContext. All others use HTTP/1.1. The host of origin
// replaces defaultHost in the header Host.
func New(origin *url.URL, defaultHost string, log *slog.Logger) *Proxy {
	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { rewrite(r, origin, defaultHost) },
		Transport: byConn{newTransport(false)},
		ErrorLog:  slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		// Responses of unknown length are flushed at once. This interval is for slow responses with a known length.
		FlushInterval: 10 * time.Millisecond,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				log.Warn("a request to the service failed", "address", origin.String(), "err", err)
			}
			http.Error(w, "The service could not be reached or sent an invalid response.", http.StatusBadGateway)
		},
	}
	http2 := *proxy
	http2.Transport = byConn{newTransport(true)}
	// A gRPC response without a body must be a single frame, so no timer may flush its head.
	grpc := http2
	grpc.FlushInterval = 0
	program := &version{origin: origin, log: log}
	return &Proxy{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = nil // prevents net/http from guessing one
		switch {
		case isGRPC(r):
			grpc.ServeHTTP(w, r)
		case r.Context().Value(onlyHTTP2Key{}) != nil && !program.lacksHTTP2():
			http2.ServeHTTP(w, r)
		default:
			proxy.ServeHTTP(w, r)
		}
	})}
}

func rewrite(r *httputil.ProxyRequest, origin *url.URL, defaultHost string) {
	if strings.EqualFold(r.In.Host, defaultHost) {
		r.Out.Host = ""
	}
	r.Out.URL = httpsyntax.URL(origin.Scheme, origin.Host, r.Out.Host, r.In.RequestURI)
	r.Out.Trailer = r.In.Trailer // the values arrive later, so a copy would lack them
	// ReverseProxy hides the body's Close from the transport. If the program ends a gRPC stream, the transport would then
	// wait for the client's next message.
	if r.Out.Body != nil && r.In.ProtoMajor == 2 {
		r.Out.Body = r.In.Body
	}
	// ReverseProxy removes these headers. Here they come from the gateway, which is trusted.
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, found := r.In.Header[name]; found {
			r.Out.Header[name] = values
		}
	}
}

// idleTimeout is shorter than the idle timeout of common servers, so that no request is sent on a connection that they are closing.
const idleTimeout = time.Second

const dialTimeout = 5 * time.Second

func newTransport(http2 bool) *http.Transport {
	t := &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext,
		Protocols:   new(http.Protocols), DisableCompression: true,
		MaxIdleConnsPerHost: 1024, IdleConnTimeout: idleTimeout, ExpectContinueTimeout: time.Second,
	}
	t.Protocols.SetHTTP1(!http2)
	t.Protocols.SetHTTP2(http2)
	t.Protocols.SetUnencryptedHTTP2(http2)
	return t
}

func isGRPC(r *http.Request) bool {
	rest, found := strings.CutPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return found && !strings.HasPrefix(rest, "-web")
}
