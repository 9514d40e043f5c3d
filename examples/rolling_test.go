package examples

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// A service is replaced instance by instance, under load. No request fails, although neither the clients nor the gateway
// retry. The instances are the examples in all languages.
func TestRollingReplacement(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	replacements := 8
	if os.Getenv("GRAPEVINE_LONG") != "" {
		replacements = 50
	}
	dir, port := t.TempDir(), freePort(t)
	startAgent(t, dir, port)
	socket := filepath.Join(dir, "grapevine-data", "agent.sock")
	env := "AGENT_ADDR=unix://" + socket
	start := func(e example) *testutil.Process {
		address := freePort(t)
		p := run(t, e.command(t, address), env)
		awaitServing(t, p, socket, "http://127.0.0.1:"+address)
		return p
	}
	old := []*testutil.Process{start(all[0]), start(all[0]), start(all[0])}
	load := begin(t, "http://127.0.0.1:"+port+"/warehouse/x")
	for n := range replacements {
		e := all[n%4] // the service of the sidecar is a separate process
		isInstalled := false
		t.Run("needs "+e.needs, func(t *testing.T) {
			need(t, e.needs)
			isInstalled = true
		})
		if !isInstalled {
			e = all[0]
		}
		next := start(e)
		if err := end(t, old[0], syscall.SIGTERM); err != nil {
			t.Errorf("replacement %d: %v\n%s", n+1, err, old[0].Log)
		}
		old = append(old[1:], next)
	}
	sent, took := load.end()
	t.Logf("%d requests in %v, %.0f a second, %d failed", sent, took.Round(time.Millisecond), float64(sent)/took.Seconds(), load.failed.Load())
	if load.failed.Load() > 0 || sent < 100 {
		t.Errorf("%d requests, %d failed: %v", sent, load.failed.Load(), load.first)
	}
	for name, want := range map[string]float64{
		"grapevine_upstream_failures_total": 0, "grapevine_upstream_attempts_total": float64(sent),
	} {
		if got, err := metric(t.Context(), socket, name); err != nil || got != want {
			t.Errorf("%s is %v, %v; want %v", name, got, err, want)
		}
	}
}

// awaitServing waits until the agent's gateway has an instance as a destination.
func awaitServing(t *testing.T, p *testutil.Process, socket, address string) {
	t.Helper()
	p.Await(t, address+" is served", func() bool {
		served, _ := servedBy(t.Context(), socket, address) // an error means not yet
		return served
	})
}

// load is a set of clients. Each sends one request after the other on a keep-alive connection.
type load struct {
	cancel       context.CancelFunc
	clients      sync.WaitGroup
	began        time.Time
	sent, failed atomic.Int64
	once         sync.Once
	first        error
}

func begin(t *testing.T, url string) *load {
	l := &load{began: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	l.cancel = cancel
	transport := &http.Transport{MaxIdleConnsPerHost: 4}
	t.Cleanup(transport.CloseIdleConnections)
	for range 4 {
		l.clients.Go(func() {
			client := &http.Client{Transport: transport, Timeout: waitTimeout}
			for ctx.Err() == nil {
				l.ask(client, url)
				<-time.After(4 * time.Millisecond)
			}
		})
	}
	return l
}

// ask sends one request and counts the result.
func (l *load) ask(client *http.Client, url string) {
	l.sent.Add(1)
	response, err := client.Get(url)
	if err == nil {
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			err = errors.New(response.Status)
		}
	}
	if err != nil {
		l.failed.Add(1)
		l.once.Do(func() { l.first = fmt.Errorf("after %v: %w", time.Since(l.began), err) })
	}
}

func (l *load) end() (sent int64, took time.Duration) {
	l.cancel()
	l.clients.Wait()
	return l.sent.Load(), time.Since(l.began)
}
