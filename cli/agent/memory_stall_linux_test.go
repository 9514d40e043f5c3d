//go:build !portable

package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"grapevine/internal/testing/testutil"
)

// stall describes a backend that stops, and resumes all its responses at once when the node is full.
type stall struct {
	protocol       string // of the clients
	route, cluster string // further fields
	before, after  int    // bytes of the body
}

func TestStalledBackendResumes(t *testing.T) {
	testutil.Slow(t)
	for name, s := range map[string]stall{
		"small responses":   {protocol: "HTTP/1.1", after: 14_000},
		"a client with h2":  {protocol: "HTTP/2", after: 14_000},
		"within the body":   {protocol: "HTTP/1.1", before: 100, after: 80_000},
		"compression":       {protocol: "HTTP/1.1", before: 100, after: 80_000, route: `"compression":{},`},
		"a cache":           {protocol: "HTTP/1.1", after: 200_000, route: `"cache":{"lifetime":"1m"},`},
		"a backend with h2": {protocol: "HTTP/2", before: 100, after: 200_000, cluster: `"http2":"on",`},
	} {
		t.Run(name, s.run)
	}
}

func (s stall) serve(t *testing.T, resumed <-chan struct{}) (url string) {
	noise := make([]byte, s.after/2) // it fills the tables of an encoder
	rand.NewChaCha8([32]byte{}).Read(noise)
	body := hex.AppendEncode(nil, noise)
	backend := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		if s.before == 0 {
			w.Header().Set("Content-Length", fmt.Sprint(s.after+1))
		} else {
			w.Write(body[:s.before])
			http.NewResponseController(w).Flush()
		}
		<-resumed
		w.Write(body)
		http.NewResponseController(w).Flush()
		<-t.Context().Done() // so that no response makes room for another
	}))
	backend.Config.Protocols = new(http.Protocols)
	backend.Config.Protocols.SetHTTP1(true)
	backend.Config.Protocols.SetUnencryptedHTTP2(true)
	backend.Start()
	t.Cleanup(backend.Close)
	return backend.URL
}

func (s stall) run(t *testing.T) {
	n := startSmallNode(t)
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	n.put("clusters/stalled", fmt.Sprintf(`{%s"destinations":{"a":%q}}`, s.cluster, s.serve(t, stalled.Done())))
	n.put("routes/stalled", fmt.Sprintf(`{%s"path":"/stalled","timeout":"10m","cluster":"stalled"}`, s.route))
	n.put("routes/healthy", `{"path":"/healthy","respond":{"status":204}}`)
	probe := n.newClient("HTTP/1.1")
	wantHealthy := func() {
		if response, err := probe.send(t.Context(), "/healthy", nil); err != nil || response.StatusCode != http.StatusNoContent {
			t.Fatal(response, err)
		}
		if peak := n.measure(); peak > smallNodeLimit {
			t.Fatalf("the node has used %d of %d MiB", peak>>20, smallNodeLimit>>20)
		}
	}

	var sent int64
	var ended atomic.Int64
	get := func(c nodeClient, path string) {
		defer ended.Add(1)
		if response, err := c.send(t.Context(), path, nil); err == nil {
			io.CopyN(io.Discard, response.Body, int64(s.after/4)) // no more than arrives with compression
		}
	}
	for ended.Load() == 0 { // until the first refusal
		c := n.newClient(s.protocol)
		for range 40 {
			sent++
			go get(c, fmt.Sprint("/stalled?", sent))
			wantHealthy() // it also keeps the pace of the load to that of the machine
		}
	}
	if percent := n.percentFilled(); percent < 66 {
		t.Errorf("a request has failed at %d %%", percent)
	}
	resume()
	for ended.Load() < sent {
		wantHealthy()
	}
	t.Logf("%d requests have taken the node to %d of %d MiB", sent, n.measure()>>20, smallNodeLimit>>20)
}
