package backends_test

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// The gateway follows a backend that changes its version of HTTP, or asks for HTTP/1.1, and loses no body on the way.
func TestVersionOfAnHTTPSBackend(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("the test has its own servers")
	}
	t.Parallel()
	f := startProxy(t, clientKinds[0])
	var offered atomic.Value
	var refusing atomic.Bool
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, r.Proto, " ", string(body))
	})
	server := &http.Server{Handler: echo, ErrorLog: log.New(io.Discard, "", 0), TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
			if !refusing.Load() {
				//lint:ignore SA1019 net/http can't serve a single connection
				new(http2.Server).ServeConn(conn, &http2.ServeConnOpts{Handler: echo})
				return
			}
			io.ReadFull(conn, make([]byte, len(http2.ClientPreface)))
			framer := http2.NewFramer(conn, conn)
			framer.WriteSettings()
			for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
				if frame.Header().Type == http2.FrameHeaders {
					framer.WriteRSTStream(frame.Header().StreamID, http2.ErrCodeHTTP11Required)
				}
			}
		},
	}}
	trial := f.newTrial(t, backendKind{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	gatewaytest.MustSucceed(t, err)
	conns := &connSet{Listener: listener}
	go server.Serve(tls.NewListener(conns, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		protocol := offered.Load().(string)
		if protocol == "h2" && len(hello.SupportedProtos) == 1 {
			protocol = "other" // crypto/tls would let a client for HTTP/1.1 pass, unlike other libraries
		}
		return &tls.Config{Certificates: []tls.Certificate{f.certificate}, NextProtos: strings.Fields(protocol)}, nil
	}}))
	defer server.Close()
	trial.change(
		kv.Put("gateway/clusters/c", fmt.Appendf(nil, `{"destinations":{"a":"https://%s"},"tls":{"allowSelfSigned":true,"pins":["%x"]}}`,
			listener.Addr(), sha256.Sum256(f.certificate.Certificate[0]))),
		kv.Put("gateway/routes/r", []byte(`{"path":"/","cluster":"c"}`)))
	restart := func(protocols string) {
		offered.Store(protocols)
		conns.mu.Lock()
		defer conns.mu.Unlock()
		for _, conn := range conns.conns {
			conn.Close()
		}
		conns.conns = nil
	}

	restart("http/1.1")
	trial.want(trial.ask("POST", "a"), 200, "HTTP/1.1 a")
	if all, _ := conns.count(); all > 2 { // usually 1, unless the machine has paused after the handshake
		t.Errorf("the first request took %d connections", all)
	}
	restart("h2")
	trial.want(trial.ask("GET", ""), 200, "HTTP/2.0 ")
	trial.want(trial.ask("POST", "b"), 200, "HTTP/2.0 b")
	restart("h2 http/1.1")
	refusing.Store(true)
	trial.want(trial.ask("GET", ""), 200, "HTTP/1.1 ")

	trial.change(kv.Put("gateway/clusters/c", fmt.Appendf(nil, `{"destinations":{"a":"https://%s"},"http2":"on","tls":{"allowSelfSigned":true,"pins":["%x"]}}`,
		listener.Addr(), sha256.Sum256(f.certificate.Certificate[0]))))
	large := strings.Repeat("c", 200_000)
	trial.want(trial.ask("POST", large), 200, "HTTP/1.1 "+large)
}

// An upload may pause as long as the idleTimeout of its route allows, although clientBody is shorter.
func TestPauseInAnUpload(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server has no clientBody")
	}
	t.Parallel()
	for _, client := range clientKinds {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			f := startProxy(t, client)
			f.Put("gateway/config/timeouts", `{"clientBody":"100ms"}`)
			patient, usual := f.newTrial(t, backendKinds[0]), f.newTrial(t, backendKinds[0])
			patient.route = `"idleTimeout":"1h"`
			began := make(chan struct{})
			patient.serve(func(w http.ResponseWriter, r *http.Request) {
				r.Body.Read(make([]byte, 1))
				close(began)
				rest, _ := io.ReadAll(r.Body)
				w.Write(rest)
			})
			usual.serve(func(_ http.ResponseWriter, r *http.Request) { io.ReadAll(r.Body) })
			r, rest := patient.upload("a")
			go func() {
				defer rest.Close()
				<-began
				later, _ := usual.upload("a")
				if response, err := f.client.RoundTrip(later); err == nil && response.Body.Close() == nil {
					fmt.Fprint(rest, response.StatusCode)
				}
			}()
			patient.want(patient.do(r), 200, "408")
		})
	}
}

// Health checks speak the version that the handshake has chosen.
func TestHealthChecksOfHTTPSBackends(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	for _, setting := range []string{"auto", "on", "off"} {
		checked := make(chan struct{}, 1)
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			select {
			case checked <- struct{}{}:
			default:
			}
		}))
		server.EnableHTTP2 = true
		server.StartTLS()
		t.Cleanup(server.Close)
		f.Put("gateway/clusters/"+setting, fmt.Sprintf(`{"destinations":{"a":%q},"http2":%q,"health":{"active":{"path":"/health"}},
			"tls":{"allowSelfSigned":true,"serverName":"example.com","pins":["%x"]}}`, server.URL, setting, sha256.Sum256(server.Certificate().Raw)))
		f.Put("gateway/routes/"+setting, fmt.Sprintf(`{"path":"/%s","cluster":%[1]q}`, setting))
		testutil.Receive(t, "a health check with http2: "+setting, checked)
	}
}
