package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

const (
	// visitorCount is the number of clients of each kind. Each client sends one request at a time.
	visitorCount = 50
	// newConnections is the number of connections that visitors open per second, if the machine is fast enough.
	newConnections = 500
)

// visitors is a group of clients that send GET requests to one URL. It counts the failed requests.
type visitors struct {
	t              *testing.T
	what           string
	began          time.Time
	cancel         context.CancelFunc
	tasks          sync.WaitGroup
	answered, lost atomic.Int64
}

// visit starts clients that call the function ask until end is called. rate is the number of calls per second by all
// clients together.
func visit(t *testing.T, what string, rate int, ask func() error) *visitors {
	v := &visitors{t: t, what: what, began: time.Now()}
	var ctx context.Context
	ctx, v.cancel = context.WithCancel(t.Context())
	t.Cleanup(func() { v.cancel(); v.tasks.Wait() }) // if the test ends without a call of end
	for range visitorCount {
		v.tasks.Go(func() {
			tick := time.NewTicker(visitorCount * time.Second / time.Duration(rate))
			defer tick.Stop()
			for {
				select {
				case <-tick.C:
				case <-ctx.Done():
					return
				}
				if err := ask(); err == nil {
					v.answered.Add(1)
				} else if v.lost.Add(1) < 10 {
					t.Errorf("%s, after %v: %v", what, time.Since(v.began).Round(time.Millisecond), err)
				}
			}
		})
	}
	return v
}

// connectOnce returns a function that sends a request on a new connection, and never retries.
func connectOnce(address, path string) func() error {
	return func() error {
		body, err := askOnce(address, path)
		return expect(body, err)
	}
}

// keepConnected returns a function that sends requests on connections that stay open. Like browsers, the client repeats a
// GET request if the server closes the connection before it responds.
func keepConnected(t *testing.T, url string, protocol func(*http.Protocols, bool)) func() error {
	transport := &http.Transport{MaxIdleConnsPerHost: visitorCount, Protocols: new(http.Protocols)}
	protocol(transport.Protocols, true)
	t.Cleanup(transport.CloseIdleConnections)
	client := &http.Client{Transport: transport, Timeout: waitTimeout}
	return func() error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d: %s", response.StatusCode, body)
		}
		return expect(string(body), err)
	}
}

func expect(body string, err error) error {
	if err == nil && body != "served" {
		err = fmt.Errorf("the body is %q", body)
	}
	return err
}

// await waits for n more responses.
func (v *visitors) await(n int64) {
	v.t.Helper()
	want := v.answered.Load() + n
	testutil.Eventually(v.t, "responses for "+v.what, func() bool { return v.answered.Load() >= want })
}

// end stops the clients, and checks that no request was lost.
func (v *visitors) end() {
	v.t.Helper()
	v.cancel()
	v.tasks.Wait()
	answered, lost, took := v.answered.Load(), v.lost.Load(), time.Since(v.began)
	v.t.Logf("%s: %d requests in %v, %.0f a second, %d lost", v.what, answered+lost, took.Round(time.Millisecond), float64(answered)/took.Seconds(), lost)
	if lost > 0 {
		v.t.Errorf("%s: %d of %d requests were lost", v.what, lost, answered+lost)
	}
}
