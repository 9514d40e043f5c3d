package protocols_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/http1"
)

// socketCase is a test of one WebSocket connection. do returns a description of what happened.
type socketCase struct {
	name, path string
	do         func(ctx context.Context, c *websocket.Conn) string
	// want is the expected result of do. server is a part of the expected result at the server.
	want, server string
	large        bool
}

// largeMessage is the size of the largest message that the tests send, in bytes.
const largeMessage = 16 << 20

func socketCases() []socketCase {
	const normal = `status = StatusNormalClosure and reason = ""`
	cases := []socketCase{
		{"ping", "echo", func(ctx context.Context, c *websocket.Conn) string {
			c.CloseRead(ctx) // so that pongs are read
			return fmt.Sprint(c.Ping(ctx), c.Ping(ctx), c.Close(websocket.StatusNormalClosure, ""))
		}, "<nil> <nil> <nil>", normal, false},
		{"ping from the server", "ping", func(ctx context.Context, c *websocket.Conn) string {
			_, message, err := c.Read(ctx)
			_, _, end := c.Read(ctx)
			return fmt.Sprintf("%s %v %v", message, err, websocket.CloseStatus(end))
		}, "<nil> <nil> StatusNormalClosure", "<nil>", false},
		{"fragments", "echo", func(ctx context.Context, c *websocket.Conn) string {
			w, err := c.Writer(ctx, websocket.MessageText)
			for i := range 100 {
				_, writeErr := fmt.Fprintf(w, "%d,", i)
				err = errors.Join(err, writeErr)
			}
			err = errors.Join(err, w.Close())
			kind, message, readErr := c.Read(ctx)
			return fmt.Sprintln(kind, strings.Count(string(message), ","), err, readErr, c.Close(websocket.StatusNormalClosure, ""))
		}, "MessageText 100 <nil> <nil> <nil>\n", normal, false},
		{"both at once", "flood", func(ctx context.Context, c *websocket.Conn) string {
			return fmt.Sprint(gatewaytest.Flood(ctx, c))
		}, "<nil>", "<nil>", true},
		{"the server disconnects", "vanish", func(ctx context.Context, c *websocket.Conn) string {
			_, _, err := c.Read(ctx)
			return fmt.Sprint(err != nil, websocket.CloseStatus(err))
		}, "true StatusCode(-1)", "<nil>", false},
		{"the client disconnects", "echo", func(_ context.Context, c *websocket.Conn) string {
			return fmt.Sprint(c.CloseNow())
		}, "<nil>", "", false},
	}
	for _, size := range []int{0, 1, 125, 126, 65535, 65536, 1 << 20, largeMessage} {
		for _, kind := range []websocket.MessageType{websocket.MessageText, websocket.MessageBinary} {
			if size == largeMessage && kind == websocket.MessageText {
				continue // checking UTF-8 in such a large text is slow
			}
			cases = append(cases, socketCase{fmt.Sprintf("%v of %d bytes", kind, size), "echo", func(ctx context.Context, c *websocket.Conn) string {
				message := bytes.Repeat([]byte("x"), size)
				err := c.Write(ctx, kind, message)
				gotKind, got, readErr := c.Read(ctx)
				return fmt.Sprint(err, readErr, gotKind == kind, bytes.Equal(got, message), c.Close(websocket.StatusNormalClosure, ""))
			}, "<nil> <nil> true true <nil>", normal, size == largeMessage})
		}
	}
	for _, code := range []websocket.StatusCode{1000, 1001, 1002, 1003, 1007, 1008, 1009, 1010, 1011, 3000, 4999} {
		cases = append(cases,
			socketCase{fmt.Sprintf("the client closes with %d", int(code)), "echo", func(_ context.Context, c *websocket.Conn) string {
				return fmt.Sprint(c.Close(code, "bye"))
			}, "<nil>", fmt.Sprintf("status = %v and reason = %q", code, "bye"), false},
			socketCase{fmt.Sprintf("the server closes with %d", int(code)), fmt.Sprint(int(code)), func(ctx context.Context, c *websocket.Conn) string {
				_, _, err := c.Read(ctx)
				var end websocket.CloseError
				_ = errors.As(err, &end)
				return fmt.Sprint(int(end.Code), " ", end.Reason)
			}, fmt.Sprintf("%d because %[1]d", int(code)), "<nil>", false})
	}
	return cases
}

