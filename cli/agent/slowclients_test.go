package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// slowClients is the number of connections of slow clients.
const slowClients = 100

// All connections of slowhttptest are closed within the time limits, and another client is not affected.
func TestSlowClients(t *testing.T) {
	t.Parallel() // it spends its time waiting for slow clients
	tool := testutil.Tool(t, "slowhttptest")
	large := bytes.Repeat([]byte("x"), 32<<20)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/large" {
			w.Header().Set("Content-Length", strconv.Itoa(len(large)))
			w.Write(large)
			return
		}
		fmt.Fprint(w, "fine")
	}))
	t.Cleanup(backend.Close)
	p := startAgent(t, t.TempDir())
	p.must("PUT", "/v1/kv/gateway/routes/all?wait=local", fmt.Sprintf(`{"path":"/{**rest}","backends":[%q]}`, backend.URL))
	p.must("PUT", "/v1/kv/gateway/routes/bodies?wait=local", fmt.Sprintf(`{"path":"/bodies","backends":[%q],"idleTimeout":"2s"}`, backend.URL))
	for _, tt := range []struct {
		name, path string
		flags      string
		bound      time.Duration // time limit, configured or default
		long       bool
	}{
		{"heads", "/", "-H -i 1", 10 * time.Second, true},
		{"bodies", "/bodies", "-B -i 5 -s 8192 -x 10", 2 * time.Second, false},
		// The client reads 256 bytes per second, with a small receive window.
		{"readers", "/large", "-X -n 1 -w 512 -y 1024 -z 256", time.Minute, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.long && !long {
				t.Skip("is one of the long tests")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*tt.bound+waitTimeout)
			defer cancel()
			duration := int((2*tt.bound + waitTimeout).Seconds())
			flags := fmt.Sprintf("%s -c %d -r %d -l %d -p 3 -u http://%s%s", tt.flags, slowClients, slowClients, duration, p.proxy, tt.path)
			ended := make(chan string, 1)
			go func() {
				out, _ := exec.CommandContext(ctx, tool, strings.Fields(flags)...).CombinedOutput() // its exit code has no meaning
				ended <- colours.ReplaceAllString(string(out), "")
			}()
			served := 0
			for out := ""; out == ""; {
				select {
				case out = <-ended:
					checkSlow(t, out, tt.bound)
				case <-time.After(20 * time.Millisecond):
					if body, err := askOnce(p.proxy, "/"); err != nil || body != "fine" {
						t.Fatalf("another client got %q, %v", body, err)
					}
					served++
				}
			}
			t.Logf("%d requests of another client were served", served)
		})
	}
}

// A client that sends its request head line by line is disconnected after a while, even if it keeps sending.
func TestSlowHead(t *testing.T) {
	testutil.Extended(t)
	t.Parallel() // it waits for the disconnect
	p := startAgent(t, t.TempDir())
	conn, err := net.Dial("tcp", p.proxy)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, conn)
	}()
	io.WriteString(conn, "GET / HTTP/1.1\r\n")
	for deadline := time.After(10*time.Second + waitTimeout); ; {
		select {
		case <-ended:
			return
		case <-deadline:
			t.Fatal("the client was not disconnected")
		case <-time.After(500 * time.Millisecond):
			io.WriteString(conn, "X-A: b\r\n") // fails after the disconnect
		}
	}
}

var (
	colours   = regexp.MustCompile("\x1b\\[[0-9;]*[A-Za-z]")
	endedOn   = regexp.MustCompile(`Test ended on (\d+)\w* second`)
	connected = regexp.MustCompile(`connected: +(\d+)`)
)

// checkSlow checks that the tool could connect, and that the server closed all of its connections.
func checkSlow(t *testing.T, out string, bound time.Duration) {
	t.Helper()
	found := endedOn.FindStringSubmatch(out)
	if found == nil || !strings.Contains(out, "No open connections left") || strings.Contains(out, "service available:   NO") {
		t.Fatalf("slowhttptest says:\n%s", out)
	}
	most := 0
	for _, status := range connected.FindAllStringSubmatch(out, -1) {
		n, _ := strconv.Atoi(status[1])
		most = max(most, n)
	}
	t.Logf("all closed after %s s, at most %d connected", found[1], most)
	// The tool notices a closed connection at its next write, or when it has read the data before the end.
	if seconds, _ := strconv.Atoi(found[1]); time.Duration(seconds)*time.Second > bound+waitTimeout {
		t.Errorf("all connections ended after %d s; the limit is %v", seconds, bound)
	}
}
