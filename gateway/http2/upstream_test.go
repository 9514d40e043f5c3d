package http2_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	xhttp2 "golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
)

var plain http2.UpstreamOptions

func TestUpstreamHead(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		x := postOf("abc")
		x.Request.Target = []byte("//a|b?%zz")
		for _, f := range [][2]string{{"X-A", " 1 "}, {"Connection", "x"}, {"Host", "h"}, {"TE", "gzip"}, {"TE", "trailers"}} {
			x.Request.Fields.Add(f[0], []byte(f[1]))
		}
		x.Request.Trailers.Add("X-Sum", []byte("7"))
		r, c := d.send(x), d.accept()
		c.expect("1: POST //a|b?%zz", `1: "abc"`, `1: trailers [header field "x-sum" = "7"] end`)
		var got []string
		for _, f := range c.fields {
			got = append(got, f.Name+"="+f.Value)
		}
		if want := ":method=POST :scheme=https :authority=shop:8443 :path=//a|b?%zz x-a=1 te=trailers content-length=3 trailer=X-Sum"; strings.Join(got, " ") != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
		c.respond(1, "ok")
		r.want("200 ok")

		x = ask("GET", "/", nil)
		x.Request.Fields.Add("X-A", []byte("a\r\nb"))
		d.send(x).want("exchange: a field has a byte that can't be sent")
	})
}

