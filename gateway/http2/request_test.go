package http2_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/badhttp"
)

// describe responds with the method, target, authority and fields of the request.
func describe(x *exchange.Exchange) {
	r := &x.Request
	lines := []string{r.Method + " " + string(r.Target) + " at " + string(r.Authority)}
	for _, f := range r.Fields {
		lines = append(lines, fmt.Sprintf("%s: %s", f.Name, f.Value))
	}
	text(x, strings.Join(lines, "\n"))
}

func TestRequests(t *testing.T) {
	c := dial(t, serve(t, describe))
	id := uint32(1)
	for name, test := range map[string]struct {
		fields []string
		want   string
	}{
		"plain":             {get, "GET / at a.example"},
		"query":             {with(get, ":path: /a%20b?c=%2F&d"), "GET /a%20b?c=%2F&d at a.example"},
		"OPTIONS *":         {with(get, ":method: OPTIONS", ":path: *"), "OPTIONS * at a.example"},
		"unknown method":    {with(get, ":method: PURGE"), "PURGE / at a.example"},
		"Host only":         {with(get, ":authority", "host: b.example:80"), "GET / at b.example:80"},
		"Host as well":      {with(get, "host: A.example"), "GET / at a.example"},
		"cookies":           {append(with(get), "cookie: a=1", "x: y", "cookie: b=2", "cookie: c=3"), "GET / at a.example\ncookie: a=1; b=2; c=3\nx: y"},
		"TE: trailers":      {with(get, "te: trailers"), "GET / at a.example\nte: trailers"},
		"empty value":       {with(get, "x: "), "GET / at a.example\nx: "},
		"length of nothing": {with(get, "content-length: 0"), "GET / at a.example"},
	} {
		c.request(id, true, test.fields...)
		c.expect(fmt.Sprintf("%d: 200", id))
		if got, want := c.next(), fmt.Sprintf("%d: %q end", id, test.want); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
		id += 2
	}
}

// The server resets the stream of a malformed request, and the connection stays usable (RFC 9113 §8.1.1). Other
// invalid requests get an error response.
func TestHostileRequests(t *testing.T) {
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		t.Errorf("handled: %s %s %q", x.Request.Method, x.Request.Target, x.Request.Fields)
	}))
	id := uint32(1)
	for _, test := range badhttp.HTTP2Requests() {
		c.request(id, true, test.Fields...)
		status, code, refused := strings.Cut(test.Want, " ")
		want := fmt.Sprintf("%d: PROTOCOL_ERROR", id)
		if refused {
			want = fmt.Sprintf("%d: %s", id, status)
		}
		if got := c.next(); got != want {
			t.Errorf("%s: got %s, want %s", test.Name, got, want)
		}
		if refused {
			if body := c.next(); !strings.Contains(body, code) {
				t.Errorf("%s: got %s, want %s", test.Name, body, code)
			}
		}
		id += 2
	}
}
