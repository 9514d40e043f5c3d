package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// A node restarts several times while clients send requests. systemd keeps the node's listening socket open. Even
// without a load balancer, no connection is refused or reset, and no request is lost.
func TestRestartsLoseNoRequest(t *testing.T) {
	testutil.Slow(t)
	t.Parallel() // most of the time, the test waits for nodes to start
	restarts := 6
	if long {
		restarts = 60
	}
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()
	sd, dir := sdtest.Start(t), t.TempDir()
	p := startBySystemd(t, sd, dir)
	address := p.proxy
	p.must("PUT", "/v1/kv/gateway/routes/shop", fmt.Sprintf(`{"path":"/shop","backends":[%q]}`, backend.URL))

	all := []*visitors{
		visit(t, "new connections", newConnections, connectOnce(address, "/shop")),
		visit(t, "keep-alive connections", 100, keepConnected(t, "http://"+address+"/shop", (*http.Protocols).SetHTTP1)),
		visit(t, "HTTP/2", 100, keepConnected(t, "http://"+address+"/shop", (*http.Protocols).SetUnencryptedHTTP2)),
	}
	for range restarts {
		for _, v := range all {
			v.await(50)
		}
		p.stop()
		if p = startBySystemd(t, sd, dir); p.proxy != address {
			t.Fatalf("the node listens on %s after a restart, and on %s before", p.proxy, address)
		}
	}
	for _, v := range all {
		v.await(50)
		v.end()
	}
}

// startBySystemd starts an agent in the same way as systemd. The new agent gets the sockets that the previous agent has
// stored in sd.
func startBySystemd(t *testing.T, sd *sdtest.Systemd, dir string) *process {
	t.Helper()
	// LISTEN_PID must be the process id of the agent. The shell sets it to its own id, and exec keeps this id.
	cmd := exec.Command("sh", "-c", `LISTEN_PID=$$ exec "$0" run --data-dir "$1" --http 127.0.0.1:0 --admin 127.0.0.1:0 --grace 100ms`, agentBinary(t), dir)
	var names []string
	for name, l := range sd.Stored() {
		socket, err := l.(*net.TCPListener).File()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		defer l.Close()
		names, cmd.ExtraFiles = append(names, name), append(cmd.ExtraFiles, socket)
	}
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+sd.Path, fmt.Sprint("LISTEN_FDS=", len(names)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	p := startCommand(t, dir, cmd)
	sd.Await("READY=1")
	return p
}