func TestUpstreamResponses(t *testing.T) {
	head := func(end bool, fields ...string) func(*client) {
		return func(c *client) { c.request(1, end, fields...) }
	}
	data := func(end bool, text string) func(*client) { return func(c *client) { c.data(1, end, text) } }
	raw := func(text string) func(*client) { return func(c *client) { c.raw(text) } }
	reset := func(code byte) func(*client) { return raw(frame(3, 0, 1, "\x00\x00\x00"+string(code))) }
	const ok = ":status: 200"
	for name, row := range map[string]struct {
		frames []func(*client)
		want   string
	}{
		"head alone":          {steps(head(true, ok)), "200"},
		"trailers":            {steps(head(false, ok), data(false, "a"), head(true, "x-sum: 1 ", "host: h")), "200 a x-sum=1"},
		"length and trailers": {steps(head(false, ok, "content-length: 1"), data(false, "a"), head(true, "x-sum: 1")), "200 a x-sum=1"},
		"padding":             {steps(head(false, ok), raw(frame(0, 9, 1, "\x02a\x00\x00"))), "200 a"},
		"interim":             {steps(head(false, ":status: 103"), head(true, ok)), "200"},
		"keep-alive":          {steps(head(true, ok, "keep-alive: timeout=5")), "200"},
		"304 with a length":   {steps(head(true, ":status: 304", "content-length: 9")), "304"},
		"204 with a body":     {steps(head(false, ":status: 204"), data(true, "a")), "204"},
		"complete, then reset": {
			steps(head(false, ok, "content-length: 1"), data(false, "a"), reset(0)), "200 a",
		},

		"no status":         {steps(head(true, "x-a: 1")), "exchange: bad_status_line"},
		"late status":       {steps(head(true, "x-a: 1", ok)), "exchange: bad_status_line"},
		"two statuses":      {steps(head(true, ok, ok)), "exchange: bad_status_line"},
		"status 600":        {steps(head(true, ":status: 600")), "exchange: bad_status_line"},
		"status 0200":       {steps(head(true, ":status: 0200")), "exchange: bad_status_line"},
		"request field":     {steps(head(true, ok, ":path: /")), "exchange: bad_status_line"},
		"101":               {steps(head(false, ":status: 101")), "exchange: unexpected_switch"},
		"final interim":     {steps(head(true, ":status: 103")), "exchange: bad_http2"},
		"interim flood":     {slices.Repeat(steps(head(false, ":status: 103")), 11), "exchange: interim_flood"},
		"upper case":        {steps(head(true, ok, "X-A: 1")), "exchange: bad_field_name"},
		"line break":        {steps(head(true, ok, "x-a: 1\r\nx-b: 2")), "exchange: bad_field_name"},
		"connection":        {steps(head(true, ok, "connection: close")), "exchange: bad_field_name"},
		"transfer-encoding": {steps(head(false, ok, "transfer-encoding: chunked")), "exchange: bad_field_name"},
		"underscore":        {steps(head(true, ok, "content_length: 1")), "exchange: underscore_framing"},
		"bad length":        {steps(head(false, ok, "content-length: +1")), "exchange: bad_content_length"},
		"two lengths":       {steps(head(false, ok, "content-length: 1", "content-length: 2")), "exchange: many_content_lengths"},
		"length, no body":   {steps(head(true, ok, "content-length: 1")), "exchange: bad_content_length"},
		"many fields":       {steps(head(true, append([]string{ok}, slices.Repeat([]string{"x-a: 1"}, 101)...)...)), "exchange: too_many_fields"},
		"large head":        {steps(head(true, ok, "x-a: "+strings.Repeat("x", 256<<10))), "exchange: head_too_large"},
		"data first":        {steps(data(true, "a")), "exchange: bad_http2"},
		"reset":             {steps(reset(2)), "exchange: reset the stream with code 2"},
		"refused too late":  {steps(head(false, ":status: 103"), reset(7)), "exchange: reset the stream with code 7"},
		"push":              {steps(raw(frame(5, 4, 1, "\x00\x00\x00\x02"))), "exchange: bad_http2"},
		"unopened stream":   {steps(raw(frame(0, 0, 3, "a"))), "exchange: bad_http2"},
		"bad compression":   {steps(raw(frame(1, 5, 1, "\xff\x00"))), "exchange: bad_http2"},
		"large frame":       {steps(raw("\x01\x00\x01\x00\x00\x00\x00\x00\x01")), "exchange: bad_http2"},
		"useless frames":    {steps(raw(strings.Repeat(frame(0x42, 0, 0, ""), 10_001))), "exchange: bad_http2"},

		"short body":      {steps(head(false, ok, "content-length: 2"), data(true, "a")), "200 a: unexpected EOF"},
		"long body":       {steps(head(false, ok, "content-length: 1"), data(true, "ab")), "200 : bad_content_length"},
		"reset body":      {steps(head(false, ok), data(false, "a"), reset(0)), "200 a: reset the stream with code 0"},
		"open trailers":   {steps(head(false, ok), head(false, "x-sum: 1")), "200 : bad_http2"},
		"status trailer":  {steps(head(false, ok), head(true, ok)), "200 : bad_http2"},
		"lost connection": {steps(head(false, ok), data(false, "a"), func(c *client) { c.conn.Close() }), "200 a: lost"},
	} {
		t.Run(name, func(t *testing.T) {
			withDestination(t, plain, func(d *destination) {
				r, c := d.send(ask("GET", "/", nil)), d.accept()
				c.expect("1: GET / end")
				go io.Copy(io.Discard, c.conn)
				for _, send := range row.frames {
					send(c)
				}
				r.want(row.want)
			})
		})
	}
}

func steps(all ...func(*client)) []func(*client) { return all }

