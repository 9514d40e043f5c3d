package backends_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/gatewaytest"
)

// serveFrames starts a backend that speaks HTTP/2 without TLS. It calls handle for each complete request, and handle writes
// the response.
func serveFrames(t *testing.T, handle func(f *http2.Framer, stream uint32, body string)) (address string) {
	return gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		preface := make([]byte, len(http2.ClientPreface))
		if _, err := io.ReadFull(conn, preface); err != nil {
			return
		}
		f := http2.NewFramer(conn, conn)
		f.WriteSettings()
		bodies := map[uint32]string{}
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				return
			}
			id := frame.Header().StreamID
			if data, ok := frame.(*http2.DataFrame); ok {
				bodies[id] += string(data.Data())
				if data.StreamEnded() {
					handle(f, id, bodies[id])
				}
			}
		}
	})
}

// respondTo sends a response with status 200 and the given body.
func respondTo(f *http2.Framer, stream uint32, body string) {
	var head strings.Builder
	e := hpack.NewEncoder(&head)
	e.WriteField(hpack.HeaderField{Name: ":status", Value: "200"})
	e.WriteField(hpack.HeaderField{Name: "grpc-status", Value: "0"})
	f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte(head.String()), EndHeaders: true})
	f.WriteData(stream, true, []byte(body))
}

// If a backend refuses a stream, it has not executed the request. So even a POST is sent again, with its body.
func TestRefusedStreamIsSentAgain(t *testing.T) {
	t.Parallel()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server has no HTTP/2 without TLS")
	}
	for name, refuse := range map[string]func(f *http2.Framer, stream uint32){
		"REFUSED_STREAM": func(f *http2.Framer, stream uint32) {
			f.WriteRSTStream(stream, http2.ErrCodeRefusedStream)
		},
		"GOAWAY": func(f *http2.Framer, stream uint32) {
			f.WriteGoAway(stream-2, http2.ErrCodeNo, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			var refused atomic.Int32
			backend := serveFrames(t, func(framer *http2.Framer, stream uint32, body string) {
				if stream > 1 && refused.Add(1) <= 3 {
					refuse(framer, stream)
				} else {
					respondTo(framer, stream, body)
				}
			})
			f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", backend))
			client := gatewaytest.GrpcClient(t)
			for range 4 {
				if response, body := f.MustCall(client, "/", strings.NewReader("hello")); response.Header.Get("Grpc-Status") != "0" || body != "hello" {
					t.Errorf("got %v %q", response.Header, body)
				}
			}
			if refused.Load() < 1 {
				t.Error("no stream was refused")
			}
		})
	}
}

// If a backend resets a stream with another code, it may have executed the request. So the request is not sent again.
func TestResetStreamIsNotSentAgain(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	var executed atomic.Int32
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", serveFrames(t, func(framer *http2.Framer, stream uint32, _ string) {
		executed.Add(1)
		framer.WriteRSTStream(stream, http2.ErrCodeProtocol)
	})))
	response, _ := f.MustCall(gatewaytest.GrpcClient(t), "/", strings.NewReader("hello"))
	if got := response.Header.Get("Grpc-Status"); got != "13" || executed.Load() != 1 {
		t.Errorf("got status %s after %d executions, want 13 after 1", got, executed.Load())
	}
}

// Concurrent calls succeed even if the backend allows fewer streams on one connection, and the gateway doesn't
// know this limit yet.
func TestMoreCallsThanStreams(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	const calls, most = 40, 10
	var running atomic.Int32
	full := make(chan struct{}) // closed when the first connection has as many streams as it allows
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if running.Add(1) == most {
			close(full)
		}
		select {
		case <-full:
		case <-r.Context().Done():
		}
		io.Copy(w, r.Body)
	}))
	server.Config.Protocols, server.Config.HTTP2 = gatewaytest.OnlyHTTP2(), &http.HTTP2Config{MaxConcurrentStreams: most}
	server.Start()
	t.Cleanup(server.Close)
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", server.URL))
	client := gatewaytest.GrpcClient(t)
	var all sync.WaitGroup
	for range calls {
		all.Go(func() {
			response, err := f.Call(t.Context(), client, "/", strings.NewReader("x"))
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			if body, err := io.ReadAll(response.Body); string(body) != "x" {
				t.Errorf("got %v %q, %v", response.Header, body, err)
			}
		})
	}
	all.Wait()
}
