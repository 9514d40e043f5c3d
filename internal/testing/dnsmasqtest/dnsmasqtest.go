//go:build linux

// Package dnsmasqtest runs dnsmasq on loopback for tests. It knows the domain "test", and refuses queries for others.
package dnsmasqtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/servertest"
	"grapevine/internal/testing/testutil"
)

// Server is a dnsmasq that keeps its address across restarts.
type Server struct {
	Address string // IP:PORT, for UDP and TCP
	t       testing.TB
	stop    func()
}

// Start starts a server with the given lines of configuration, such as the lines from [SRV] and [Host]. It skips the test if
// dnsmasq is missing.
func Start(t testing.TB, lines ...string) *Server {
	t.Helper()
	s := &Server{Address: porttest.Reserve(t), t: t, stop: func() {}}
	s.Set(lines...)
	return s
}

// SRV returns the line for an SRV record.
func SRV(name, target string, port, priority, weight int) string {
	return fmt.Sprintf("srv-host=%s,%s,%d,%d,%d", name, target, port, priority, weight)
}

// Host returns the line for the addresses of a host: IPv4, IPv6, or one of each.
func Host(name string, addresses ...string) string {
	return "host-record=" + name + "," + strings.Join(addresses, ",")
}

// Set replaces the lines. It restarts the server, which can't reload SRV records, or starts it after Stop.
func (s *Server) Set(lines ...string) {
	s.t.Helper()
	s.Stop()
	file := filepath.Join(s.t.TempDir(), "dnsmasq.conf")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(s.Address)
	started := func(output *testutil.Log) bool { return output.Count("started, version") > 0 }
	// With --no-daemon, it neither forks for TCP connections nor changes its user.
	s.stop = servertest.Start(s.t, started, "dnsmasq", "--no-daemon", "--log-facility=-", "--conf-file="+file,
		"--no-resolv", "--no-hosts", "--local=/test/", "--bind-interfaces", "--listen-address="+host, "--port="+port)
}

// Stop kills the server.
func (s *Server) Stop() { s.stop() }
