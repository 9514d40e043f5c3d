package http2_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
)

var postHead = with(get, ":method: POST")

// gRPC sends a PING for each message that it receives, and others to keep an idle call alive.
func TestPingsOfLongStreamsAreNoFlood(t *testing.T) {
	for name, before := range map[string]func(c *client){
		"messages": func(c *client) {
			c.data(1, false, "a")
			c.expect(`1: "a"`)
		},
		"keep-alive": func(*client) { time.Sleep(1100 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, newServer(func(x *exchange.Exchange) { stream(x, x.Request.Body) }), func(c *client) {
				c.request(1, false, postHead...)
				c.expect("1: 200")
				c.raw(strings.Repeat(frame(0x42, 0, 0, ""), 9990)) // almost as many useless frames as are allowed
				for range 50 {
					before(c)
					c.must(c.framer.WritePing(false, [8]byte([]byte("12345678"))))
					c.expect(`ping "12345678" end`)
				}
			})
		})
	}
}

func TestUnreadBodiesDontStopOtherStreams(t *testing.T) {
	inMemory(t, newServer(func(x *exchange.Exchange) {
		if string(x.Request.Target) == "/unread" {
			<-x.Context().Done()
			return
		}
		echo(x)
	}), func(c *client) {
		const streamWindow, size = 256 << 10, 16 << 10
		window := streamWindow // of the connection
		send := func(id uint32, end bool, text string) {
			for window < len(text) {
				f, err := c.framer.ReadFrame()
				c.must(err)
				if update, ok := f.(*xhttp2.WindowUpdateFrame); !ok || update.StreamID != 0 {
					t.Fatalf("got %v, want a window update for the connection", f)
				} else {
					window += int(update.Increment)
				}
			}
			window -= len(text)
			c.data(id, end, text)
		}
		for id := uint32(1); id < 9; id += 2 {
			c.request(id, false, with(postHead, ":path: /unread")...)
			for range streamWindow / size {
				send(id, false, strings.Repeat("x", size))
			}
		}
		c.request(9, false, postHead...)
		send(9, true, "a")
		c.expect("9: 200", `9: "POST /\na" end`)
	})
}

func TestRequestThatEndsWithAnEmptyFrame(t *testing.T) {
	for name, row := range map[string]struct {
		pause time.Duration
		data  string
		want  string
	}{
		"no body":   {500 * time.Millisecond, "", "false"},
		"body":      {500 * time.Millisecond, "a", "true"},
		"late body": {2 * time.Second, "a", "true"},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, newServer(func(x *exchange.Exchange) {
				if text(x, fmt.Sprint(x.Request.Body != nil)); x.Request.Body != nil {
					if body, err := io.ReadAll(x.Request.Body); string(body) != row.data || err != nil {
						t.Errorf("the body is %q, %v", body, err)
					}
				}
			}), func(c *client) {
				c.request(1, false, get...)
				time.Sleep(row.pause)
				c.data(1, true, row.data)
				c.expect("1: 200", fmt.Sprintf("1: %q end", row.want))
			})
		})
	}
}

func TestHandlerExtendsTheBodyTimeout(t *testing.T) {
	inMemory(t, newServer(func(x *exchange.Exchange) {
		x.Request.BodyTimeout = time.Hour
		echo(x)
	}), func(c *client) {
		c.request(1, false, postHead...)
		if after := elapsed(func() { c.expect("1: 400") }); after != time.Hour {
			t.Error("the read ended after", after)
		}
	})
}

func TestErrorsOfTheServerAreGRPCStatuses(t *testing.T) {
	s := newServer(func(x *exchange.Exchange) {
		if string(x.Request.Target) == "/panic" {
			panic("on purpose")
		}
		x.Response.Status = 102
	})
	s.Refuse = func(x *exchange.Exchange, p exchange.Problem) {
		x.Fail(p)
		failure.AnswerGRPC(x)
	}
	inMemory(t, s, func(c *client) {
		for i, path := range []string{"/panic", "/invalid", "/" + strings.Repeat("x", 70_000)} {
			id := uint32(2*i + 1)
			c.request(id, true, append(with(postHead, ":path: "+path), "content-type: application/grpc")...)
			c.expect(fmt.Sprint(id, ": 200 end"))
		}
	})
}
