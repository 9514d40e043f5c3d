package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// fetchCached returns the body and the Cache-Status of a response with the status 200.
func fetchCached(client *http.Client, p *process, path string) (body, status string, err error) {
	r, err := client.Get("http://127.0.0.1:" + portOf(p.proxy) + path)
	if err != nil {
		return "", "", err
	}
	defer r.Body.Close()
	data, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %s", r.StatusCode, data)
	}
	return string(data), r.Header.Get("Cache-Status"), err
}

func newLoadClient(t *testing.T) *http.Client {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// Under load, three nodes serve nothing that was purged, and cover the loss of their backend.
func TestCacheOnThreeNodes(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	var version atomic.Int64
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Tag", "pages")
		w.Header().Set("Cache-Control", "max-age=3600")
		if r.URL.Path == "/expired" { // so that requests are at the backend when it dies
			w.Header().Set("Age", "3600")
		}
		fmt.Fprint(w, version.Load())
	}))
	defer backend.Close()
	nodes, client := startCluster(t, 3), newLoadClient(t)
	nodes[0].must("PUT", "/v1/kv/gateway/routes/site?wait=all", fmt.Sprintf(`{"path":"/{page}","backends":[%q],"cache":{"staleIfError":"1h"}}`, backend.URL))

	var purged, stale atomic.Int64 // the oldest version that may be served; stale responses
	var stopped atomic.Bool
	var load sync.WaitGroup
	stop := func() {
		stopped.Store(true)
		load.Wait()
	}
	defer stop()
	ask := func(n *clusterNode, path string) {
		oldest := purged.Load()
		body, status, err := fetchCached(client, n.process, path)
		if got, _ := strconv.ParseInt(body, 10, 64); err != nil || got < oldest {
			t.Errorf("%s%s: got %q with %q, %v; want at least version %d", n.name, path, body, status, err, oldest)
			stopped.Store(true)
		}
		if strings.Contains(status, "stale-if-error") {
			stale.Add(1)
		}
	}
	for _, n := range nodes {
		for _, path := range []string{"/fresh", "/expired"} {
			load.Go(func() {
				for !stopped.Load() {
					ask(n, path)
				}
			})
		}
	}
	history := nodes[0].must("GET", "/v1/history", "")
	for i := range 30 {
		now, by := version.Add(1), [][]string{{"--tag", "pages"}, {"--prefix", "/"}, {"--route", "site"}}[i/3%3]
		if exit, _, said := nodes[i%3].cli(append([]string{"cache", "purge", "--wait", "all"}, by...)...); exit != 0 || !strings.Contains(said, "purged on 3/3 nodes") {
			t.Fatalf("purge %v: exit code %d, %s", by, exit, said)
		}
		purged.Store(now)
		for _, n := range nodes {
			ask(n, "/fresh")
			ask(n, "/expired")
		}
	}
	if now := nodes[0].must("GET", "/v1/history", ""); now != history {
		t.Errorf("the purges have changed the history to %s", now)
	}

	backend.Listener.Close()
	backend.CloseClientConnections()
	testutil.Eventually(t, "stale responses", func() bool { return stale.Load() > 300 || stopped.Load() })
	testutil.Eventually(t, "the statistics show them", func() bool {
		return regexp.MustCompile(`"hitsPerSecond":[1-9].*"stalePerSecond":[1-9]`).MatchString(nodes[0].must("GET", "/v1/stats?routes=1", "")) || stopped.Load()
	})
	stop()

	// A node misses a purge whose own node dies.
	away := nodes[2]
	away.cmd.Process.Signal(syscall.SIGSTOP)
	defer away.cmd.Process.Signal(syscall.SIGCONT)
	if exit, _, said := nodes[0].cli("cache", "purge", "--wait", "60%", "/fresh"); exit != 0 {
		t.Fatalf("exit code %d, %s", exit, said)
	}
	nodes[0].kill()
	away.cmd.Process.Signal(syscall.SIGCONT)
	testutil.Eventually(t, "the node applies the purge", func() bool {
		_, _, err := fetchCached(client, away.process, "/fresh")
		return err != nil
	})
	ask(away, "/expired") // it has removed nothing else
}

