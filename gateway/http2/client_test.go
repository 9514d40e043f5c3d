package http2_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/exchange"
)

func post(t testing.TB, client *http.Client, url string, body io.Reader) (*http.Response, []byte) {
	t.Helper()
	response, err := client.Post(url, "text/plain", body)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(response.Status, err)
	}
	return response, got
}

func TestEcho(t *testing.T) {
	url := "http://" + serve(t, echo)
	client := newClient(t, nil)
	var clients sync.WaitGroup
	for i := range 50 {
		clients.Go(func() {
			body := strings.Repeat("x", i%5*i*1000+i)
			response, got := post(t, client, fmt.Sprint(url, "/", i, "?q"), strings.NewReader(body))
			if want := fmt.Sprintf("POST /%d?q\n%s", i, body); string(got) != want || response.ContentLength != int64(len(want)) {
				t.Errorf("%d: %s with %d bytes, %.20q", i, response.Status, len(got), got)
			}
		})
	}
	clients.Wait()
}

// The bodies of the request and the response are larger than all flow-control windows and buffers.
func TestLargeBodies(t *testing.T) {
	url := "http://" + serve(t, func(x *exchange.Exchange) { stream(x, x.Request.Body) })
	sent := bytes.Repeat([]byte("0123456789abcdef"), 700<<10)
	if _, got := post(t, newClient(t, nil), url, io.MultiReader(bytes.NewReader(sent))); !bytes.Equal(got, sent) {
		t.Errorf("got %d bytes, want %d", len(got), len(sent))
	}
}
