package http1_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

// A destination that receives Expect decides by the head alone whether it gets the body.
func TestExpectIsForwarded(t *testing.T) {
	const continues = "HTTP/1.1 100 Continue\r\n\r\n"
	for _, row := range []struct {
		name     string
		says     string // the destination's response to the head
		wait     time.Duration
		sends    bool
		want     string
		atOnce   bool // the client sends the body without waiting
		expected bool // the destination receives Expect
	}{
		{name: "refused", says: "HTTP/1.1 413 Too Much\r\nContent-Length: 2\r\n\r\nno", wait: 4 * time.Second, want: "413 no", expected: true},
		{name: "wanted", says: continues, wait: 4 * time.Second, sends: true, want: "200 hello", expected: true},
		{name: "silent", wait: time.Millisecond, sends: true, want: "200 hello", expected: true},
		{name: "not asked", sends: true, want: "200 hello"},
		{name: "sent at once", wait: 4 * time.Second, atOnce: true, want: "200 hello"},
	} {
		t.Run(row.name, func(t *testing.T) {
			heads := make(chan string, 2)
			d := serveRaw(t, func(c *visit) {
				heads <- c.head()
				c.say(row.says)
				body := make([]byte, 5)
				if _, err := io.ReadFull(c.in, body); err == nil {
					c.say("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n" + string(body))
				}
				c.untilClosed()
			})
			u, bounds := newUpstream(t, d), wide
			bounds.Continue = row.wait
			c := dial(t, serve(t, func(x *exchange.Exchange) {
				x.Request.Fields.Del("Expect")
				if err := u.RoundTrip(x, bounds); err != nil {
					t.Error(err)
				}
			}))
			request := "PUT / HTTP/1.1\r\n" + host + "Content-Length: 5\r\nExpect: 100-continue\r\n\r\n"
			if row.atOnce {
				request += "hello"
			}
			c.send(request)
			if row.sends {
				c.expect(continues)
				c.send("hello")
			}
			response, body := c.receive("PUT")
			expect(t, "answer", response.Status[:4]+body, row.want)
			if got := strings.Contains(testutil.Receive(t, "head", heads), "Expect: 100-continue\r\n"); got != row.expected {
				t.Errorf("the destination received Expect: %v", got)
			}
			if row.want != "200 hello" {
				c.mustEnd() // the body may still follow, so the connection can't be reused
				if all, _ := u.Links(); all != 0 {
					t.Errorf("%d connections to the destination wait for a body", all)
				}
			}
			if response.StatusCode == http.StatusContinue {
				t.Error("the client received a second 100")
			}
		})
	}
}
