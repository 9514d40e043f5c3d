//go:build !portable

package main

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/internal/testing/testutil"
)

// loadedNode is a small node with a healthy load on the route /load, and a second route that compresses and mirrors.
type loadedNode struct {
	*smallNode
	t          *testing.T
	backend    string
	second     nodeClient
	unmirrored atomic.Int64
	uploads    chan struct{} // receives a value when the first part of an upload has arrived
	added      int
}

func TestHealthyLoadsCostASecondRouteNothing(t *testing.T) {
	testutil.Slow(t)
	// Each function adds less than 2 % of the limit.
	for name, add := range map[string]func(*loadedNode){
		"idle connections":      func(n *loadedNode) { n.connect(200, "/load/small", "") },
		"idle ones with TLS":    func(n *loadedNode) { n.idle(40, "HTTP/2") },
		"WebSockets":            func(n *loadedNode) { n.connect(80, "/load/socket", "Connection: Upgrade\r\nUpgrade: websocket\r\n") },
		"event streams":         func(n *loadedNode) { n.connect(50, "/load/events", "") },
		"gRPC streams":          func(n *loadedNode) { n.upload(40, "HTTP/2", "/grpc", "application/grpc") },
		"downloads":             func(n *loadedNode) { n.connect(20, "/load/download", "") },
		"uploads":               func(n *loadedNode) { n.upload(20, "HTTP/1.1", "/load/upload", "image/png") },
		"uploads over HTTP/2":   func(n *loadedNode) { n.upload(20, "HTTP/2", "/load/upload", "image/png") },
		"a full cache":          (*loadedNode).fillCache,
		"a large configuration": (*loadedNode).addRoutes,
	} {
		t.Run(name, func(t *testing.T) {
			n := startLoadedNode(t)
			n.put("config/edge", `{"protectMemory":false}`)
			want := n.askSecondRoute()
			n.awaitMirror()
			n.put("config/edge", `{"protectMemory":true}`)
			for n.percentFilled() < 58 {
				add(n)
				if got := n.askSecondRoute(); got != want {
					t.Fatalf("at %d %%: got %+v, and without the protection %+v", n.percentFilled(), got, want)
				}
				n.awaitMirror()
			}
			t.Logf("%d have filled %d %%", n.added, n.percentFilled())
		})
	}
}

func TestIdleStreamsCostTheirOwnClusterNothing(t *testing.T) {
	testutil.Slow(t)
	n := startLoadedNode(t)
	n.put("clusters/app", fmt.Sprintf(`{"destinations":{"a":%q}}`, n.backend))
	n.put("routes/second", `{"path":"/second","compression":{},"cluster":"app"}`)
	n.put("routes/load", `{"path":"/load/{kind}","idleTimeout":"1h","cluster":"app"}`)
	want := n.askSecondRoute()
	for n.percentFilled() < 40 {
		n.connect(50, "/load/events", "")
		if got := n.askSecondRoute(); got != want {
			t.Fatalf("at %d %%: got %+v, and without the streams %+v", n.percentFilled(), got, want)
		}
	}
}

func TestARaisedLimitEndsRefusals(t *testing.T) {
	testutil.Slow(t)
	n := startLoadedNode(t)
	isRefused := func() bool { return n.open("/load/download", "") == "503" }
	for !isRefused() {
	}
	fakeCgroups(t, n.cgroups, 4*smallNodeLimit)
	n.awaitText("/v1/status", fmt.Sprint(4*smallNodeLimit))
	n.metric("grapevine_memory_pressure_level 0")
	if isRefused() {
		t.Error("requests are still refused")
	}
}

func startLoadedNode(t *testing.T) *loadedNode {
	n := &loadedNode{smallNode: startSmallNode(t, "--cache-size", "128MiB"), t: t, uploads: make(chan struct{}, 1)}
	n.second = n.newClient("HTTP/2")
	backend := httptest.NewUnstartedServer(http.HandlerFunc(n.serve))
	backend.Config.Protocols = new(http.Protocols)
	backend.Config.Protocols.SetHTTP1(true)
	backend.Config.Protocols.SetUnencryptedHTTP2(true)
	backend.Start()
	n.backend = backend.URL
	t.Cleanup(func() {
		backend.CloseClientConnections()
		backend.Close()
	})
	mirror := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { n.unmirrored.Add(-1) }))
	t.Cleanup(mirror.Close)
	n.put("config/timeouts", `{"keepAlive":"1h","clientBody":"1h"}`)
	n.put("clusters/mirror", fmt.Sprintf(`{"destinations":{"a":%q}}`, mirror.URL))
	n.put("clusters/grpc", fmt.Sprintf(`{"http2":"on","destinations":{"a":%q}}`, backend.URL))
	n.put("routes/grpc", `{"path":"/grpc","timeout":"1h","idleTimeout":"1h","cluster":"grpc"}`)
	n.put("routes/load", fmt.Sprintf(`{"path":"/load/{kind}","timeout":"1h","idleTimeout":"1h","backends":[%q]}`, backend.URL))
	n.put("routes/cached", fmt.Sprintf(`{"path":"/cached","cache":{"lifetime":"1h"},"backends":[%q]}`, backend.URL))
	n.put("routes/second", fmt.Sprintf(`{"path":"/second","compression":{},"mirror":{"cluster":"mirror","percent":100},"backends":[%q]}`, backend.URL))
	return n
}

