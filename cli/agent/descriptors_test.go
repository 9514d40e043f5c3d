package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

const (
	// descriptorLimit is the agent's limit on open files, and crowd the number of connections.
	descriptorLimit = 256
	crowd           = 1000
)

// If there are more connections than file descriptors, the agent waits without spinning until it can accept again, and
// answers the request in progress. When the connections close, it works as before.
func TestDescriptorsRunOut(t *testing.T) {
	testutil.Extended(t)
	testutil.NeedsLinux(t, "/proc")
	t.Parallel() // it waits
	held, release := make(chan struct{}), make(chan struct{})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/held" {
			close(held)
			<-release
		}
		fmt.Fprint(w, "fine")
	}))
	t.Cleanup(backend.Close)
	answer := sync.OnceFunc(func() { close(release) })
	t.Cleanup(answer) // runs before backend.Close, which waits for the request
	dir := t.TempDir()
	run := fmt.Sprintf("ulimit -n %d && exec %q run --data-dir %q --http 127.0.0.1:0 --admin 127.0.0.1:0", descriptorLimit, agentBinary(t), dir)
	p := startCommand(t, dir, exec.Command("sh", "-c", run))
	p.must("PUT", "/v1/kv/gateway/routes/all?wait=local", fmt.Sprintf(`{"path":"/{**rest}","backends":[%q]}`, backend.URL))
	p.must("PUT", "/v1/kv/gateway/config/logging?wait=local", `{"level":"warn"}`)
	type outcome struct {
		body string
		err  error
	}
	early := make(chan outcome, 1)
	go func() {
		body, err := askOnce(p.proxy, "/held")
		early <- outcome{body, err}
	}()
	select {
	case <-held:
	case got := <-early:
		t.Fatalf("the early request did not reach its backend: %q, %v", got.body, got.err)
	}
	open, began := descriptors(t, p), time.Now()

	conns := make([]net.Conn, crowd)
	for i := range conns {
		conn, err := net.Dial("tcp", p.proxy)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		defer conn.Close()
		conns[i] = conn
	}
	testutil.Eventually(t, "the agent runs out of file descriptors", func() bool {
		return descriptors(t, p) >= descriptorLimit-1 && strings.Contains(p.output.String(), "accept failed")
	})
	// An agent that spins would never pause. One that doesn't may still have other work for a while.
	const watched = 500 * time.Millisecond
	testutil.Eventually(t, "the agent uses little CPU time", func() bool {
		before := cpuTime(t, p)
		<-time.After(watched)
		spent := cpuTime(t, p) - before
		t.Logf("%v of CPU time in %v, with %d open descriptors", spent, watched, descriptors(t, p))
		return spent <= watched/3
	})
	answer()
	if got := <-early; got.err != nil || got.body != "fine" {
		t.Errorf("the request in progress: %q, %v", got.body, got.err)
	}
	if code, _, err := p.api("GET", "/v1/status", ""); err != nil || code != 200 {
		t.Errorf("the API on an open connection: %d, %v", code, err)
	}

	for _, conn := range conns {
		conn.Close()
	}
	testutil.Eventually(t, "the agent has free descriptors", func() bool { return descriptors(t, p) <= open+5 })
	if body, err := askOnce(p.proxy, "/"); err != nil || body != "fine" {
		t.Errorf("a new client after that: %q, %v", body, err)
	}
	p.client.CloseIdleConnections()
	p.awaitStatus()
	// Each of the three TCP listeners and the unix socket logs this at most once every 10 s.
	if n, most := strings.Count(p.output.String(), "accept failed"), 4*(1+int(time.Since(began)/(10*time.Second))); n > most {
		t.Errorf("the log reports failed accepts %d times, want at most %d", n, most)
	}
	p.stop()
}

func TestIdleClientsGiveWayToDials(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(backend.Close)
	dir := t.TempDir()
	run := fmt.Sprintf("ulimit -n %d && exec %q run --data-dir %q --http 127.0.0.1:0 --admin 127.0.0.1:0", descriptorLimit, agentBinary(t), dir)
	p := startCommand(t, dir, exec.Command("sh", "-c", run))
	p.must("PUT", "/v1/kv/gateway/routes/held?wait=local", fmt.Sprintf(`{"path":"/held","backends":[%q]}`, backend.URL))
	ask := func(conn net.Conn, rest string, want int) {
		fmt.Fprint(conn, rest+" HTTP/1.1\r\nHost: a\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || response.StatusCode != want {
			t.Fatalf("%s: got %v, %v; want %d", rest, response, err, want)
		}
	}
	const waiting = 40 // these have sent nothing, so they don't count as idle
	conns := make([]net.Conn, descriptorLimit)
	for i := range conns {
		conn, err := net.Dial("tcp", p.proxy)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conns[i] = conn
		if i < len(conns)-waiting {
			ask(conn, "HEAD /", 404)
		}
	}
	for _, conn := range conns[len(conns)-waiting:] {
		ask(conn, "GET /held", 200)
	}
}

// descriptors returns the number of open files of the agent.
func descriptors(t *testing.T, p *process) int {
	t.Helper()
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

// cpuTime returns the CPU time of the agent (proc_pid_stat(5), fields 14 and 15, in hundredths of a second).
func cpuTime(t *testing.T, p *process) time.Duration {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	_, behind, _ := strings.Cut(string(stat), ") ") // the name of the program may have spaces
	fields := strings.Fields(behind)
	var user, system int64
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond
}