func TestUpstreamRepeats(t *testing.T) {
	refuse := func(c *client, id uint32) { c.must(c.framer.WriteRSTStream(id, xhttp2.ErrCodeRefusedStream)) }
	goAway := func(c *client, last uint32) { c.must(c.framer.WriteGoAway(last, xhttp2.ErrCodeNo, nil)) }
	for name, test := range map[string]func(d *destination){
		"refused stream": func(d *destination) {
			r, c := d.send(postOf("abc")), d.accept()
			c.expect("1: POST /", `1: "abc" end`)
			refuse(c, 1)
			c.expect("3: POST /", `3: "abc" end`)
			refuse(c, 3)
			c.expect("goaway 0: NO_ERROR", "end")
			c = d.accept()
			c.expect("1: POST /", `1: "abc" end`)
			c.respond(1, "ok")
			r.want("200 ok")
		},
		"GOAWAY while the client pauses": func(d *destination) {
			first, c := d.send(postOf("a")), d.accept()
			c.expect("1: POST /", `1: "a" end`)
			x, w := upload()
			second := d.send(x)
			io.WriteString(w, "b")
			c.expect("3: POST /", `3: "b"`)
			goAway(c, 1)
			next := d.accept()
			next.expect("1: POST /", `1: "b"`)
			io.WriteString(w, "c") // the read of the first try gets it
			next.expect(`1: "c"`)
			w.Close()
			next.expect(`1: "" end`)
			next.respond(1, "2")
			c.respond(1, "1")
			first.want("200 1")
			second.want("200 2")
			c.expect("goaway 0: NO_ERROR", "end")
		},
		"another destination gets the body": func(d *destination) {
			x, w := upload()
			r, c := d.send(x), d.accept()
			io.WriteString(w, "a")
			c.expect("1: POST /", `1: "a"`)
			d.dialErr = errors.New("refused")
			goAway(c, 0)
			synctest.Wait()
			io.WriteString(w, "b")
			w.Close()
			r.want("connect: refused")
			if body, err := io.ReadAll(x.Request.Body); string(body) != "ab" || err != nil {
				d.Errorf("the body is %q, %v", body, err)
			}
		},
		"too much was sent": func(d *destination) {
			const size = 2 << 20
			r := d.send(ask("POST", "/", io.MultiReader(strings.NewReader(strings.Repeat("x", size)))))
			c := d.accept(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: size})
			c.must(c.framer.WriteWindowUpdate(0, size))
			c.readBody(size)
			refuse(c, 1)
			r.want("exchange: has refused the request without executing it")
		},
		"always refused": func(d *destination) {
			r := d.send(postOf("a"))
			took := elapsed(func() {
				for len(r.text) == 0 {
					c := d.accept()
					for got := c.next(); got != "end"; got = c.next() {
						var id uint32
						if _, err := fmt.Sscanf(got, "%d: POST", &id); err == nil {
							refuse(c, id)
						}
					}
					time.Sleep(250 * time.Millisecond)
					synctest.Wait()
				}
			})
			if got := <-r.text; !strings.HasPrefix(got, "connect: ") || took > bounds.Connect {
				d.Errorf("got %s after %v", got, took)
			}
		},
		"HTTP/1.1 required": func(d *destination) {
			x := postOf("abc")
			r, c := d.send(x), d.accept()
			c.expect("1: POST /", `1: "abc" end`)
			c.must(c.framer.WriteRSTStream(1, xhttp2.ErrCodeHTTP11Required))
			r.want("connect: requires HTTP/1.1 for this request")
			if body, err := io.ReadAll(x.Request.Body); string(body) != "abc" || err != nil {
				d.Errorf("the body is %q, %v", body, err)
			}
		},
		"lost connection": func(d *destination) {
			r, c := d.send(ask("GET", "/", nil)), d.accept()
			c.expect("1: GET / end")
			c.respond(1, "")
			r.want("200 ")
			get := d.send(ask("GET", "/again", nil))
			c.expect("3: GET /again end")
			write := d.send(ask("POST", "/", nil))
			c.expect("5: POST / end")
			c.conn.Close()
			write.want("exchange: lost")
			c = d.accept()
			c.expect("1: GET /again end")
			c.conn.Close()
			get.want("exchange: lost")
			d.wantDials(0)
		},
		"overloaded connection": func(d *destination) {
			download, c := d.send(ask("GET", "/", nil)), d.accept()
			c.expect("1: GET / end")
			c.request(1, false, ":status: 200")
			synctest.Wait()
			r := d.send(ask("GET", "/", nil))
			c.expect("3: GET / end")
			c.must(c.framer.WriteRSTStream(3, xhttp2.ErrCodeEnhanceYourCalm))
			other := d.accept()
			other.expect("1: GET / end")
			other.respond(1, "ok")
			r.want("200 ok")
			c.data(1, true, "large")
			download.want("200 large")
		},
		"not written yet": func(d *destination) {
			first, c := d.send(postOf("a")), d.accept()
			c.expect("1: POST /", `1: "a" end`)
			second := d.send(postOf("b")) // nothing is read any more, so its write blocks
			synctest.Wait()
			third := d.send(postOf("c"))
			synctest.Wait()
			c.conn.Close()
			first.want("exchange: lost")
			second.want("exchange: lost")
			c = d.accept()
			c.expect("1: POST /", `1: "c" end`)
			c.respond(1, "ok")
			third.want("200 ok")
		},
	} {
		t.Run(name, func(t *testing.T) { withDestination(t, plain, test) })
	}
}

