//go:build !portable

package http1_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/testing/testutil"
)

func TestHostileResponsesInLoop(t *testing.T) {
	for _, row := range hostileResponses() {
		t.Run(row.name, func(t *testing.T) {
			var upstream atomic.Pointer[http1.Upstream]
			got := make(chan string, 1)
			p := newLoopProxy(t, loopOptions{
				step: onSpecial(func(x *exchange.Exchange) {
					x.Interim = nil
					got <- outcome(upstream.Load(), x, wide)
					x.DropResponse()
					x.Response.Status = 204
				}),
				special: func(c *visit) {
					if c.say(row.bytes); !row.closes {
						c.untilClosed()
					}
				},
			})
			upstream.Store(p.upstream)
			c := p.joined()
			c.send(get("/special"))
			expect(t, row.rfc, testutil.Receive(t, "outcome", got), row.want)
			c.mustReceive("")
			c.inLoop() // nothing of the hostile response reaches the next request
		})
	}
}

// Data that arrives on an idle link never reaches a client.
func TestUnsolicitedResponseInLoop(t *testing.T) {
	for want, request := range map[string]string{"/b": get("/b"), "/bbody": post("/b", "body")} {
		visits := make(chan *visit, 1)
		p := newLoopProxy(t, loopOptions{special: func(c *visit) {
			c.say(helloOK)
			visits <- c
			c.untilClosed()
		}})
		c := p.joined()
		c.send(get("/special"))
		c.mustReceive("hello")
		testutil.Receive(t, "visit", visits).say(strings.Replace(helloOK, "hello", "wrong", 1))
		awaitReadable(t, p.upstream.OnlyLink())
		c.send(request)
		c.mustReceive(want)
	}
}

// If a reused link ends without a response, a GET is sent once more, and a POST is not.
func TestRepeatsInLoop(t *testing.T) {
	for request, want := range map[string]int32{get("/special"): 2, post("/special", "body"): 1} {
		var got atomic.Int32
		c := newLoopProxy(t, loopOptions{special: func(*visit) { got.Add(1) }}).joined()
		c.send(request)
		if c.mustReceive("exchange: EOF"); got.Load() != want {
			t.Errorf("%.4s was sent %d times, want %d", request, got.Load(), want)
		}
	}
}

func TestWaitsForResponsesInLoopEnd(t *testing.T) {
	testutil.Extended(t)
	for _, timeout := range []string{"50ms", "5s"} { // enforced by a timer, and by the sweeper
		t.Run(timeout, func(t *testing.T) {
			c := newLoopProxy(t, loopOptions{special: (*visit).untilClosed}).joined()
			c.send(get("/special", "Timeout: "+timeout))
			c.mustReceive("timeout: " + exchange.ErrTimeout.Error())
		})
	}
	t.Run("client leaves", func(t *testing.T) {
		arrived := make(chan struct{})
		p := newLoopProxy(t, loopOptions{special: func(c *visit) {
			close(arrived)
			c.untilClosed()
		}})
		c := p.joined()
		c.send(get("/special"))
		testutil.Receive(t, "request", arrived)
		c.Close()
		awaitCount(t, "connections", p.Connections, 0)
	})
}

// A head that is larger than the socket's buffer is sent completely, in both directions.
func TestPartialWritesInLoop(t *testing.T) {
	large := []byte(strings.Repeat("x", 16<<20))
	t.Run("request", func(t *testing.T) {
		arrived, resume := make(chan struct{}), make(chan struct{})
		p := newLoopProxy(t, loopOptions{
			step: func(x *exchange.Exchange) {
				if x.Request.Fields.Has("Large") {
					x.Request.Fields.Set("Large", large)
				}
			},
			special: func(c *visit) {
				c.say(helloOK)
				c.in.Peek(1)
				close(arrived)
				<-resume
				if strings.Contains(c.head(), "Large: "+string(large)+"\r\n") {
					c.say(helloOK)
				}
			},
		})
		c := p.joined()
		c.send(get("/special"))
		c.mustReceive("hello")
		c.send(get("/a", "Large: x"))
		testutil.Receive(t, "request", arrived)
		p.joined()
		close(resume)
		c.mustReceive("hello")
	})
	t.Run("response", func(t *testing.T) {
		p := newLoopProxy(t, loopOptions{step: onSpecial(func(x *exchange.Exchange) {
			x.Response.Status = 204
			x.Response.Fields.Add("Large", large)
		})})
		c := p.joined()
		c.send(get("/special"))
		p.joined()
		if response, _ := c.receive("GET"); response.Header.Get("Large") != string(large) {
			t.Errorf("got %d bytes, want %d", len(response.Header.Get("Large")), len(large))
		}
	})
}
