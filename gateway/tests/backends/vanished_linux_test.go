//go:build !portable

package backends_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"grapevine/gateway/gatewaytest"
)

// vanishedHost returns the address of a listener whose queue is full, so that Linux drops the packets of new connections.
func vanishedHost(t *testing.T) string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	raw, _ := l.SyscallConn()
	_ = raw.Control(func(fd uintptr) { _ = unix.Listen(int(fd), 0) })
	first, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { first.Close() })
	_ = raw.Control(func(fd uintptr) { _, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1) })
	return l.Addr().String()
}

func TestVanishedHostCostsNoRequest(t *testing.T) {
	var cases sync.WaitGroup // they only wait, so more run at once than with t.Parallel
	defer cases.Wait()
	for _, scheme := range []string{"http", "https"} {
		for _, protocol := range []string{"off", "on", "grpc"} {
			for _, size := range []int{0, 10, 100_000} {
				cases.Go(func() {
					t.Run(fmt.Sprint(scheme, ",", protocol, ",", size), func(t *testing.T) {
						testVanishedHost(t, scheme, protocol, strings.Repeat("x", size))
					})
				})
			}
		}
	}
}

// protocol is grpc, or a value of the cluster's http2.
func testVanishedHost(t *testing.T, scheme, protocol, body string) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got, err := io.ReadAll(r.Body); err != nil || string(got) != body {
			t.Errorf("the backend got %d of %d bytes: %v", len(got), len(body), err)
		}
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", "0")
	}))
	t.Cleanup(server.Close)
	if protocol != "off" {
		server.Config.Protocols, server.EnableHTTP2 = gatewaytest.OnlyHTTP2(), true
	}
	settings := fmt.Sprintf(`"loadBalancing":"roundRobin","http2":%q`, strings.Replace(protocol, "grpc", "auto", 1))
	if scheme == "https" {
		server.StartTLS()
		settings += fmt.Sprintf(`,"tls":{"allowSelfSigned":true,"pins":["%x"]}`, sha256.Sum256(server.Certificate().Raw))
	} else {
		server.Start()
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":"%s://%s","b":%q},%s}`, scheme, vanishedHost(t), server.URL, settings))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","timeout":"5s"}`)
	request := "GET /r HTTP/1.1\nHost: a\n\n"
	if body != "" {
		request = fmt.Sprintf("POST /r HTTP/1.1\nHost: a\nContent-Length: %d\n\n%s", len(body), body)
	}
	for range 2 {
		if protocol == "grpc" {
			if got := f.GrpcStatus("/r", strings.NewReader(body), "Grpc-Timeout: 5S"); got != "0 " {
				t.Errorf("got the status %s", got)
			}
		} else if a := f.Raw(request); a.StatusCode != 200 {
			t.Errorf("got %d, want 200", a.StatusCode)
		}
	}
}