func TestUpstreamOpensConnectionsAsNeeded(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		two := xhttp2.Setting{ID: xhttp2.SettingMaxConcurrentStreams, Val: 2}
		var results []result
		for range 7 {
			results = append(results, d.send(ask("GET", "/", nil)))
		}
		d.wantDials(1)
		conns := []*client{d.accept(two)}
		d.wantDials(3) // at the same time, now that the limit is known
		for range 3 {
			conns = append(conns, d.accept(two))
			synctest.Wait()
		}
		d.wantDials(0)
		for i := range 7 {
			id := uint32(1 + i%2*2)
			conns[i/2].expect(fmt.Sprint(id, ": GET / end"))
			conns[i/2].respond(id, "ok")
		}
		for _, r := range results {
			r.want("200 ok")
		}
		if took := elapsed(func() { conns[0].expect("goaway 0: NO_ERROR", "end") }); took != exchange.IdleFor+time.Second {
			t.Errorf("an idle connection was closed after %v", took)
		}
	})
}

func TestUpstreamFailsToConnect(t *testing.T) {
	for want, play := range map[string]func(d *destination){
		"connect: timed out": func(*destination) {},
		"exchange: no_http2": func(d *destination) { io.WriteString(<-d.dials, "HTTP/1.1 400 Bad Request\r\n\r\n") },
	} {
		withDestination(t, plain, func(d *destination) {
			r := d.send(ask("GET", "/", nil))
			play(d)
			r.want(want)
		})
	}
}

func TestUpstreamWaitsUntilAStreamIsAllowed(t *testing.T) {
	none := xhttp2.Setting{ID: xhttp2.SettingMaxConcurrentStreams}
	withDestination(t, plain, func(d *destination) {
		r, c := d.send(ask("GET", "/", nil)), d.accept(none)
		time.Sleep(time.Second)
		d.wantDials(0)
		c.must(c.framer.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingMaxConcurrentStreams, Val: 1}))
		c.expect("1: GET / end")
		c.respond(1, "ok")
		r.want("200 ok")
	})
	withDestination(t, plain, func(d *destination) {
		r := d.send(ask("GET", "/", nil))
		d.accept(none)
		r.want("connect: timed out")
	})
}

// A balancer that has lost its far side still takes data.
func TestUpstreamLeavesASilentConnection(t *testing.T) {
	giveUpAfter := func(d *destination, timeout time.Duration) {
		ctx, cancel := context.WithCancel(d.Context())
		defer time.AfterFunc(timeout, cancel).Stop()
		x := new(exchange.Exchange)
		x.Reset(ctx)
		x.Request = ask("GET", "/", nil).Request
		d.send(x).want("client_gone: context canceled")
	}
	timeOut := func(d *destination) { d.send(ask("GET", "/", nil)).want("timeout: timed out") }
	for name, row := range map[string]struct {
		play  func(d *destination, c *client)
		dials int
	}{
		"timeout":              {func(d *destination, _ *client) { timeOut(d) }, 1},
		"a client gives up":    {func(d *destination, _ *client) { giveUpAfter(d, 2*time.Second) }, 1},
		"one impatient client": {func(d *destination, _ *client) { giveUpAfter(d, time.Second/2) }, 0},
		"impatient clients": {func(d *destination, _ *client) {
			for range 3 {
				giveUpAfter(d, 400*time.Millisecond)
			}
		}, 1},
		"another stream has data": {func(d *destination, c *client) {
			time.AfterFunc(bounds.Timeout-time.Second/2, func() { c.data(1, false, "a") })
			timeOut(d)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withDestination(t, plain, func(d *destination) {
				stream, c := d.send(ask("GET", "/", nil)), d.accept()
				c.expect("1: GET / end")
				c.request(1, false, ":status: 200")
				go io.Copy(io.Discard, c.conn)
				synctest.Wait()
				row.play(d, c)
				d.send(ask("GET", "/", nil))
				d.wantDials(row.dials)
				c.data(1, true, "") // the destination may just be slow, so its other streams continue
				if got := <-stream.text; !strings.HasPrefix(got, "200") || strings.Contains(got, ":") {
					t.Errorf("the other stream got %q", got)
				}
			})
		})
	}
}