// proxied returns two addresses of a WebSocket server: its own, and the address of a gateway in front of it.
func proxied(t *testing.T) (ways map[string]string, closed chan error) {
	t.Helper()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	direct, closed := gatewaytest.SocketServer(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/ws", gatewaytest.Route("/{**r}", direct))
	return map[string]string{"direct": strings.TrimPrefix(direct, "http://"), "through the gateway": f.Address}, closed
}

// A WebSocket behaves the same with and without the gateway.
func TestWebSocketIsTransparent(t *testing.T) {
	t.Parallel()
	ways, closed := proxied(t)
	for _, compression := range []websocket.CompressionMode{websocket.CompressionDisabled, websocket.CompressionContextTakeover} {
		for _, tt := range socketCases() {
			if tt.large && compression != websocket.CompressionDisabled && os.Getenv("GRAPEVINE_LONG") == "" {
				continue
			}
			for way, address := range ways {
				ctx, cancel := context.WithTimeout(t.Context(), 3*gatewaytest.WaitTimeout)
				c, response, err := websocket.Dial(ctx, "ws://"+address+"/"+tt.path, &websocket.DialOptions{Subprotocols: []string{"other", "chat"}, CompressionMode: compression})
				if err != nil {
					t.Fatalf("%s, %s: %v", tt.name, way, err)
				}
				if c.Subprotocol() != "chat" || (response.Header.Get("Sec-WebSocket-Extensions") != "") != (compression != websocket.CompressionDisabled) {
					t.Errorf("%s, %s: agreed on %q, %v", tt.name, way, c.Subprotocol(), response.Header)
				}
				c.SetReadLimit(64 << 20)
				if got := tt.do(ctx, c); got != tt.want {
					t.Errorf("%s, %s: %.200s; want %s", tt.name, way, got, tt.want)
				}
				select {
				case err := <-closed:
					if got := fmt.Sprint(err); !strings.Contains(got, tt.server) {
						t.Errorf("%s, %s: the server's side ended with %s; want %s", tt.name, way, got, tt.server)
					}
				case <-ctx.Done():
					t.Errorf("%s, %s: the server's side did not end", tt.name, way)
				}
				c.CloseNow()
				cancel()
			}
		}
	}
}

// If the server refuses a WebSocket, the client gets the server's response.
func TestWebSocketIsRefused(t *testing.T) {
	ways, _ := proxied(t)
	for way, address := range ways {
		_, response, err := websocket.Dial(t.Context(), "ws://"+address+"/forbidden", nil)
		if err == nil || response == nil || response.StatusCode != 403 {
			t.Errorf("%s: %v, %v", way, response, err)
		}
	}
}

// rawFrames are valid and invalid frames, based on the Autobahn test suite. A client's frames must be masked.
// The mask here is zero.
var rawFrames = map[string]string{
	"text":                               "\x81\x85\x00\x00\x00\x00hello",
	"empty text":                         "\x81\x80\x00\x00\x00\x00",
	"length of 16 bits":                  "\x82\xfe\x00\x7e\x00\x00\x00\x00" + strings.Repeat("x", 126),
	"longer length than needed":          "\x82\xfe\x00\x05\x00\x00\x00\x00hello",
	"length of 64 bits":                  "\x82\xff\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00" + strings.Repeat("x", 65536),
	"length with its highest bit":        "\x82\xff\x80\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x00hello",
	"ping":                               "\x89\x84\x00\x00\x00\x00ping",
	"ping of 126 bytes":                  "\x89\xfe\x00\x7e\x00\x00\x00\x00" + strings.Repeat("x", 126),
	"fragmented ping":                    "\x09\x81\x00\x00\x00\x00p\x80\x81\x00\x00\x00\x00i",
	"unsolicited pong":                   "\x8a\x80\x00\x00\x00\x00\x89\x80\x00\x00\x00\x00",
	"fragments":                          "\x01\x82\x00\x00\x00\x00he\x00\x82\x00\x00\x00\x00ll\x80\x81\x00\x00\x00\x00o",
	"ping between fragments":             "\x01\x82\x00\x00\x00\x00he\x89\x80\x00\x00\x00\x00\x80\x83\x00\x00\x00\x00llo",
	"text between fragments":             "\x01\x82\x00\x00\x00\x00he\x81\x83\x00\x00\x00\x00llo",
	"continuation without a first frame": "\x80\x83\x00\x00\x00\x00llo",
	"reserved bit":                       "\xa1\x85\x00\x00\x00\x00hello",
	"compressed without negotiation":     "\xc1\x85\x00\x00\x00\x00hello",
	"reserved opcode":                    "\x83\x85\x00\x00\x00\x00hello",
	"reserved control opcode":            "\x8b\x80\x00\x00\x00\x00",
	"not masked":                         "\x81\x05hello",
	"no UTF-8":                           "\x81\x82\x00\x00\x00\x00\xc3\x28",
	"close":                              "\x88\x82\x00\x00\x00\x00\x03\xe8",
	"close without a code":               "\x88\x80\x00\x00\x00\x00",
	"close with half a code":             "\x88\x81\x00\x00\x00\x00\x03",
	"close with a forbidden code":        "\x88\x82\x00\x00\x00\x00\x03\xed",
	"close with a reason":                "\x88\x87\x00\x00\x00\x00\x03\xe8hello",
	"close with too long a reason":       "\x88\xfe\x00\x7e\x00\x00\x00\x00\x03\xe8" + strings.Repeat("x", 124),
	"text after close":                   "\x88\x82\x00\x00\x00\x00\x03\xe8\x81\x85\x00\x00\x00\x00hello",
	"close between fragments":            "\x01\x82\x00\x00\x00\x00he\x88\x82\x00\x00\x00\x00\x03\xe8",
	"no frames":                          "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
	"incomplete frame":                   "\x81\x85\x00\x00\x00\x00hel",
}

// Frames are forwarded unchanged in both directions, valid or not, whether they arrive with the handshake or
// after it.
func TestWebSocketFramesAreUnchanged(t *testing.T) {
	ways, closed := proxied(t)
	for name, frames := range rawFrames {
		want := playFrames(t, ways["direct"], frames, false)
		<-closed
		for _, early := range []bool{false, true} {
			if got := playFrames(t, ways["through the gateway"], frames, early); got != want {
				t.Errorf("%s, early: %v:\n got %.300q\nwant %.300q", name, early, got, want)
			}
			<-closed
		}
	}
}

// playFrames sends frames and returns everything that the server sends back.
func playFrames(t *testing.T, address, frames string, early bool) string {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	const handshake = "GET /echo HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
	if early {
		io.WriteString(conn, handshake+frames)
	} else {
		io.WriteString(conn, handshake)
	}
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, nil)
	if err != nil || response.StatusCode != 101 {
		t.Fatalf("%v, %v", response, err)
	}
	if !early {
		io.WriteString(conn, frames)
	}
	conn.(*net.TCPConn).CloseWrite()
	answer, err := io.ReadAll(in)
	if errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%q: the connection stays open after %q", frames, answer)
	}
	return string(answer)
}

