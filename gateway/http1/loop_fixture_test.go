package http1_test

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

const loopsVariable = "GRAPEVINE_HTTP1_LOOPS"

// loopProxy is a cooperative server with an upstream. The header In-Loop of each response tells whether the request
// was still in a loop after its round trip. The request's header Timeout sets the time limit for that.
type loopProxy struct {
	*http1.Server
	t        *testing.T
	address  string
	secure   bool
	upstream *http1.Upstream
}

// loopOptions configure a loopProxy. The zero value works.
type loopOptions struct {
	loops  int  // 0: one, so that a request that blocks it stops all others
	secure bool // clients use TLS
	// step runs before the round trip, which is skipped if step responds.
	step exchange.HandlerFunc
	// special answers the requests for /special at the destination, after their head. Other requests get their path
	// and their body back.
	special func(c *visit)
	// configure changes the server before it starts. The default is NeverPause.
	configure func(s *http1.Server)
}

func newLoopProxy(t *testing.T, o loopOptions) *loopProxy {
	t.Helper()
	t.Setenv(loopsVariable, "")
	before := runtime.GOMAXPROCS(max(o.loops, 1))
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	p := &loopProxy{t: t, secure: o.secure}
	p.upstream = http1.NewUpstream(serveRaw(t, o.answer).origin(), http1.UpstreamOptions{})
	t.Cleanup(p.upstream.Close)
	p.Server = &http1.Server{Cooperative: true, HeadTimeout: waitTimeout, Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		if o.step != nil {
			o.step(x)
		}
		if x.Response.Status == 0 {
			p.forward(x)
		}
		x.Response.Fields.Add("In-Loop", strconv.AppendBool(nil, http1.RunsInLoop(x)))
	})}
	if o.configure == nil {
		o.configure = (*http1.Server).NeverPause
	}
	o.configure(p.Server)
	p.LoopAtAnyRate()
	if o.secure {
		p.address = listenTLS(t, p.Server)
	} else {
		p.address = listen(t, p.Server)
	}
	return p
}

// withAndWithoutTLS runs a test twice.
func withAndWithoutTLS(t *testing.T, name string, test func(t *testing.T, secure bool)) {
	t.Run(name, func(t *testing.T) { test(t, false) })
	t.Run(name+" with TLS", func(t *testing.T) { test(t, true) })
}

func (p *loopProxy) dial() *client {
	p.t.Helper()
	c := dial(p.t, p.address)
	if p.secure {
		c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true})
		c.in.Reset(c.Conn)
	}
	return c
}

func (o loopOptions) answer(c *visit) {
	for r, err := http.ReadRequest(c.in); err == nil; r, err = http.ReadRequest(c.in) {
		if r.URL.Path == "/special" {
			o.special(c)
			return
		}
		body, _ := io.ReadAll(r.Body)
		c.say(fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s%s", len(r.URL.Path)+len(body), r.URL.Path, body))
	}
}

func (p *loopProxy) forward(x *exchange.Exchange) {
	timeout, _ := time.ParseDuration(string(x.Request.Fields.Get("Timeout")))
	if err := p.upstream.RoundTrip(x, exchange.Bounds{Timeout: cmp.Or(timeout, time.Hour), Idle: time.Hour, Connect: time.Hour}); err != nil {
		text(x, failed(err))
	}
}

// joined returns a client whose connection is in a loop.
func (p *loopProxy) joined() *client {
	p.t.Helper()
	c := p.dial()
	for !c.inLoop() { // the client's deadline ends this
	}
	return c
}

// inLoop sends a request, and reports whether a loop has served it.
func (c *client) inLoop() bool {
	c.Helper()
	c.send(get("/a"))
	return c.mustReceive("/a")
}

// mustReceive reads a response with this body, and reports whether a loop has served it.
func (c *client) mustReceive(want string) (inLoop bool) {
	c.Helper()
	response, body := c.receive("GET")
	if body != want {
		c.Fatalf("got %.200q, want %.200q", body, want)
	}
	return response.Header.Get("In-Loop") == "true"
}

func get(path string, fields ...string) string {
	return "GET " + path + " HTTP/1.1\r\n" + host + strings.Join(append(fields, "\r\n"), "\r\n")
}

func post(path, body string) string {
	return "POST " + path + " HTTP/1.1\r\n" + host + "Content-Length: " + itoa(len(body)) + "\r\n\r\n" + body
}

// onSpecial returns a step that only runs for the path /special.
func onSpecial(step exchange.HandlerFunc) exchange.HandlerFunc {
	return func(x *exchange.Exchange) {
		if string(x.Request.Target) == "/special" {
			step(x)
		}
	}
}
