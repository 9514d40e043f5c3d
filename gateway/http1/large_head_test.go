package http1_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

// Such a head doesn't share a buffer with the first chunk.
func TestChunksAfterALargeHead(t *testing.T) {
	value := strings.Repeat("a", http1.MaxHead)
	c := dial(t, serve(t, func(x *exchange.Exchange) {
		x.Response.Status = http.StatusOK
		x.Response.Fields.Add("X", []byte(value))
		x.Response.ContentLength = -1
		x.Response.Body = io.NopCloser(strings.NewReader("hello"))
	}))
	c.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	response, body := c.receive("GET")
	if got := response.Header.Get("X"); got != value {
		t.Errorf("the field has %d bytes, want %d", len(got), len(value))
	}
	if body != "hello" {
		t.Errorf("got the body %q, want hello", body)
	}
}