func TestUpstreamTimeouts(t *testing.T) {
	for name, row := range map[string]struct {
		play func(c *client, w *io.PipeWriter)
		want string
		took time.Duration
	}{
		"silent client": {func(*client, *io.PipeWriter) {}, "request_body: timed out", time.Minute},
		"no head": {func(_ *client, w *io.PipeWriter) {
			time.Sleep(50 * time.Second)
			w.Close()
		}, "timeout: timed out", 80 * time.Second},
		"closed window": {func(_ *client, w *io.PipeWriter) { w.Write(make([]byte, 70_000)) }, "timeout: timed out", time.Minute},
		"only the client sends": {func(c *client, w *io.PipeWriter) {
			c.request(1, false, ":status: 200")
			time.Sleep(50 * time.Second)
			io.WriteString(w, "a")
		}, "200 : timed out", 110 * time.Second},
		"only the destination sends": {func(c *client, _ *io.PipeWriter) {
			c.request(1, false, ":status: 200")
			time.Sleep(50 * time.Second)
			c.data(1, false, "a")
		}, "200 a: timed out", 110 * time.Second},
		"broken body": {func(_ *client, w *io.PipeWriter) { w.CloseWithError(errors.New("broken")) }, "request_body: broken", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withDestination(t, plain, func(d *destination) {
				x, w := upload()
				r, c := d.send(x), d.accept()
				c.expect("1: POST /")
				defer w.Close() // the gateway may not read all that is written
				go row.play(c, w)
				if took := elapsed(func() {
					for c.next() != "1: CANCEL" {
					}
				}); took != row.took {
					t.Errorf("the stream was reset after %v, want %v", took, row.took)
				}
				r.want(row.want)
			})
		})
	}
}

func TestUpstreamEndsACallAtItsDeadline(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		x := postOf("a")
		x.Started = time.Now()
		x.Request.Fields.Add("Content-Type", []byte("application/grpc"))
		x.Request.Fields.Add("Grpc-Timeout", []byte("3S"))
		r, c := d.send(x), d.accept()
		c.expect("1: POST /", `1: "a" end`)
		c.request(1, false, ":status: 200")
		time.Sleep(2 * time.Second)
		c.data(1, false, "b")
		if took := elapsed(func() { r.want("200 b: timed out") }); took != time.Second {
			t.Errorf("it ended %v after the message, want 1s", took)
		}
	})
}

func TestUpstreamForwardsTheTimeLeftOfACallThatHasWaited(t *testing.T) {
	for _, test := range []struct {
		timeout string
		waited  time.Duration
		want    string
	}{{"3S", 99 * time.Millisecond, "3S"}, {"3S", 2 * time.Second, "1001m"}, {"28H", time.Second, "28H"}, {"soon", time.Second, "soon"}} {
		withDestination(t, plain, func(d *destination) {
			x := postOf("a")
			x.Started = time.Now().Add(-test.waited)
			x.Request.Fields.Add("Content-Type", []byte("application/grpc"))
			x.Request.Fields.Add("Grpc-Timeout", []byte(test.timeout))
			r, c := d.send(x), d.accept()
			c.expect("1: POST /", `1: "a" end`)
			if !slices.Contains(c.fields, hpack.HeaderField{Name: "grpc-timeout", Value: test.want}) {
				t.Errorf("%s after %v: got %v, want %s", test.timeout, test.waited, c.fields, test.want)
			}
			c.request(1, true, ":status: 200")
			r.want("200")
		})
	}
}

