package main

import (
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/sdtest"
)

// The agent gets a listening socket that systemd has opened for a .socket unit. It also responds to a client that
// connected before the agent started.
func TestSocketActivation(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "GET /alive HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")

	sd, dir := sdtest.Start(t), t.TempDir()
	// LISTEN_PID must be the process id of the agent. The shell sets it to its own id, and exec keeps this id.
	cmd := exec.Command("sh", "-c", `LISTEN_PID=$$ exec "$0" run --data-dir "$1" --http "$2" --admin 127.0.0.1:0`, agentBinary(t), dir, l.Addr().String())
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+sd.Path, "LISTEN_FDS=1", "LISTEN_FDNAMES=grapevine.socket")
	cmd.ExtraFiles = []*os.File{socket}
	p := startCommand(t, dir, cmd)
	sd.Await("READY=1")
	if response, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(response), "HTTP/1.1 200 ") {
		t.Errorf("the connection from before the start got %q, %v", response, err)
	}
	p.stop()
	sd.Await("STOPPING=1")
}
