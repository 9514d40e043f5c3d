package action_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/steps/action"
)

// quietBody returns its parts one after another. An empty part means that no data arrives for a while.
type quietBody struct{ parts []string }

func (b *quietBody) ReadWithin(p []byte, _ time.Duration) (int, error) {
	if len(b.parts) == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.parts[0])
	b.parts = b.parts[1:]
	return n, nil
}

func (b *quietBody) Read([]byte) (int, error) { panic("it would wait for any time") }
func (b *quietBody) Close() error             { return nil }

func TestSendComments(t *testing.T) {
	const events = "Content-Type: Text/Event-Stream; charset=utf-8"
	for _, tt := range []struct {
		name, parts, want string // | separates parts
		fields            []string
	}{
		{"between events", "data: 1\n\n|||data: 2\n\n|", "data: 1\n\n:\n\n:\n\ndata: 2\n\n:\n\n", nil},
		{"before the first event", "|data: 1\n\n", ":\n\ndata: 1\n\n", nil},
		{"inside a line", "data: 1||2\n\n", "data: 12\n\n", nil},
		{"between lines of an event", "data: 1\n||data: 2\n\n", "data: 1\ndata: 2\n\n", nil},
		{"CRLF", "data: 1\r\n||data: 2\r\n\r\n||data: 3\r\n\r\n", "data: 1\r\ndata: 2\r\n\r\n:\n\ndata: 3\r\n\r\n", nil},
		{"CR", "data: 1\r||\r||data: 2\r\r", "data: 1\r\r:\n\ndata: 2\r\r", nil},
		{"byte by byte", "a|\n||\n||b|\n|\n|", "a\n\n:\n\nb\n\n:\n\n", nil},
		{"byte order mark", "\ufeffdata: 1\n\n|", "\ufeffdata: 1\n\n:\n\n", nil},
		{"byte order mark after a comment", "|\xef|\xbb||\xbfdata: 1\n\n", ":\n\ndata: 1\n\n", nil},
		{"compressed", "\n\n||x", "\n\nx", []string{events, "Content-Encoding: gzip"}},
		{"not compressed", "\n\n||x", "\n\n:\n\nx", []string{events, "Content-Encoding: identity"}},
		{"another type", "\n\n||x", "\n\nx", []string{"Content-Type: text/plain"}},
	} {
		x := new(exchange.Exchange)
		x.Response = exchange.Response{Status: 200, ContentLength: -1, Body: &quietBody{strings.Split(tt.parts, "|")}}
		if x.Response.Fields = fieldLines(tt.fields...); tt.fields == nil {
			x.Response.Fields = fieldLines(events)
		}
		action.SendComments(x, time.Second)
		var got []byte
		for buf := make([]byte, 100); ; {
			read := x.Response.Body.Read
			if body, unchanged := x.Response.Body.(*quietBody); unchanged {
				read = func(p []byte) (int, error) { return body.ReadWithin(p, 0) }
			}
			n, err := read(buf)
			if got = append(got, buf[:n]...); err != nil {
				break
			}
		}
		if string(got) != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