func TestUpstreamCancels(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		ctx, cancel := context.WithCancel(d.Context())
		x := new(exchange.Exchange)
		x.Reset(ctx)
		x.Request = ask("GET", "/", nil).Request
		r, c := d.send(x), d.accept()
		c.expect("1: GET / end")
		cancel()
		c.expect("1: CANCEL")
		r.want("client_gone: context canceled")

		// A response that lacks only its end is not reset at once.
		r = d.send(ask("HEAD", "/", nil))
		c.expect("3: HEAD / end")
		c.request(3, false, ":status: 200")
		r.want("200")
		if took := elapsed(func() { c.expect("3: CANCEL") }); took != 5*time.Second {
			t.Errorf("reset after %v", took)
		}
	})
}

// A response that nobody reads stops only its own stream. An upload that the destination doesn't read makes further
// uploads use another connection.
func TestUpstreamStreamsDontStopEachOther(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		unread := ask("GET", "/", nil)
		begun := make(chan error)
		go func() { begun <- d.RoundTrip(unread, bounds) }()
		c := d.accept()
		c.expect("1: GET / end")
		c.request(1, false, ":status: 200")
		c.must(<-begun)
		for range 16 {
			c.data(1, false, strings.Repeat("x", 16<<10))
		}
		r := d.send(ask("GET", "/", nil))
		c.expect("3: GET / end")
		c.respond(3, "ok")
		r.want("200 ok")
		c.data(1, false, "x")
		c.expect("1: FLOW_CONTROL_ERROR")
		unread.Finish(nil)

		stuck := d.send(postOf(strings.Repeat("x", 65_535)))
		c.readBody(65_535)
		synctest.Wait()
		r, other := d.send(postOf("a")), d.accept()
		other.expect("1: POST /", `1: "a" end`)
		other.respond(1, "ok")
		r.want("200 ok")
		c.request(5, true, ":status: 413")
		stuck.want("413")
	})
}

func TestUpstreamRespectsTheLimitForHeads(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		x := ask("GET", "/"+strings.Repeat("x", 1000), nil)
		r, c := d.send(x), d.accept(xhttp2.Setting{ID: xhttp2.SettingMaxHeaderListSize, Val: 1000})
		if got := <-r.text; !strings.HasPrefix(got, "431 ") {
			t.Errorf("got %s", got)
		}
		r = d.send(ask("GET", "/", nil))
		c.expect("1: GET / end")
		c.respond(1, "ok")
		r.want("200 ok")
	})
}

// nginx announces no limit, and ends the connection for a field that exceeds it.
func TestLargeHeadsShareNoConnection(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		usual, shared := d.send(postOf("a")), d.accept()
		shared.expect("1: POST /", `1: "a" end`)
		var large []result
		for range 2 {
			x := ask("GET", "/", nil)
			x.Request.Fields.Add("Cookie", []byte(strings.Repeat("x", 9000)))
			large = append(large, d.send(x))
		}
		d.wantDials(2)
		own := []*client{d.accept(), d.accept()}
		for _, c := range own {
			c.expect("1: GET / end")
		}
		for _, c := range own {
			c.must(c.framer.WriteGoAway(1, xhttp2.ErrCodeEnhanceYourCalm, nil))
		}
		for _, r := range large {
			if got := <-r.text; !strings.HasPrefix(got, "431 ") {
				t.Errorf("got %s", got)
			}
		}
		shared.respond(1, "ok")
		usual.want("200 ok")
	})
}

