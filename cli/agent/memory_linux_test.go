//go:build !portable

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// smallNode is an agent that believes in a memory limit. Nothing enforces it, so the test measures the process.
type smallNode struct {
	*process
	cgroups string // see fakeCgroups
	https   string
	config  *tls.Config
	peak    atomic.Int64
}

const smallNodeLimit = 160 << 20

// fakeCgroups fills a directory that can replace /sys/fs/cgroup, for both versions of cgroups.
func fakeCgroups(t *testing.T, root string, limit int64) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skip("needs cgroups:", err)
	}
	for line := range strings.FieldsSeq(string(groups)) {
		fields := strings.SplitN(line, ":", 3)
		dir := filepath.Join(root, fields[1], fields[2])
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for name, prefix := range map[string]string{"max": "", "limit_in_bytes": "", "stat": "hierarchical_memory_limit "} {
			if err := os.WriteFile(filepath.Join(dir, "memory."+name), fmt.Appendf(nil, "%s%d\n", prefix, limit), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func startSmallNode(t *testing.T, flags ...string) *smallNode {
	cgroups := t.TempDir()
	fakeCgroups(t, cgroups, smallNodeLimit)
	confined := func(args ...string) *exec.Cmd {
		return exec.Command(testutil.Tool(t, "unshare"), append([]string{"-Urm", "sh", "-c", `mount --bind "$0" /sys/fs/cgroup && exec "$@"`, cgroups}, args...)...)
	}
	if out, err := confined("true").CombinedOutput(); err != nil {
		t.Skipf("needs a mount namespace: %v: %s", err, out)
	}
	authority := certstest.NewAuthority(t, "Test Root")
	pair := authority.Issue(t, "localhost")
	dir := t.TempDir()
	cmd := confined(agentBinary(t), "run", "--data-dir", dir, "--http", "127.0.0.1:0", "--https", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--cert", writeFile(t, "cert.pem", pair.CertPEM()), "--key", writeFile(t, "key.pem", pair.KeyPEM()))
	cmd.Args = append(cmd.Args, flags...)
	p := startCommand(t, dir, cmd)
	if !strings.Contains(p.must("GET", "/v1/status", ""), fmt.Sprint(smallNodeLimit)) {
		t.Skip("the cgroups are not mounted as usual")
	}
	return &smallNode{process: p, cgroups: cgroups, https: p.awaitStatus().Listeners.HTTPS, config: &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}}
}

// measure returns the most anonymous memory that the process has been seen with.
func (n *smallNode) measure() int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kibibytes int64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		n.t.Error("the node's memory is unknown:", err)
	}
	for {
		if peak := n.peak.Load(); n.peak.CompareAndSwap(peak, max(peak, kibibytes<<10)) {
			return n.peak.Load()
		}
	}
}

// percentFilled returns the peak of the anonymous memory, plus what the kernel would charge for the open sockets.
func (n *smallNode) percentFilled() int64 {
	descriptors, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.cmd.Process.Pid))
	if err != nil {
		n.t.Error("the node's sockets are unknown:", err)
	}
	return 100 * (n.measure() + int64(len(descriptors))*3<<10) / smallNodeLimit
}

// nodeClient has connections of its own.
type nodeClient struct {
	*http.Transport
	url string
}

var nodeProtocols = []string{"HTTP/1.1", "TLS", "HTTP/2"}

func (n *smallNode) newClient(protocol string) nodeClient {
	c := nodeClient{&http.Transport{TLSClientConfig: n.config.Clone(), DisableCompression: true}, "https://" + n.https}
	switch protocol {
	case "HTTP/1.1":
		c.url = "http://" + n.proxy
	case "HTTP/2":
		c.ForceAttemptHTTP2, c.MaxConnsPerHost = true, 1
		c.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	}
	n.t.Cleanup(c.CloseIdleConnections)
	return c
}

func (c nodeClient) send(ctx context.Context, path string, body []byte) (*http.Response, error) {
	request, _ := http.NewRequestWithContext(ctx, "GET", c.url+path, bytes.NewReader(body))
	if body != nil {
		request.Method = "POST"
	}
	request.Header.Set("Accept-Encoding", "gzip, zstd")
	return c.RoundTrip(request)
}

// hangingBackend accepts connections, and never reads from them.
func hangingBackend(t *testing.T) (url string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { conn.Close() })
		}
	}()
	return "http://" + listener.Addr().String()
}

