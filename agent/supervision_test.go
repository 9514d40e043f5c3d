package agent_test

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/internal/base/systemd"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// manager returns the Manager of an agent that the fake systemd sd starts. The Manager contains the sockets that
// earlier agents have stored in sd.
func manager(sd *sdtest.Systemd) *systemd.Manager {
	var sockets []systemd.Socket
	for name, l := range sd.Stored() {
		sockets = append(sockets, systemd.Socket{Name: name, Listener: l})
	}
	return systemd.New(sd.Path, time.Hour, sockets...)
}

// managed returns the configuration of a node that systemd has started.
func managed(t *testing.T, sd *sdtest.Systemd) agent.Config {
	c := config(t)
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {a: {path: /a, respond: {body: hello}}}")}
	c.Manager = manager(sd)
	return c
}

// next waits for the next report that contains more than the node's status.
func next(sd *sdtest.Systemd) string {
	for {
		if report := sd.Next(); len(report) > 1 || !strings.HasPrefix(report[0], "STATUS=") {
			return strings.Join(report, " ")
		}
	}
}

func TestReportsToSystemd(t *testing.T) {
	sd := sdtest.Start(t)
	n := start(t, managed(t, sd))
	want := func(parts ...string) {
		t.Helper()
		report := next(sd)
		for _, part := range parts {
			if !strings.Contains(report, part) {
				t.Errorf("the report is %q, want %q", report, parts)
			}
		}
	}
	want("FDSTORE=1", "FDNAME=http")
	want("READY=1", "STATUS=Serving 1 routes at revision 0")
	if r := n.get("http", "/a"); r.body != "hello" {
		t.Errorf("after READY=1, the route returned %s", r)
	}
	if r := n.do("socket", "POST", "/v1/reload", "{}"); r.status != 200 {
		t.Errorf("reload: %s", r)
	}
	want("RELOADING=1", "MONOTONIC_USEC=")
	want("READY=1")
	n.stop()
	want("STOPPING=1", "EXTEND_TIMEOUT_USEC=56000000", "STATUS=Not ready: the node is draining")
}

func TestFeedsWatchdog(t *testing.T) {
	sd := sdtest.Start(t)
	c := managed(t, sd)
	c.Manager = systemd.New(sd.Path, 40*time.Millisecond)
	start(t, c)
	sd.Await("READY=1")
	for range 10 {
		sd.Await("WATCHDOG=1")
	}
}

// While a node restarts, systemd keeps its socket, and connections wait for the new process.
func TestRestartRefusesNoConnection(t *testing.T) {
	sd := sdtest.Start(t)
	c := managed(t, sd)
	n := start(t, c)
	address := n.Addresses()["http"]
	sd.Await("READY=1")
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("while the node restarts: %v", err)
	}
	defer conn.Close()
	io.WriteString(conn, "GET /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")

	c.Manager = manager(sd)
	n = start(t, c)
	if now := n.Addresses()["http"]; now != address {
		t.Errorf("the address has changed from %s to %s", address, now)
	}
	response, err := io.ReadAll(conn)
	if err != nil || !strings.HasSuffix(string(response), "hello") {
		t.Errorf("the connection from before the start got %q, %v", response, err)
	}
	if report := next(sd); !strings.Contains(report, "STOPPING=1") {
		t.Errorf("the report is %q", report)
	}
	if report := next(sd); !strings.Contains(report, "READY=1") { // the agent has not sent FDSTORE=1 before, because systemd still has the socket
		t.Errorf("the report is %q", report)
	}
}

// If the configured address has changed, the agent closes the old socket before it opens the new one. So the new
// address can be 0.0.0.0 with the same port.
func TestSocketWithAnotherAddress(t *testing.T) {
	sd := sdtest.Start(t)
	c := managed(t, sd)
	c.HTTP = "127.0.0.1:0"
	n := start(t, c)
	sd.Await("READY=1")
	old := n.Addresses()["http"]
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(old)
	c.HTTP, c.Manager = "0.0.0.0:"+port, manager(sd)
	reports := make(chan []string)
	go func() {
		var all []string
		for !slices.Contains(all, "READY=1") {
			all = append(all, sd.Next()...)
		}
		reports <- all
	}()
	n = start(t, c)
	testutil.Contains(t, n.log.String(), "closing a socket from the service manager", old)
	if got := strings.Join(<-reports, " "); !strings.Contains(got, "FDSTOREREMOVE=1 FDNAME=http BARRIER=1 FDSTORE=1 FDNAME=http") {
		t.Errorf("the reports are %q", got)
	}
	response, err := http.Get("http://" + old + "/a")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
}

// A socket from a .socket unit has the name of the unit, not the name of a listener. So the agent compares addresses to
// find the listener for the socket.
func TestSocketFromUnit(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := config(t)
	c.HTTP = l.Addr().String()
	c.Manager = systemd.New("", 0, systemd.Socket{Name: "grapevine.socket", Listener: l})
	if r := start(t, c).get("http", "/alive"); r.status != 200 {
		t.Errorf("the socket returned %s", r)
	}
}

// The agent also runs if NOTIFY_SOCKET contains a path that doesn't exist. The variable may come from the environment of
// another service.
func TestServiceManagerIsGone(t *testing.T) {
	c := config(t)
	c.Manager = systemd.New("/nonexistent/notify", 0)
	n := start(t, c)
	if r := n.get("http", "/alive"); r.status != 200 {
		t.Errorf("the node returned %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Error(err)
	}
	if warnings := strings.Count(n.log.String(), "can't report to the service manager"); warnings != 1 {
		t.Errorf("%d warnings in\n%s", warnings, n.log)
	}
}

// Go opens each of these addresses as [::], and a .socket unit may have opened 0.0.0.0.
func TestSocketForAllAddresses(t *testing.T) {
	for _, test := range []struct{ network, host string }{{"tcp", "0.0.0.0"}, {"tcp", "[::ffff:0.0.0.0]"}, {"tcp", ""}, {"tcp4", "[::]"}} {
		l, err := net.Listen(test.network, ":0")
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(l.Addr().String())
		c := config(t)
		c.HTTP, c.Manager = test.host+":"+port, systemd.New("", 0, systemd.Socket{Name: "http", Listener: l})
		if log := start(t, c).log.String(); strings.Contains(log, "closing a socket") {
			t.Errorf("%s has not taken the socket %s", c.HTTP, l.Addr())
		}
	}
}

// A UDP socket is for HTTP/3, whatever its name.
func TestUDPSocketFromUnit(t *testing.T) {
	packets, err := net.ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(packets.LocalAddr().String())
	c := config(t)
	c.HTTPS, c.HTTP3 = "127.0.0.1:0", "0.0.0.0:"+port
	c.Manager = systemd.New("", 0, systemd.Socket{Name: "https", Packets: packets})
	if log := start(t, c).log.String(); strings.Contains(log, "closing a socket") {
		t.Errorf("%s has not taken the socket %s", c.HTTP3, packets.LocalAddr())
	}
}
