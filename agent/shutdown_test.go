package agent_test

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/systemd"
	"grapevine/internal/testing/testutil"
)

// held is a backend that delays its responses until the test releases them.
type held struct {
	arrived chan struct{}
	release chan struct{}
}

// hold starts a node with a route to such a backend, and sends a request that the backend holds.
func hold(t *testing.T, c agent.Config) (*node, held, chan reply) {
	t.Helper()
	h := held{make(chan struct{}), make(chan struct{})}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.arrived <- struct{}{}
		select {
		case <-h.release:
			io.WriteString(w, "done")
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {slow: {path: /slow, backends: [\""+server.URL+"\"]}}")}
	n := start(t, c)
	answer := make(chan reply, 1)
	go func() {
		r, err := n.ask("http", "GET", "/slow", "")
		if err != nil {
			r = reply{body: err.Error()}
		}
		answer <- r
	}()
	<-h.arrived
	return n, h, answer
}

// events returns a function that returns the data of the next event of a watch.
func (n *node) events(path, lastID string) func() string {
	n.t.Helper()
	request, err := http.NewRequestWithContext(n.t.Context(), "GET", "http://"+n.Addresses()["admin"]+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	if lastID != "" {
		request.Header.Set("Last-Event-ID", lastID)
	}
	response, err := client(n.t, "tcp", n.Addresses()["admin"]).Do(request)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func() string {
		n.t.Helper()
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return data
			}
		}
		n.t.Fatalf("the stream ended: %v", lines.Err())
		return ""
	}
}

func TestShutdownCompletesRequests(t *testing.T) {
	c := config(t)
	n, backend, answer := hold(t, c)
	events := n.events("/v1/watch", "")
	events() // wait until the stream is open

	n.stop()
	n.log.Await(t, "agent is stopping")
	// The node is no longer ready, and the API still responds.
	if r := n.get("socket", "/ready"); r.status != 503 || !strings.Contains(r.body, "draining") {
		t.Errorf("readiness returned %s", r)
	}
	// New connections are refused, and requests in progress are completed.
	for {
		if _, err := n.ask("http", "GET", "/alive", ""); err != nil {
			break
		}
	}
	close(backend.release)
	if r := <-answer; r.body != "done" {
		t.Errorf("the request in progress got %s", r)
	}
	if e := events(); e != `{"reason":"the agent is stopping"}` {
		t.Errorf("the watch got %s", e)
	}
	if err := n.wait(); err != nil {
		t.Errorf("the agent stopped with %v", err)
	}
	// The store is closed and the data directory unlocked.
	start(t, c)
}

func TestGraceKeepsServing(t *testing.T) {
	c := config(t)
	c.Grace = time.Hour
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {a: {path: /a, backends: [\""+backend(t, "a")+"\"]}}")}
	n := start(t, c)
	n.stop()
	n.log.Await(t, "agent is stopping")
	if r := n.get("http", "/ready"); r.status != 503 {
		t.Errorf("readiness returned %s", r)
	}
	response, err := http.Get("http://" + n.Addresses()["http"] + "/a")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "a /a" || !response.Close {
		t.Errorf("the route returned %q, %v, Connection: close is %v", body, err, response.Close)
	}
	n.Force() // ends the grace period of an hour
	n.wait()
}

// If systemd keeps the proxy's socket, new connections wait until the agent has restarted. To keep this wait short, a
// stopping agent ends WebSockets and event streams at once.
func TestStreamsEndBeforeARestart(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err == nil { // the example of RFC 6455 §1.3
				io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
				io.Copy(io.Discard, conn)
				conn.Close()
			}
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: hello\n\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	c := config(t)
	c.Manager, c.Drain = systemd.New("", 0), time.Hour
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {all: {path: \"/{**rest}\", backends: [\""+server.URL+"\"]}}")}
	n := start(t, c)
	request, err := http.NewRequest("GET", "http://"+n.Addresses()["http"]+"/socket", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}}
	socket, err := http.DefaultClient.Do(request)
	if err != nil || socket.StatusCode != http.StatusSwitchingProtocols {
		t.Fatal(socket, err)
	}
	defer socket.Body.Close()
	events, err := http.Get("http://" + n.Addresses()["http"] + "/events")
	if err != nil {
		t.Fatal(err)
	}
	defer events.Body.Close()
	if _, err := io.ReadFull(events.Body, make([]byte, len("data: hello"))); err != nil {
		t.Fatal(err)
	}
	n.stop()
	if frame, err := io.ReadAll(socket.Body); !strings.HasPrefix(string(frame), "\x88\x02\x03\xe9") { // a close frame with status 1001
		t.Errorf("the WebSocket ended with %x, %v", frame, err)
	}
	if err := n.wait(); err != nil { // if the agent waited for the streams, this would take an hour
		t.Error(err)
	}
}

func TestGraceSettings(t *testing.T) {
	for _, test := range []struct {
		flag    time.Duration
		file    string
		managed bool
		want    string
	}{
		{want: "0s"},
		{managed: true, want: "5s"},
		{managed: true, file: "node: {grace: 9s}", want: "9s"},
		{managed: true, file: "node: {grace: 0s}", want: "0s"},
		{managed: true, file: "node: {grace: 9s}", flag: 7 * time.Second, want: "7s"},
		{managed: true, file: "node: {grace: 9s}", flag: -1, want: "0s"},
	} {
		c := config(t)
		c.Grace, c.Managed = test.flag, test.managed
		c.ConfigFiles = []string{file(t, "gateway.yaml", test.file)}
		if test.file == "" {
			c.ConfigFiles = nil
		}
		n := start(t, c)
		n.Force()
		if err := n.stopped(); err != nil {
			t.Error(err)
		}
		if !strings.Contains(n.log.String(), `"grace":"`+test.want+`"`) {
			t.Errorf("%+v: the log is\n%s", test, n.log)
		}
	}
}

func TestDrainTimeout(t *testing.T) {
	c := config(t)
	c.Drain = time.Millisecond
	n, _, answer := hold(t, c)
	err := n.stopped()
	if err == nil || !strings.Contains(err.Error(), "http listener: requests were still in progress") {
		t.Errorf("the agent stopped with %v", err)
	}
	if r := <-answer; r.status != 0 {
		t.Errorf("the aborted request got %s", r)
	}
	start(t, c)
}

func TestForceAbortsRequests(t *testing.T) {
	c := config(t)
	n, _, answer := hold(t, c)
	n.Force()
	if err := n.stopped(); err == nil {
		t.Error("the agent did not report the request that it aborted")
	}
	if r := <-answer; r.status != 0 {
		t.Errorf("the aborted request got %s", r)
	}
}

// signalled runs an agent with Run, and returns its log and the result.
func signalled(t *testing.T, c agent.Config) (*testutil.Log, chan error) {
	t.Helper()
	l, done := new(testutil.Log), make(chan error, 1)
	go func() { done <- agent.Run(t.Context(), c, l) }()
	l.Await(t, "agent is up")
	return l, done
}

// returned waits for the result of Run.
func returned(t *testing.T, done chan error, l *testutil.Log) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(waitTimeout):
		t.Fatalf("the agent did not stop; its log:\n%s", l)
		return nil
	}
}

