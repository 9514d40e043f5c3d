package http2_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/internal/testing/badhttp"
)

// client is an HTTP/2 client for tests. It sends and receives single frames.
type client struct {
	testing.TB
	conn   net.Conn
	framer *xhttp2.Framer
	block  bytes.Buffer
	encode *hpack.Encoder
	fields []hpack.HeaderField // of the last request, if it plays a destination
}

// dial connects to a server and exchanges settings.
func dial(t testing.TB, address string, settings ...xhttp2.Setting) *client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	return begin(t, conn, settings...)
}

// begin sends the connection preface and the settings, and waits until the server has acknowledged the settings.
func begin(t testing.TB, conn net.Conn, settings ...xhttp2.Setting) *client {
	t.Helper()
	t.Cleanup(func() { conn.Close() })
	c := &client{TB: t, conn: conn, framer: xhttp2.NewFramer(conn, conn)}
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.AllowIllegalWrites = true
	c.encode = hpack.NewEncoder(&c.block)
	c.raw(xhttp2.ClientPreface)
	c.must(c.framer.WriteSettings(settings...))
	for { // skips the server's settings and window update
		frame, err := c.framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if settings, ok := frame.(*xhttp2.SettingsFrame); ok && settings.IsAck() {
			return c
		}
	}
}

func (c *client) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *client) raw(text string) {
	c.Helper()
	_, err := io.WriteString(c.conn, text)
	c.must(err)
}

// encodeFields returns a header block with fields such as "name: value".
func (c *client) encodeFields(fields ...string) []byte {
	c.block.Reset()
	for _, field := range fields {
		name, value, _ := strings.Cut(field[1:], ": ")
		c.must(c.encode.WriteField(hpack.HeaderField{Name: field[:1] + name, Value: value}))
	}
	return c.block.Bytes()
}

// get contains the pseudo-header fields of a valid GET request. with returns a changed copy of a list of fields,
// see hostile.With.
var get, with = badhttp.Get(), badhttp.With

// request sends the header fields of a request, or its trailers. If end is true, they end the client's side of the
// stream.
func (c *client) request(id uint32, end bool, fields ...string) {
	c.Helper()
	c.writeBlock(id, end, c.encodeFields(fields...))
}

// writeBlock sends a header block in a HEADERS frame. If the block is longer than 16 KiB, CONTINUATION frames
// contain the rest.
func (c *client) writeBlock(id uint32, end bool, block []byte) {
	c.Helper()
	const most = 16 << 10
	n := min(len(block), most)
	c.must(c.framer.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: id, BlockFragment: block[:n], EndStream: end, EndHeaders: n == len(block)}))
	for block = block[n:]; len(block) > 0; block = block[n:] {
		n = min(len(block), most)
		c.must(c.framer.WriteContinuation(id, n == len(block), block[:n]))
	}
}

// next returns a description of the next frame, such as "1: 200" for the response on stream 1. It skips window
// updates and settings. If the connection has ended, it returns "end".
func (c *client) next() string {
	c.Helper()
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) {
				c.Fatal(err)
			}
			return "end"
		}
		id, end := frame.Header().StreamID, ""
		if frame.Header().Flags.Has(xhttp2.FlagDataEndStream) {
			end = " end"
		}
		switch f := frame.(type) {
		case *xhttp2.MetaHeadersFrame:
			if status := f.PseudoValue("status"); status != "" {
				return fmt.Sprintf("%d: %s%s", id, status, end)
			}
			if method := f.PseudoValue("method"); method != "" {
				c.fields = f.Fields
				return fmt.Sprintf("%d: %s %s%s", id, method, f.PseudoValue("path"), end)
			}
			return fmt.Sprintf("%d: trailers %s%s", id, f.Fields, end)
		case *xhttp2.DataFrame:
			return fmt.Sprintf("%d: %q%s", id, f.Data(), end)
		case *xhttp2.RSTStreamFrame:
			return fmt.Sprintf("%d: %s", id, f.ErrCode)
		case *xhttp2.GoAwayFrame:
			return fmt.Sprintf("goaway %d: %s", f.LastStreamID, f.ErrCode)
		case *xhttp2.PingFrame:
			return fmt.Sprintf("ping %q%s", f.Data[:], end)
		}
	}
}

// expect checks that next returns the wanted descriptions, in this order.
func (c *client) expect(want ...string) {
	c.Helper()
	for i, w := range want {
		if got := c.next(); got != w {
			c.Fatalf("frame %d: got %s, want %s", i+1, got, w)
		}
	}
}