// When the gateway shuts down, WebSockets stay open for the grace period. Then they are closed with status 1001
// (going away).
func TestWebSocketsCloseOnShutdown(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	to, closed := gatewaytest.SocketServer(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/ws", gatewaytest.Route("/{**r}", to))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http1.Server{Handler: f.Gateway}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	var sockets []*websocket.Conn
	for range 10 {
		c, _, err := websocket.Dial(t.Context(), "ws://"+listener.Addr().String()+"/echo", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.CloseNow()
		sockets = append(sockets, c)
	}
	exchange := func() {
		t.Helper()
		for _, c := range sockets {
			if err := c.Write(t.Context(), websocket.MessageText, []byte("hello")); err != nil {
				t.Fatal(err)
			}
			if _, message, err := c.Read(t.Context()); err != nil || string(message) != "hello" {
				t.Fatalf("%q, %v", message, err)
			}
		}
	}
	exchange()
	grace, end := context.WithCancel(t.Context())
	defer end()
	down := make(chan error, 1)
	go func() { down <- server.Shutdown(grace) }()
	if err := <-served; err != nil { // the listener is closed
		t.Error(err)
	}
	exchange()
	end()
	var told sync.WaitGroup
	for _, c := range sockets {
		told.Go(func() {
			_, _, err := c.Read(t.Context())
			if websocket.CloseStatus(err) != websocket.StatusGoingAway {
				t.Errorf("the client sees %v", err)
			}
		})
	}
	told.Wait()
	if err := <-down; err != nil {
		t.Error(err)
	}
	for range sockets {
		select {
		case <-closed:
		case <-time.After(gatewaytest.WaitTimeout):
			t.Fatal("a connection to a backend stays open")
		}
	}
}

// A WebSocket may be silent for the idleTimeout of its route. If the route has none, the idleTimeout in
// gateway/config/timeouts applies.
func TestWebSocketIsIdle(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	backend, closed := gatewaytest.SocketServer(t)
	f := gatewaytest.Start(t, "")
	for _, row := range []struct{ name, route, section string }{
		{"of the route", `,"idleTimeout":"30ms"`, `{"idleTimeout":"1h"}`},
		{"of the section", "", `{"idleTimeout":"30ms"}`},
	} {
		f.Put("gateway/config/timeouts", row.section)
		f.Put("gateway/routes/ws", fmt.Sprintf(`{"path":"/{**r}","backends":[%q]%s}`, backend, row.route))
		c, _, err := websocket.Dial(t.Context(), "ws://"+f.Address+"/echo", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.CloseNow()
		select {
		case <-closed:
		case <-time.After(gatewaytest.WaitTimeout):
			t.Errorf("%s: a silent WebSocket is still open", row.name)
		}
	}
}