// The server ends a response as soon as Buffered has returned its whole length.
func TestTrailersThatWereNotAnnounced(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		near, far := net.Pipe()
		defer near.Close()
		go newServer(func(x *exchange.Exchange) {
			d.RoundTrip(x, bounds)
			time.Sleep(time.Second) // until the whole response has arrived
		}).ServeConn(far, nil, netip.AddrPort{})
		server := begin(d.T, near)
		server.request(1, true, get...)
		c := d.accept()
		c.expect("1: GET / end")
		c.request(1, false, ":status: 200", "content-length: 1")
		c.data(1, false, "a")
		c.request(1, true, "grpc-status: 0")
		server.expect("1: 200", `1: "a"`, `1: trailers [header field "grpc-status" = "0"] end`)
	})
}

func TestTrailersAfterALengthOfZero(t *testing.T) {
	for _, delay := range []time.Duration{0, 2 * time.Second} {
		withDestination(t, plain, func(d *destination) {
			near, far := net.Pipe()
			defer near.Close()
			go newServer(func(x *exchange.Exchange) {
				d.RoundTrip(x, bounds)
				time.Sleep(time.Second)
			}).ServeConn(far, nil, netip.AddrPort{})
			server := begin(d.T, near)
			server.request(1, true, get...)
			c := d.accept()
			c.expect("1: GET / end")
			c.request(1, false, ":status: 200", "content-length: 0")
			time.AfterFunc(delay, func() { c.request(1, true, "grpc-status: 7") })
			server.expect("1: 200", `1: trailers [header field "grpc-status" = "7"] end`)
		})
	}
}

func TestUpstreamPings(t *testing.T) {
	withDestination(t, http2.UpstreamOptions{PingAfter: 5 * time.Second, PingTimeout: 15 * time.Second}, func(d *destination) {
		r, c := d.send(ask("GET", "/", nil)), d.accept()
		c.expect("1: GET / end", `ping "awaiting"`)
		if took := elapsed(func() { r.want("exchange: lost") }); took != 15*time.Second {
			t.Errorf("the connection ended after %v", took)
		}
	})
}

func TestUpstreamDrains(t *testing.T) {
	withDestination(t, plain, func(d *destination) {
		r, c := d.send(ask("GET", "/", nil)), d.accept()
		c.expect("1: GET / end")
		if open := d.Drain(func(net.Addr) bool { return false }); open != 1 {
			t.Errorf("%d connections are open, want the one in use", open)
		}
		d.Close()
		later, next := d.send(ask("GET", "/", nil)), d.accept()
		next.expect("1: GET / end")
		for _, c := range []*client{c, next} {
			c.respond(1, "ok")
			if took := elapsed(func() { c.expect("goaway 0: NO_ERROR", "end") }); took > 0 {
				t.Errorf("closed after %v", took)
			}
		}
		r.want("200 ok")
		later.want("200 ok")
	})
}

// dialing returns an upstream for a server on loopback.
func dialing(t testing.TB, address string) *http2.Upstream {
	u := http2.NewUpstream(&url.URL{Scheme: "http", Host: address}, http2.UpstreamOptions{Dial: func(ctx context.Context) (net.Conn, context.Context, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return conn, nil, err
	}})
	t.Cleanup(u.Close)
	return u
}

func TestForwardingAllocatesNothing(t *testing.T) {
	if underRace {
		t.Skip("the race detector allocates, and empties pools")
	}
	var body fixed
	textPlain := []byte("text/plain")
	u := dialing(t, serve(t, func(x *exchange.Exchange) {
		body.rest = hundred
		x.Response.Status = 200
		x.Response.Fields.Add("Content-Type", textPlain)
		x.Response.Body, x.Response.ContentLength = &body, 100
	}))
	p := newPipeliner(t, serve(t, func(x *exchange.Exchange) {
		if err := u.RoundTrip(x, exchange.Bounds{Connect: waitTimeout, Timeout: waitTimeout, Idle: waitTimeout}); err != nil {
			t.Error(err)
		}
	}))
	if n := testing.AllocsPerRun(1000, func() { p.ask(1) }); n > 0 {
		t.Errorf("%v allocations for each request", n)
	}
}