func kill(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(os.Getpid(), s); err != nil {
		t.Fatal(err)
	}
}

func TestSignals(t *testing.T) {
	c := config(t)
	path := file(t, "gateway.yaml", "{}")
	c.ConfigFiles = []string{path}
	l, done := signalled(t, c)
	kill(t, syscall.SIGHUP)
	l.Await(t, "reload done")
	write(t, path, "routes: [")
	kill(t, syscall.SIGHUP)
	l.Await(t, "reload rejected")
	kill(t, syscall.SIGTERM)
	if err := returned(t, done, l); err != nil {
		t.Errorf("the agent stopped with %v", err)
	}
	testutil.Contains(t, l.String(), "agent has stopped")
}

func TestSecondSignalForcesShutdown(t *testing.T) {
	c := config(t)
	c.Grace = time.Hour
	l, done := signalled(t, c)
	kill(t, syscall.SIGINT)
	l.Await(t, "agent is stopping")
	kill(t, syscall.SIGTERM)
	if err := returned(t, done, l); err != nil {
		t.Errorf("the agent stopped with %v", err)
	}
}

func TestRunReturnsStartError(t *testing.T) {
	c := config(t)
	c.HTTP = occupied(t)
	err := agent.Run(t.Context(), c, io.Discard)
	if err == nil || !strings.Contains(err.Error(), c.HTTP) {
		t.Errorf("run returned %v", err)
	}
}

// Requests that take long, or never end, keep their time to finish. Meanwhile, new connections are served.
func TestLongRequestsBlockNoConnectionBeforeARestart(t *testing.T) {
	c := config(t)
	c.Manager, c.Drain = systemd.New("", 0), time.Hour
	ca := certstest.NewAuthority(t, "Test Root")
	pair := ca.Issue(t, "shop.example.com")
	c.HTTPS, c.Certificates = "127.0.0.1:0", []certs.Location{{Cert: file(t, "shop.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}}
	n, backend, answer := hold(t, c)
	n.stop()
	n.log.Await(t, "serving new connections")
	if r, _ := n.secureGet(ca, "shop.example.com", "/alive"); r.status != 200 {
		t.Errorf("the HTTPS listener returned %s", r)
	}
	if r := n.get("http", "/ready"); r.status != 503 {
		t.Errorf("readiness returned %s", r)
	}
	close(backend.release)
	if r := <-answer; r.body != "done" {
		t.Errorf("the request in progress got %s", r)
	}
	if err := n.wait(); err != nil {
		t.Error(err)
	}
}

// A gRPC watch never ends. That it is cut off is no failure of a restart.
func TestWatchDoesNotFailARestart(t *testing.T) {
	h2c := new(http.Protocols)
	h2c.SetUnencryptedHTTP2(true)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Write(make([]byte, 5))
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	server.Config.Protocols = h2c
	server.Start()
	t.Cleanup(server.Close)
	c := config(t)
	c.Manager, c.Drain = systemd.New("", 0), time.Millisecond
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {watch: {path: /watch, backends: [\""+server.URL+"\"]}}")}
	n := start(t, c)
	watch, err := (&http.Client{Transport: &http.Transport{Protocols: h2c}}).Post("http://"+n.Addresses()["http"]+"/watch", "application/grpc", nil)
	if err != nil || watch.StatusCode != 200 {
		t.Fatal(watch, err)
	}
	defer watch.Body.Close()
	if err := n.stopped(); err != nil {
		t.Error(err)
	}
	testutil.Contains(t, n.log.String(), "were aborted")
}
