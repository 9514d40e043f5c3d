//go:build !portable

package http1_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/testing/testutil"
)

// The other tests of the package, with the hostile requests, also pass if each connection begins in a loop.
func TestAllTestsWithLoops(t *testing.T) {
	// Those that count allocations or parked connections would see the loops. Spliced bodies take long, outside any loop.
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.skip", "Loop|AllocatesNothing|Park|SplicedBody")
	cmd.Env = append(os.Environ(), loopsVariable+"=always")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestWhenConnectionsJoinLoops(t *testing.T) {
	in, out := func(n int) string { return strings.Repeat("L", n) }, func(n int) string { return strings.Repeat(".", n) }
	for _, row := range []struct {
		name, variable string
		cooperative    bool
		blocking       []int  // the requests that block
		want           string // L: in a loop
	}{
		{"short stay", "", true, []int{10}, out(8) + in(2) + out(1+32) + in(1)},
		{"long stay", "", true, []int{10, 243}, out(8) + in(2) + out(1+32) + in(200) + out(1+8) + in(1)},
		{"frequent waits", "", true, []int{7, 15}, out(16+8) + in(1)},
		{"not cooperative", "", false, nil, out(20)},
		{"off", "off", true, nil, out(20)},
		{"always", "always", false, []int{3}, in(3) + out(2) + in(1)},
	} {
		t.Run(row.name, func(t *testing.T) {
			p := newLoopProxy(t, loopOptions{
				step: func(x *exchange.Exchange) {
					if x.Response.Status = 204; string(x.Request.Target) == "/true" {
						exchange.WillBlock(x.Context())
					}
				},
				configure: func(s *http1.Server) {
					t.Setenv(loopsVariable, row.variable)
					s.Cooperative = row.cooperative
					s.NeverPause()
				},
			})
			c, got := dial(t, p.address), ""
			for i := range len(row.want) {
				c.send(get(fmt.Sprint("/", slices.Contains(row.blocking, i))))
				got += map[bool]string{true: "L", false: "."}[c.mustReceive("")]
			}
			expect(t, "requests", got, row.want)
		})
	}
}

func TestLoopsAreOnlyUsedUnderLoad(t *testing.T) {
	p := newLoopProxy(t, loopOptions{})
	c := p.joined()
	for _, row := range []struct {
		rates []int
		want  bool
	}{
		{[]int{2000, 2000, 3500, 2000, 2000}, true},
		{[]int{0, 0, 0, 0}, true},
		{[]int{2000, 0, 2000, 2000}, false},
		{[]int{3500, 3500}, false},
		{[]int{4000}, true},
	} {
		p.CountRounds(row.rates...)
		for range 64 { // enough to leave, or to join again
			c.inLoop()
		}
		if got := c.inLoop(); got != row.want {
			t.Errorf("after %v requests a second: in a loop: %v, want %v", row.rates, got, row.want)
		}
	}
}

func TestInvalidLoopsVariable(t *testing.T) {
	t.Setenv(loopsVariable, "no")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "error", fmt.Sprint(new(http1.Server).Serve(l)),
		`environment variable GRAPEVINE_HTTP1_LOOPS is "no": set it to "off" or "always", or leave it empty`)
}

// While a request waits, its loop serves other clients. The request is completed afterwards.
func TestWaitsDoNotBlockLoop(t *testing.T) {
	large := numbers(16 << 20)
	ok := func(body string) string {
		return "HTTP/1.1 200 OK\r\nContent-Length: " + itoa(len(body)) + "\r\n\r\n" + body
	}
	for _, row := range []struct {
		name              string
		request, response string // "|" marks where the sender pauses
		want              string
	}{
		{"request head", "GET /special HTTP/1.1\r\n|" + host + "\r\n", helloOK, "hello"},
		{"request body", strings.Replace(post("/a", "xy"), "xy", "x|y", 1), "", "/axy"},
		{"pipelined request", get("/a") + "GET /|", "", "/a"},
		{"response", get("/special"), "|" + helloOK, "hello"},
		{"response head", get("/special"), strings.Replace(helloOK, "OK", "O|K", 1), "hello"},
		{"response body", get("/special"), strings.Replace(helloOK, "ll", "l|l", 1), "hello"},
		{"chunks", get("/special"), "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n|" + chunks("hello", 2), "hello"},
		{"spliced body", get("/special"), strings.Replace(ok(large), "\r\n\r\n", "\r\n\r\n|", 1), large},
		{"slow client", get("/special"), ok(large), large},
	} {
		withAndWithoutTLS(t, row.name, func(t *testing.T, secure bool) {
			arrived, resume := make(chan struct{}), make(chan struct{})
			p := newLoopProxy(t, loopOptions{secure: secure, special: func(c *visit) {
				first, rest, _ := strings.Cut(row.response, "|")
				close(arrived)
				c.say(first)
				select {
				case <-resume:
					c.say(rest)
				case <-t.Context().Done():
				}
			}})
			c := p.joined()
			first, rest, _ := strings.Cut(row.request, "|")
			if c.send(first); rest == "" && row.response != "" {
				testutil.Receive(t, "request", arrived) // so that the other client doesn't take the idle link
			}
			p.joined()
			close(resume)
			c.send(rest)
			c.mustReceive(row.want)
		})
	}
}

