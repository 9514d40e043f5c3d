//go:build !portable

package http1_test

import (
	"bytes"
	"crypto/tls"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

// Requests that arrive together wait inside crypto/tls, where no event reports them. One of the bursts crosses the
// request at which the connection joins a loop.
func TestBufferedRecordsAroundLoops(t *testing.T) {
	p := newLoopProxy(t, loopOptions{secure: true})
	for before := range 12 {
		c := dial(t, p.address)
		raw := &heldConn{Conn: c.Conn}
		c.Conn = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
		c.in.Reset(c.Conn)
		for range before + 1 {
			c.inLoop()
		}
		burst := new(bytes.Buffer)
		raw.held = burst
		for i := range 3 {
			c.send(get("/" + itoa(i)))
		}
		if _, err := raw.Conn.Write(burst.Bytes()); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			c.mustReceive("/" + itoa(i))
		}
	}
}

// A client that reads nothing fills its socket with small responses. The loop still serves others, and no byte is lost.
func TestFullSocketDoesNotBlockLoop(t *testing.T) {
	for _, size := range []int{10 << 10, 60 << 10} {
		withAndWithoutTLS(t, itoa(size), func(t *testing.T, secure bool) {
			want, counted, arrived := strings.Repeat("0123456789abcde\n", size/16), make(chan int64, 1), make(chan struct{}, 1)
			p := newLoopProxy(t, loopOptions{secure: secure, step: onSpecial(func(x *exchange.Exchange) {
				body := countedBody{bytes.NewBufferString(want), counted}
				x.Response.Status, x.Response.ContentLength, x.Response.Body = 200, int64(size), body
				x.OnFinish(body)
				arrived <- struct{}{}
			})})
			c, other := p.joined(), p.joined()
			finishes := func() bool {
				for range 64 { // each is a round of the loop, and a response needs one for each record
					select {
					case <-counted:
						return true
					default:
						other.inLoop()
					}
				}
				return false
			}
			sent := 0
			for more := true; more; more = finishes() {
				c.send(get("/special"))
				sent++
				testutil.Receive(t, "request", arrived)
			}
			for range sent {
				c.mustReceive(want)
			}
		})
	}
}