func (n *loadedNode) serve(w http.ResponseWriter, r *http.Request) {
	controller := http.NewResponseController(w)
	switch r.URL.Path {
	case "/load/small":
		return
	case "/second", "/cached":
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, strings.Repeat("text ", 40_000))
		return
	case "/load/socket":
		conn, _, _ := controller.Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	case "/load/events":
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: 1\n\n")
		controller.Flush()
	case "/load/download":
		w.Header().Set("Content-Length", "90000000")
		w.Write(make([]byte, 20_000))
		controller.Flush()
	case "/load/upload", "/grpc":
		io.CopyN(io.Discard, r.Body, uploadPart)
		n.uploads <- struct{}{}
	}
	<-n.t.Context().Done()
}

// treatment is what the second route gets.
type treatment struct {
	status int
	coding string
	window uint32
}

func (n *loadedNode) askSecondRoute() treatment {
	n.unmirrored.Add(1)
	response := n.fetch(n.second, "/second", make([]byte, 500))
	return treatment{response.StatusCode, response.Header.Get("Content-Encoding"), n.uploadWindow()}
}

func (n *loadedNode) awaitMirror() {
	testutil.Eventually(n.t, "each request of the second route is mirrored", func() bool { return n.unmirrored.Load() == 0 })
}

func (n *loadedNode) fetch(c nodeClient, path string, body []byte) *http.Response {
	response, err := c.send(n.t.Context(), path, body)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		n.t.Fatal(err)
	}
	return response
}

// uploadWindow returns the window that a new HTTP/2 connection gets for its request bodies.
func (n *loadedNode) uploadWindow() uint32 {
	config := n.config.Clone()
	config.NextProtos = []string{"h2"}
	conn, err := tls.Dial("tcp", n.https, config)
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	const (
		preface           = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
		emptySettings     = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		initialWindowSize = 4 // RFC 9113 §6.5.2
	)
	io.WriteString(conn, preface+emptySettings)
	head := make([]byte, len(emptySettings))
	if _, err := io.ReadFull(conn, head); err != nil {
		n.t.Fatal(err)
	}
	settings := make([]byte, binary.BigEndian.Uint32(head)>>8)
	if _, err := io.ReadFull(conn, settings); err != nil {
		n.t.Fatal(err)
	}
	for setting := range slices.Chunk(settings, 6) {
		if binary.BigEndian.Uint16(setting) == initialWindowSize {
			return binary.BigEndian.Uint32(setting[2:])
		}
	}
	n.t.Fatalf("the settings %x have no window", settings)
	return 0
}

// open sends a request on a connection that stays open, and returns the status.
func (n *loadedNode) open(path, fields string) string {
	conn, err := net.Dial("tcp", n.proxy)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n", path, fields)
	line := make([]byte, len("HTTP/1.1 200"))
	if _, err := io.ReadFull(conn, line); err != nil {
		n.t.Fatal(err)
	}
	return strings.TrimPrefix(string(line), "HTTP/1.1 ")
}

func (n *loadedNode) connect(count int, path, fields string) {
	for range count {
		n.added++
		if status := n.open(path, fields); status != "200" && status != "101" {
			n.t.Fatalf("%s got %s at %d %%", path, status, n.percentFilled())
		}
	}
}

func (n *loadedNode) idle(count int, protocol string) {
	for range count {
		n.added++
		n.fetch(n.newClient(protocol), "/load/small", nil)
	}
}

const uploadPart = 20_000

// upload begins requests whose bodies pause after uploadPart bytes.
func (n *loadedNode) upload(count int, protocol, path, contentType string) {
	c := n.newClient(protocol)
	for range count {
		n.added++
		body, sender := io.Pipe()
		n.t.Cleanup(func() { sender.Close() })
		request, _ := http.NewRequestWithContext(n.t.Context(), "POST", c.url+path, body)
		request.Header.Set("Content-Type", contentType)
		ended := make(chan string, 1)
		go func() { ended <- fmt.Sprint(c.RoundTrip(request)) }()
		sender.Write(make([]byte, uploadPart))
		select {
		case <-n.uploads:
		case result := <-ended:
			n.t.Fatalf("%s has ended at %d %%: %s", path, n.percentFilled(), result)
		}
	}
}

func (n *loadedNode) fillCache() {
	for range 5 {
		n.added++
		n.fetch(n.second, fmt.Sprint("/cached?", n.added), nil)
	}
}

func (n *loadedNode) addRoutes() {
	for range 10 {
		n.added++
		n.put(fmt.Sprint("routes/r", n.added), fmt.Sprintf(`{"path":"/r%d","respond":{"body":%q}}`, n.added, strings.Repeat("a", 30_000)))
	}
}
