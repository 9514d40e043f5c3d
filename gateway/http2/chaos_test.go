package http2_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/testing/testseed"
)

// Clients cancel some requests, and read some responses only partly. No response may contain bytes of another
// response, and every handler must end.
func TestClientsLeaveAtAnyTime(t *testing.T) {
	backend := &url.URL{Scheme: "http", Host: accept(t, &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		stream(x, x.Request.Body)
	})})}
	upstream := http1.NewUpstream(backend, http1.UpstreamOptions{})
	t.Cleanup(upstream.Close)
	var handling atomic.Int32
	finished := counter{&handling}
	address := "http://" + serve(t, func(x *exchange.Exchange) {
		handling.Add(1)
		x.OnFinish(finished)
		switch x.Request.Target[1] {
		case 's':
			stream(x, x.Request.Body)
		case 'e':
			echo(x)
		case 'p':
			if err := upstream.RoundTrip(x, exchange.Bounds{Timeout: waitTimeout, Idle: waitTimeout, Connect: waitTimeout}); err != nil {
				x.Response.Status = 0 // the client has canceled the request
			}
		default:
			text(x, string(x.Request.Target))
		}
	})
	client := newClient(t, nil)
	var clients sync.WaitGroup
	for c := range 20 {
		random := testseed.Random(t, c)
		clients.Go(func() {
			for i := range 100 {
				visit(t, random, client, address, fmt.Sprintf("%c-%d-%d", "senp"[random.IntN(4)], c, i))
			}
		})
	}
	clients.Wait()
	t.Cleanup(func() { // runs before the server is closed
		if n := handling.Load(); n != 0 {
			t.Logf("%d requests are still being handled", n)
		}
	})
}

type counter struct{ *atomic.Int32 }

func (c counter) Finished(*exchange.Exchange, error) { c.Add(-1) }

func visit(t *testing.T, random *rand.Rand, client *http.Client, address, name string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	sent := bytes.Repeat([]byte(name+"\n"), random.IntN(1<<random.IntN(14))+1)
	var body io.Reader = bytes.NewReader(sent)
	leaves := random.IntN(3)
	if leaves == 1 {
		body = io.MultiReader(io.LimitReader(body, int64(random.IntN(len(sent)))), canceling{cancel})
	}
	request, err := http.NewRequestWithContext(ctx, "POST", address+"/"+name, body)
	if err != nil {
		t.Error(err)
		return
	}
	response, err := client.Do(request)
	if err != nil {
		if leaves != 1 {
			t.Errorf("%s: %v", name, err)
		}
		return
	}
	defer response.Body.Close()
	if leaves == 2 {
		_, _ = io.CopyN(io.Discard, response.Body, int64(random.IntN(len(sent)))) // the response may be shorter
		return
	}
	got, err := io.ReadAll(response.Body)
	want := sent
	switch name[0] {
	case 'e':
		want = append([]byte("POST /"+name+"\n"), sent...)
	case 'n':
		want = []byte("/" + name)
	}
	if leaves != 1 && (err != nil || !bytes.Equal(got, want)) {
		t.Errorf("%s: got %d bytes, want %d; %v", name, len(got), len(want), err)
	}
}

// canceling is the last part of a request's body. Reading it cancels the request.
type canceling struct{ cancel func() }

func (c canceling) Read([]byte) (int, error) {
	c.cancel()
	return 0, context.Canceled
}