func TestHandlersDoNotBlockLoop(t *testing.T) {
	for name, row := range map[string]struct {
		step      func(x *exchange.Exchange, body io.Reader)
		configure func(*http1.Server)
	}{
		"announced": {step: func(x *exchange.Exchange, body io.Reader) {
			exchange.WillBlock(x.Context())
			respondWithAll(x, body)
		}},
		"not announced": {respondWithAll, func(*http1.Server) {}},
		"own body":      {step: stream},
	} {
		t.Run(name, func(t *testing.T) {
			body, writer := io.Pipe()
			defer writer.Close()
			p := newLoopProxy(t, loopOptions{step: onSpecial(func(x *exchange.Exchange) { row.step(x, body) }), configure: row.configure})
			c := p.joined()
			c.send(get("/special"))
			io.WriteString(writer, "hello")
			p.joined()
			writer.Close()
			c.mustReceive("hello")
		})
	}
}

func respondWithAll(x *exchange.Exchange, body io.Reader) {
	all, _ := io.ReadAll(body)
	text(x, string(all))
}

func TestConnectionsInLoopsEnd(t *testing.T) {
	for name, end := range map[string]func(p *loopProxy, c *client){
		"idle timeout":  func(p *loopProxy, _ *client) { p.ExpireReads() },
		"Close":         func(p *loopProxy, _ *client) { p.Close() },
		"Shutdown":      func(p *loopProxy, _ *client) { p.Shutdown(t.Context()) },
		"client leaves": func(_ *loopProxy, c *client) { c.Conn.(interface{ CloseWrite() error }).CloseWrite() },
		"last request": func(_ *loopProxy, c *client) {
			c.send(get("/a", "Connection: close"))
			c.mustReceive("/a")
		},
		"hook panics": func(_ *loopProxy, c *client) {
			c.send(get("/special"))
			c.mustReceive("")
		},
	} {
		withAndWithoutTLS(t, name, func(t *testing.T, secure bool) {
			p := newLoopProxy(t, loopOptions{secure: secure, step: onSpecial(func(x *exchange.Exchange) {
				x.Response.Status = 204
				x.OnFinish(panicHook{})
			})})
			c := p.joined()
			awaitCount(t, "connections in loops", p.InLoops, 1)
			end(p, c)
			c.mustEnd()
			awaitCount(t, "connections", p.Connections, 0)
		})
	}
}

// A loop doesn't notice a short idle timeout, so the connection must leave it.
func TestShortIdleTimeoutInLoop(t *testing.T) {
	var timeout atomic.Int64
	timeout.Store(int64(time.Hour))
	c := newLoopProxy(t, loopOptions{
		step:    onSpecial(func(*exchange.Exchange) { timeout.Store(int64(time.Millisecond)) }),
		special: func(c *visit) { c.say(helloOK) },
		configure: func(s *http1.Server) {
			s.KeepAlive = func() time.Duration { return time.Duration(timeout.Load()) }
			s.NeverPause()
		},
	}).joined()
	c.send(get("/special"))
	c.mustReceive("hello")
	c.mustEnd()
}

// Each client gets its own responses, while connections and links move between loops and goroutines.
func TestMixedRequestsInLoops(t *testing.T) { withAndWithoutTLS(t, "clients", testMixedRequests) }

func testMixedRequests(t *testing.T, secure bool) {
	p := newLoopProxy(t, loopOptions{loops: 4, secure: secure})
	var clients sync.WaitGroup
	var inLoop atomic.Int32
	for id := range 50 {
		c, random := p.dial(), rand.New(rand.NewPCG(1, uint64(id)))
		clients.Go(func() {
			for i := range 100 {
				path, body := fmt.Sprintf("/%d/%d", id, i), ""
				switch kind := random.IntN(40); {
				case kind == 0:
					c.send(get("/first") + get(path))
					c.mustReceive("/first")
				case kind < 10:
					body = strings.Repeat(path, 10_000/(kind*kind*kind*kind))
					c.send(post(path, body))
				default:
					c.send(get(path))
				}
				if c.mustReceive(path + body) {
					inLoop.Add(1)
				}
			}
		})
	}
	if clients.Wait(); inLoop.Load() == 0 {
		t.Error("no request was served in a loop")
	}
}

// countedBody is a body in memory that reports how many of its bytes were sent.
type countedBody struct {
	*bytes.Buffer
	sent chan int64
}

func (b countedBody) Buffered() []byte { return b.Bytes() }
func (b countedBody) Discard(n int)    { b.Next(n) }
func (countedBody) Close() error       { return nil }

func (b countedBody) Finished(x *exchange.Exchange, _ error) { b.sent <- x.BytesOut }

// The larger body doesn't fit into the socket, so a goroutine sends the rest.
func TestBodyInMemoryInAndOutsideLoops(t *testing.T) {
	for _, size := range []int{20 << 10, 16 << 20} {
		want, counted := strings.Repeat("0123456789abcde\n", size/16), make(chan int64, 1)
		p := newLoopProxy(t, loopOptions{step: onSpecial(func(x *exchange.Exchange) {
			body := countedBody{bytes.NewBufferString(want), counted}
			x.Response.Status, x.Response.ContentLength, x.Response.Body = 200, int64(size), body
			x.OnFinish(body)
		})})
		for _, c := range []*client{dial(t, p.address), p.joined()} {
			c.send(get("/special"))
			c.mustReceive(want)
			expect(t, "counted bytes", fmt.Sprint(<-counted), fmt.Sprint(size))
			c.inLoop()
		}
	}
}

type panicHook struct{}

func (panicHook) Finished(*exchange.Exchange, error) { panic("on purpose") }
