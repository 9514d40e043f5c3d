package cli

import (
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// backendKind says how the backends behave in a comparison with another proxy.
type backendKind string

const (
	plainBackend   backendKind = "plain"
	stoppedBackend backendKind = "stopped"
	headersBackend backendKind = "own headers"
)

var backendKinds = []backendKind{plainBackend, stoppedBackend, headersBackend}

// ownHeaders are those that a headersBackend adds to each response.
var ownHeaders = http.Header{
	"Access-Control-Allow-Origin":      {"https://own.test"},
	"Access-Control-Allow-Credentials": {"true"},
	"Access-Control-Allow-Methods":     {"PATCH"},
	"Access-Control-Expose-Headers":    {"X-Total"},
	"Cache-Control":                    {"private, no-store"},
	"Expires":                          {"Thu, 01 Jan 2015 00:00:00 GMT"},
	"Vary":                             {"Cookie"},
}

// start returns the address of a backend of this kind.
func (k backendKind) start(t *testing.T, handler http.HandlerFunc) (host string) {
	if k == stoppedBackend {
		// The client's end of a connection refuses others, and no other test can listen on its port.
		// The port is bound explicitly, so that a proxy's connection can't get it and reach itself.
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
		conn, err := dialer.Dial("tcp", listenOnLoopback(t).Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn.LocalAddr().String()
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if k == headersBackend {
			maps.Copy(w.Header(), ownHeaders.Clone())
		}
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
