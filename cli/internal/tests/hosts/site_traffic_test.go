//go:build linux

package hosts

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// traffic is the steady stream of requests that the site's clients send to the floating address.
type traffic struct {
	t      *testing.T
	tls    *tls.Config
	served []*atomic.Int64 // by client

	mu   sync.Mutex // guards lost
	lost []string
}

// add starts clients for a path, with each kind of connection. They run until the test ends.
// Only a POST shows each loss, because clients and the gateway repeat a GET.
func (tr *traffic) add(method, path, service string) {
	for _, kind := range []string{"new connections", "HTTP/1.1", "HTTP/2"} {
		served := new(atomic.Int64)
		tr.served = append(tr.served, served)
		var running sync.WaitGroup
		tr.t.Cleanup(running.Wait)
		running.Go(func() { tr.repeat(tr.t.Context(), kind, method, path, service, served) })
	}
}

// repeat sends ten requests a second, until ctx is done.
func (tr *traffic) repeat(ctx context.Context, kind, method, path, service string, served *atomic.Int64) {
	transport := &http.Transport{TLSClientConfig: tr.tls.Clone(), DisableKeepAlives: kind == "new connections", ForceAttemptHTTP2: kind == "HTTP/2"}
	defer transport.CloseIdleConnections()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if err := tr.send(transport, method, path, service); err != nil {
			tr.lose(fmt.Sprintf("%s %s %s over %s: %v", time.Now().Format(time.StampMilli), method, path, kind, err))
			continue
		}
		served.Add(1)
	}
}

// send fails unless a service answers whose name begins with service.
func (tr *traffic) send(transport *http.Transport, method, path, service string) error {
	request, err := http.NewRequestWithContext(tr.t.Context(), method, "https://"+floatingIP+path, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || !strings.HasPrefix(string(body), service)) {
		return fmt.Errorf("got %d %s, want an answer of %s", response.StatusCode, body, service)
	}
	return err
}

func (tr *traffic) lose(request string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.lost = append(tr.lost, request)
}

// settle waits until each client is served, and returns the requests that were lost since the last call.
func (tr *traffic) settle() (lost []string) {
	tr.t.Helper()
	var before []int64
	for _, served := range tr.served {
		before = append(before, served.Load())
	}
	for i, served := range tr.served {
		testutil.Eventually(tr.t, "each client is served", func() bool { return served.Load() > before[i]+1 })
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	lost, tr.lost = tr.lost, nil
	return lost
}

func (tr *traffic) total() (count int64) {
	for _, served := range tr.served {
		count += served.Load()
	}
	return count
}
