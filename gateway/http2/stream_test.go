package http2_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
)

// hook is a hook for exchanges. It sends the error of each finished exchange to the channel, or nil if the exchange
// succeeded.
type hook chan error

func (h hook) Finished(_ *exchange.Exchange, err error) { h <- err }

type panicReader struct{}

func (panicReader) Read([]byte) (int, error) { panic("on purpose") }

func TestClientCancels(t *testing.T) {
	waiting, finished := make(chan struct{}), make(hook, 1)
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		x.OnFinish(finished)
		waiting <- struct{}{}
		<-x.Context().Done()
	}))
	c.request(1, true, get...)
	<-waiting
	c.must(c.framer.WriteRSTStream(1, xhttp2.ErrCodeCancel))
	if err := <-finished; err == nil {
		t.Error("a canceled exchange has finished without an error")
	}
	c.request(3, true, get...)
	<-waiting
	c.conn.Close()
	if err := <-finished; err == nil {
		t.Error("the exchange of a client that left has finished without an error")
	}
}

// failing is a body that can't be read to its end. It returns the data of its reader, and then an error.
type failing struct{ io.Reader }

func (f failing) Read(p []byte) (int, error) {
	if n, err := f.Reader.Read(p); err != io.EOF {
		return n, err
	}
	return 0, errors.New("the backend failed")
}

// A client can always detect that a response was cut off.
func TestCutOff(t *testing.T) {
	finished := make(hook, 1)
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		x.OnFinish(finished)
		switch string(x.Request.Target) {
		case "/short":
			text(x, "abc")
			x.Response.ContentLength = 5
		case "/long":
			text(x, "abc")
			x.Response.ContentLength = 2
		case "/stream":
			stream(x, failing{strings.NewReader("abc")})
		case "/before":
			text(x, "abc")
			x.Response.Body = io.NopCloser(failing{strings.NewReader("")})
		case "/field":
			text(x, "abc")
			x.Response.Fields.Add("X", []byte("a\r\nb: c"))
		case "/panic":
			stream(x, panicReader{})
		}
	}))
	for i, test := range []struct {
		path string
		want []string
	}{
		{"/short", []string{"200", `"abc"`, "INTERNAL_ERROR"}},
		{"/long", []string{"502"}},
		{"/stream", []string{"200", `"abc"`, "INTERNAL_ERROR"}},
		{"/panic", []string{"200", "INTERNAL_ERROR"}},
		{"/before", []string{"502"}},
		{"/field", []string{"502"}},
	} {
		id := itoa(2*i+1) + ": "
		c.request(uint32(2*i+1), true, with(get, ":path: "+test.path)...)
		for _, want := range test.want {
			if got := c.next(); got != id+want {
				t.Errorf("%s: got %s, want %s", test.path, got, id+want)
			}
		}
		if test.want[0] == "502" && !strings.HasSuffix(c.next(), " end") {
			t.Errorf("%s: the 502 does not end", test.path)
		}
		if err := <-finished; (err == nil) != (test.want[0] == "502") {
			t.Errorf("%s: finished with %v", test.path, err)
		}
	}
}

func TestTrailers(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		if len(x.Request.Trailers) != 1 || string(x.Request.Trailers[0].Name) != "x-sum" {
			t.Errorf("announced: %s", x.Request.Trailers)
		}
		body, err := io.ReadAll(x.Request.Body)
		if err != nil { // the trailers are invalid
			return
		}
		stream(x, strings.NewReader(string(body)))
		x.Response.Trailers = append(exchange.Fields(nil), x.Request.Trailers...)
		x.Response.Trailers.Add("X-Unset", nil)
	}))
	c.request(1, false, with(get, ":method: POST", "trailer: x-sum, cookie")...)
	c.must(c.framer.WriteData(1, false, []byte("abc")))
	c.request(1, true, "x-sum: 5", "cookie: no", "x-late: 1")
	c.expect("1: 200", `1: "abc"`, `1: trailers [header field "x-sum" = "5" header field "x-late" = "1"] end`)

	c.request(3, false, with(get, ":method: POST", "trailer: x-sum")...)
	c.request(3, false, "x-sum: 5") // trailers must end the stream
	c.expect("3: PROTOCOL_ERROR")
	c.request(5, false, with(get, ":method: POST", "trailer: x-sum")...)
	c.request(5, true, ":path: /b")
	c.expect("5: PROTOCOL_ERROR")
}

func TestLengthMustMatch(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		_, err := io.ReadAll(x.Request.Body)
		if err == nil {
			t.Error("an incomplete body appears complete")
		}
		x.Response.Status = 0
	}))
	c.request(1, false, with(get, ":method: POST", "content-length: 5")...)
	c.must(c.framer.WriteData(1, true, []byte("abcd")))
	c.expect("1: PROTOCOL_ERROR")
	c.request(3, false, with(get, ":method: POST", "content-length: 5")...)
	c.must(c.framer.WriteData(3, false, []byte("abcdef")))
	c.expect("3: PROTOCOL_ERROR")
	c.request(5, false, with(get, ":method: POST", "content-length: 5")...)
	c.request(5, true, "x: trailer")
	c.expect("5: PROTOCOL_ERROR")
}