// With ten times more URLs than fit, the resident memory of a node grows by at most 1.5 times the cache's size.
func TestCacheMemory(t *testing.T) {
	if os.Getenv("GRAPEVINE_LONG") == "" {
		t.Skip("set GRAPEVINE_LONG=1")
	}
	for _, c := range []struct{ size, body int }{{64 << 20, 2 << 10}, {32 << 20, 64 << 10}, {64 << 20, 64 << 10}, {128 << 20, 64 << 10}, {256 << 20, 64 << 10}, {256 << 20, 1 << 20}} {
		t.Run(fmt.Sprintf("%d MiB of %d KiB", c.size>>20, c.body>>10), func(t *testing.T) {
			body := make([]byte, c.body)
			backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Cache-Control", "max-age=3600")
				w.Header().Set("Content-Length", strconv.Itoa(c.body))
				w.Write(body)
			}))
			defer backend.Close()
			p, client := startAgent(t, t.TempDir(), "--cache-size", strconv.Itoa(c.size)), newLoadClient(t)
			p.put("routes/site", fmt.Sprintf(`{"path":"/{page}","backends":[%q],"cache":"on"}`, backend.URL))
			memory := func(name string) int {
				status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
				found := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(status)
				if found == nil {
					t.Skipf("needs /proc: %v", err)
				}
				kB, _ := strconv.Atoi(string(found[1]))
				return kB << 10
			}
			before := memory("VmRSS")
			var next atomic.Int64
			var load sync.WaitGroup
			for range 8 {
				load.Go(func() {
					for n := next.Add(1); n <= int64(10*c.size*2/3/c.body); n = next.Add(1) {
						if _, status, err := fetchCached(client, p, fmt.Sprint("/", n)); err != nil || !strings.Contains(status, "stored") {
							t.Errorf("got %q, %v", status, err)
							return
						}
					}
				})
			}
			load.Wait()
			growth := float64(memory("VmHWM")-before) / float64(c.size)
			if t.Logf("%d URLs: the peak of resident memory grew by %.2f times the size", next.Load()-8, growth); growth > 1.5 {
				t.Error("want at most 1.5")
			}
		})
	}
}

// Each listener has its own responses, and the metrics and the command line show what the cache does.
func TestCacheOnOneNode(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, requests.Add(1)) }))
	defer backend.Close()
	internal, client := porttest.Reserve(t), newLoadClient(t)
	p := startAgent(t, t.TempDir(), "--listener", "internal=http://"+internal)
	p.put("routes/site", fmt.Sprintf(`{"path":"/","listeners":["http","internal"],"backends":[%q],"cache":{"lifetime":"1h"}}`, backend.URL))
	var bodies []byte
	for _, address := range []string{"127.0.0.1:" + portOf(p.proxy), internal, internal} {
		request, _ := http.NewRequest("GET", "http://"+address, nil)
		request.Host = "site.test"
		r, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		r.Body.Close()
		bodies = append(bodies, body...)
	}
	if string(bodies) != "122" {
		t.Errorf("got the responses %s, want 122", bodies)
	}
	p.metric(`grapevine_cache_requests_total{result="hit",route="site"} 1`)
	p.metric(`grapevine_cache_entries 2`)
	for _, c := range [][2]string{
		{"routes explain http://site.test/", "Cache hit: the stored response is fresh"},
		{"cache purge --route sit", `no such route (did you mean "site"?)`},
		{"cache purge --tag a /", "needs exactly one of"},
		{"cache purge site.test/", "neither an http or https URL"},
		{"cache purge http://site.test", "url http://site.test purged on this node"},
		{"routes explain http://site.test/", "Cache miss"},
	} {
		if _, out, said := p.cli(strings.Fields(c[0])...); !strings.Contains(strings.Join(strings.Fields(out+said), " "), c[1]) {
			t.Errorf("%s: got %s%s, want %q", c[0], out, said, c[1])
		}
	}
}
