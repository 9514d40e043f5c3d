package http2_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
	"grapevine/gateway/stdhttp"
)

// pipeliner is an HTTP/2 client for benchmarks. It sends requests on one connection and counts the responses,
// without allocating memory.
type pipeliner struct {
	testing.TB
	conn net.Conn
	in   *bufio.Reader
	id   uint32
	out  []byte
}

func newPipeliner(t testing.TB, address string) *pipeliner {
	c := dial(t, address, xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1<<31 - 1})
	c.must(c.framer.WriteWindowUpdate(0, 1<<31-1-65535))
	c.request(1, true, with(get, "user-agent: bench", "accept: */*")...) // adds the fields to the server's dynamic table
	for range 2 {
		c.next()
	}
	return &pipeliner{TB: t, conn: c.conn, in: bufio.NewReaderSize(c.conn, 64<<10), id: 1}
}

// ask sends n requests and waits for their responses.
func (p *pipeliner) ask(n int) {
	p.out = p.out[:0]
	for range n {
		p.id += 2
		id := p.id
		// The header block refers to GET, http and / in the static table, and to the three fields of the first
		// request in the dynamic table. The field that was added last has index 62.
		p.out = append(p.out, 0, 0, 6, 1, 5, byte(id>>24), byte(id>>16), byte(id>>8), byte(id), 0x82, 0x86, 0x84, 0xc0, 0xbf, 0xbe)
	}
	if _, err := p.conn.Write(p.out); err != nil {
		p.Fatal(err)
	}
	for ended := 0; ended < n; {
		head, err := p.in.Peek(9)
		if err != nil {
			p.Fatal(err)
		}
		if head[3] <= 1 && head[4]&1 == 1 {
			ended++
		}
		if head[3] == 3 || head[3] == 7 {
			p.Fatalf("got %q", head)
		}
		if _, err := p.in.Discard(9 + int(head[1])<<8 + int(head[2])); err != nil {
			p.Fatal(err)
		}
	}
}

var hundred = make([]byte, 100)

// fixed is a response body in memory.
type fixed struct{ rest []byte }

func (f *fixed) Buffered() []byte { return f.rest }
func (f *fixed) Discard(n int)    { f.rest = f.rest[n:] }
func (f *fixed) Close() error     { return nil }

func (f *fixed) Read(p []byte) (int, error) {
	if len(f.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, f.rest)
	f.Discard(n)
	return n, nil
}

func respondFixed(x *exchange.Exchange) {
	x.Response.Status = 200
	x.Response.Body, x.Response.ContentLength = &fixed{hundred}, 100
}

func BenchmarkServe(b *testing.B) {
	handler := exchange.HandlerFunc(respondFixed)
	servers := map[string]func(b *testing.B) string{
		"own": func(b *testing.B) string { return listen(b, &http2.Server{Handler: handler}) },
		"go": func(b *testing.B) string {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			protocols := new(http.Protocols)
			protocols.SetUnencryptedHTTP2(true)
			s := &http.Server{Handler: stdhttp.Adapter{Handler: handler}, Protocols: protocols}
			go s.Serve(l)
			b.Cleanup(func() { s.Close() })
			return l.Addr().String()
		},
	}
	for _, name := range []string{"own", "go"} {
		for streams, label := range map[int]string{1: "1stream", 50: "50streams"} {
			b.Run(name+"/"+label, func(b *testing.B) {
				p := newPipeliner(b, servers[name](b))
				b.ReportAllocs()
				for done := 0; done < b.N; done += streams {
					p.ask(streams)
				}
			})
		}
	}
}

// The server allocates nothing for a request whose fields are in the dynamic table. The handler reuses the memory of
// the response's body, because the test also counts the handler's allocations.
func TestServingAllocatesNothing(t *testing.T) {
	if underRace {
		t.Skip("the race detector allocates, and empties pools")
	}
	var body fixed
	p := newPipeliner(t, serve(t, func(x *exchange.Exchange) {
		body.rest = hundred
		x.Response.Status = 200
		x.Response.Body, x.Response.ContentLength = &body, 100
	}))
	if n := testing.AllocsPerRun(1000, func() { p.ask(1) }); n > 0 {
		t.Errorf("%v allocations for each request", n)
	}
}