func TestExpect(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		if !x.Request.Expects {
			t.Error("the expectation is unknown")
		}
		if string(x.Request.Target) == "/no" {
			text(x, "no")
			return
		}
		echo(x)
	}))
	expecting := with(get, ":method: POST", "expect: 100-continue")
	c.request(1, false, expecting...)
	c.expect("1: 100")
	c.must(c.framer.WriteData(1, true, []byte("abc")))
	c.expect("1: 200", `1: "POST /\nabc" end`)
	// The handler responds without reading the body. The client gets the response at once. The server then
	// resets the stream with NO_ERROR, so that the client doesn't send the body.
	c.request(3, false, with(expecting, ":path: /no")...)
	c.expect("3: 200", `3: "no" end`, "3: NO_ERROR")
	// Data that the client had already sent is ignored.
	c.must(c.framer.WriteData(3, true, []byte("abc")))
	c.request(5, false, expecting...)
	c.must(c.framer.WriteData(5, true, []byte("d")))
	got := c.next()
	if got == "5: 100" { // if the handler began to read before the data arrived
		got = c.next()
	}
	if got != "5: 200" {
		t.Error(got)
	}
}

func TestInterim(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		x.Interim(103, exchange.Fields{{Name: []byte("Link"), Value: []byte("</a.css>")}, {Name: []byte("Connection"), Value: []byte("close")}})
		x.Interim(100, nil) // ignored, because the request has no "Expect: 100-continue"
		x.Interim(101, nil)
		text(x, "a")
	}))
	c.request(1, true, get...)
	c.expect("1: 103", "1: 200", `1: "a" end`)
}

func TestWithoutBody(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		text(x, "abc")
		switch string(x.Request.Target) {
		case "/204":
			x.Response.Status = 204
		case "/304":
			x.Response.Status = 304
		case "/none":
			x.Response.Body = nil
		}
	}))
	c.request(1, true, with(get, ":method: HEAD")...)
	c.request(3, true, with(get, ":path: /204")...)
	c.request(5, true, with(get, ":path: /304")...)
	c.request(7, true, with(get, ":path: /none")...)
	want := map[string]bool{"1: 200 end": true, "3: 204 end": true, "5: 304 end": true, "7: 200 end": true}
	for range want {
		if got := c.next(); !want[got] {
			t.Errorf("got %s", got)
		}
	}
}

// A handler can read a request's body again if the body is small and has arrived completely.
func TestRewind(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		first, err := io.ReadAll(x.Request.Body)
		if err != nil {
			t.Error(err)
		}
		rewound := x.Request.Body.(exchange.Rewinder).Rewind()
		second, err := io.ReadAll(x.Request.Body)
		if err != nil {
			t.Error(err)
		}
		if want := string(x.Request.Target) == "/small"; rewound != want || want && (string(second) != string(first) || x.BytesIn != int64(len(first))) {
			t.Errorf("%s: %v, got %d and %d bytes, counted %d", x.Request.Target, rewound, len(first), len(second), x.BytesIn)
		}
		text(x, "a")
	}))
	c.request(1, false, with(get, ":path: /small")...)
	c.must(c.framer.WriteData(1, false, []byte("abc")))
	c.must(c.framer.WriteData(1, true, []byte("def")))
	c.expect("1: 200", `1: "a" end`)
	c.request(3, false, with(get, ":path: /large")...)
	c.must(c.framer.WriteData(3, true, make([]byte, 10<<10)))
	c.expect("3: 200", `3: "a" end`)
}

func TestHandlerPanics(t *testing.T) {
	c := dial(t, listen(t, &http2.Server{Handler: exchange.HandlerFunc(func(*exchange.Exchange) { panic("on purpose") })}))
	c.request(1, true, get...)
	c.expect("1: 500")
}

// Only a connection with a large upload may send frames above the default size.
func TestLargeFramesFollowALargeUpload(t *testing.T) {
	count := func(x *exchange.Exchange) {
		n, _ := io.Copy(io.Discard, x.Request.Body)
		text(x, itoa(int(n)))
	}
	const post = "\x83\x86\x84\x01\x01a"
	upload := func(c *client, id uint32, frames, size int) {
		c.raw(frame(1, 4, id, post))
		for range frames {
			c.raw(frame(0, 0, id, strings.Repeat("a", size)))
			synctest.Wait()
		}
		c.raw(frame(0, 1, id, ""))
	}
	inMemory(t, newServer(count), func(c *client) {
		upload(c, 1, 10, 16<<10)
		c.expect("1: 200", `1: "163840" end`)
		upload(c, 3, 3, 64<<10)
		c.expect("3: 200", `3: "196608" end`)
	})
}
