package gatewaytest

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
	"grapevine/kv"
)

// StartFixedBackend starts a backend that uses as little CPU as possible: it sends the same bytes after each
// request's head. fields are additional header lines.
func StartFixedBackend(b testing.TB, fields ...string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { listener.Close() })
	response := []byte("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n" + strings.Join(fields, "") + "Content-Length: 100\r\n\r\n" + string(make([]byte, 100)))
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				buffer := make([]byte, 4096)
				for {
					if n, err := conn.Read(buffer); err != nil || n < 4 {
						return
					}
					if _, err := conn.Write(response); err != nil {
						return
					}
				}
			}()
		}
	}()
	return "http://" + listener.Addr().String()
}

// NewProxyClient returns a function that sends one request over a kept-alive connection through the engine, all steps
// and a route, to a backend.
func NewProxyClient(b testing.TB, more ...kv.Op) (ask func()) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	Apply(b, store, append(more, kv.Put("gateway/routes/r", []byte(Route("/r/{**rest}", StartFixedBackend(b)))))...)
	return NewClientOf(b, store, nil)
}

func NewClientOf(b testing.TB, store *kv.Store, file *spec.File) (ask func()) {
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file, Spans: func([]trace.Span) {}})
	if err := g.Load(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(g.Close)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	server := &http1.Server{Handler: g, Cooperative: true}
	go server.Serve(listener)
	b.Cleanup(func() { server.Close() })
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	request := []byte("GET /r/a HTTP/1.1\r\nHost: www.example.com\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n")
	reader := bufio.NewReader(conn)
	return func() {
		if _, err := conn.Write(request); err != nil {
			b.Fatal(err)
		}
		for {
			line, err := reader.ReadSlice('\n')
			if err != nil {
				b.Fatal(err)
			}
			if len(line) == 2 {
				break
			}
		}
		if _, err := reader.Discard(100); err != nil {
			b.Fatal(err)
		}
	}
}

// Allocations returns the allocations of a request. Other goroutines and a busy machine only add to them, so it tries
// several times.
func Allocations(ask func()) float64 {
	n := testing.AllocsPerRun(500, ask)
	for try := 0; n > 0 && try < 5; try++ {
		n = testing.AllocsPerRun(500, ask)
	}
	return n
}