// Clients arrive until many are refused. The seed chooses their protocols, and how much there is of each kind of load.
func TestStuckServicesLeaveMemoryForOthers(t *testing.T) {
	testutil.Slow(t)
	for seed := range testseed.Each(t, 2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { overloadSmallNode(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func overloadSmallNode(t *testing.T, random *rand.Rand) {
	n := startSmallNode(t)
	photo := make([]byte, 300<<10)
	rand.NewChaCha8([32]byte{}).Read(photo)
	text := strings.Repeat(hex.EncodeToString(photo), 3)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Path != "/report" {
			io.WriteString(w, text[:4<<10])
			return
		}
		io.WriteString(w, text)
		<-r.Context().Done()
	}))
	t.Cleanup(backend.Close)
	for id, address := range map[string]string{"healthy": backend.URL, "report": backend.URL, "held": backend.URL, "hanging": hangingBackend(t)} {
		n.put("routes/"+id, fmt.Sprintf(`{"path":"/%s","timeout":"10m","compression":{},"backends":[%q]}`, id, address))
	}
	n.maintenance("on", "held", "--hold", "5m")

	var clients sync.WaitGroup
	loading, leave := context.WithCancel(t.Context())
	defer clients.Wait()
	defer leave()
	var refused atomic.Int64
	firstRefusedAt := sync.OnceValue(n.percentFilled)
	wait := func(c nodeClient, path string, body []byte) {
		response, err := c.send(loading, path, body)
		if err != nil { // the client has left, or was refused during its upload
			return
		}
		defer response.Body.Close()
		if response.StatusCode == http.StatusOK {
			<-loading.Done() // a reader that doesn't read
			return
		}
		if problem, _ := io.ReadAll(response.Body); !bytes.Contains(problem, []byte("overloaded")) {
			return // a hold has run out
		}
		refused.Add(1)
		if percent := firstRefusedAt(); percent < 66 || response.Header.Get("Retry-After") == "" {
			t.Errorf("%s was refused at %d %%, with %v", path, percent, response.Header)
		}
	}
	var healthy []nodeClient
	for _, protocol := range nodeProtocols {
		healthy = append(healthy, n.newClient(protocol))
	}
	wantServed := func(path string) (compressed bool) {
		response, err := healthy[random.IntN(len(healthy))].send(t.Context(), path, photo)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %d %.300s %v", path, response.StatusCode, body, err)
		}
		return response.Header.Get("Content-Encoding") != ""
	}

	type load struct {
		path     string
		body     []byte
		requests int
	}
	var mix []load
	for _, l := range []load{{"/hanging", nil, 24}, {"/hanging", photo, 4}, {"/held", photo, 4}, {"/report", nil, 1}} {
		for range 1 + random.IntN(4) {
			mix = append(mix, l)
		}
	}
	for refused.Load() < 2000 {
		l, c := mix[random.IntN(len(mix))], n.newClient(nodeProtocols[random.IntN(len(nodeProtocols))])
		for range l.requests {
			clients.Go(func() {
				wait(c, l.path, l.body)
				c.CloseIdleConnections()
			})
		}
		wantServed("/healthy") // it also keeps the pace of the load to that of the machine
		if peak := n.measure(); peak > smallNodeLimit*19/20 {
			t.Fatalf("the node has used %d of %d MiB", peak>>20, smallNodeLimit>>20)
		}
	}
	t.Logf("the node has used %d of %d MiB", n.measure()>>20, smallNodeLimit>>20)
	testutil.Eventually(t, "problems names a cluster", func() bool {
		_, problems, _ := n.cli("problems")
		return strings.Contains(problems, "the requests of cluster")
	})
	n.awaitText("/v1/events", "memory.full")

	leave()
	clients.Wait()
	n.maintenance("off", "held")
	testutil.Eventually(t, "responses are compressed again", func() bool {
		time.Sleep(100 * time.Millisecond)
		return wantServed("/healthy")
	})
	wantServed("/held")
	if status := n.must("GET", "/v1/status", ""); strings.Contains(status, "memory_full") {
		t.Errorf("the alarm has stayed: %s", status)
	}
}

// Refused requests leave too little garbage for the collection that would show that the memory is free again.
func TestMaxMemoryPercentAdmitsRequestsAfterTheLoad(t *testing.T) {
	testutil.Slow(t)
	n := startSmallNode(t)
	n.put("config/edge", `{"maxMemoryPercent":30,"protectMemory":false}`)
	n.put("routes/hanging", `{"path":"/hanging","timeout":"10m","backends":["`+hangingBackend(t)+`"]}`)
	n.put("routes/healthy", `{"path":"/healthy","respond":{"body":"ok"}}`)
	probe := n.newClient("HTTP/1.1")
	isServed := func() bool {
		response, err := probe.send(t.Context(), "/healthy", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		io.Copy(io.Discard, response.Body)
		return response.StatusCode == http.StatusOK
	}
	var clients sync.WaitGroup
	loading, leave := context.WithCancel(t.Context())
	defer leave()
	photo := make([]byte, 300<<10)
	n.maintenance("on", "hanging", "--hold", "5m")
	for isServed() {
		c := n.newClient("HTTP/2")
		clients.Go(func() { c.send(loading, "/hanging", photo) })
		time.Sleep(5 * time.Millisecond)
	}
	leave()
	clients.Wait()
	// The runtime's own collection comes after two minutes.
	for tries := 0; !isServed(); tries++ {
		if tries == 100 {
			t.Fatal("requests are still refused")
		}
		time.Sleep(time.Second)
	}
}

func (n *smallNode) maintenance(args ...string) {
	if exit, _, problem := n.cli(append([]string{"maintenance"}, args...)...); exit != 0 {
		n.t.Fatal(problem)
	}
}
