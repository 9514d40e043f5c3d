// Package reach finds the agent and computes the pauses between connection attempts. It is used by the programs
// that connect to an agent: the command line, services that announce themselves, and gateways that follow an
// agent. It imports only the standard library.
package reach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// DefaultAgent is the default address of an agent's API.
const DefaultAgent = "http://127.0.0.1:8500"

// Address is the address of an agent.
type Address struct {
	Network string // unix or tcp
	Address string // a path, or host:port
	Base    string // beginning of the URLs of the API
	// Missing lists the sockets that were tried first and don't exist.
	Missing []string
	// Other is the socket of another agent on this host. It is only set if Address is the socket of the agent in the
	// working directory. That socket takes precedence, although the user may have meant the other agent.
	Other string
}

// String returns the address as a URL.
func (p Address) String() string {
	if p.Network == "unix" {
		return "unix://" + p.Address
	}
	return p.Base
}

// Locate finds the agent at an address: unix:///path or http://host:port, or the short forms /path, host:port
// and :port. If address is empty, Locate uses AGENT_ADDR, else the first existing socket of an agent on this
// host, else DefaultAgent. It uses an existing socket even if no agent listens on it, since falling back to
// another agent could change the wrong one. Errors are about the address and begin with the name of the field
// that contains it.
func Locate(field, address string) (Address, error) {
	if address != "" {
		return parse(field, address)
	}
	if address = os.Getenv("AGENT_ADDR"); address != "" {
		return parse("AGENT_ADDR", address)
	}
	var missing []string
	candidates := sockets()
	for i, socket := range candidates {
		if !exists(socket) {
			missing = append(missing, socket)
			continue
		}
		p := onSocket(socket)
		p.Missing = missing
		if other := slices.IndexFunc(candidates[i+1:], exists); i == 0 && other >= 0 {
			p.Other = candidates[i+1+other]
		}
		return p, nil
	}
	p, err := parse(field, DefaultAgent)
	p.Missing = missing
	return p, err
}

// LocateFor is like Locate, for a client that may have a token, a certificate authority or a certificate. If it has such
// credentials, host:port means https://host:port unless the host is loopback, because an agent's API has TLS there.
func LocateFor(field, address string, hasCredentials bool) (Address, error) {
	p, err := Locate(field, address)
	written := cmp.Or(address, os.Getenv("AGENT_ADDR"))
	lacksScheme := p.Network == "tcp" && withScheme(written) != written
	if hasCredentials && lacksScheme && !isLoopback(p.Address) {
		p.Base = "https" + strings.TrimPrefix(p.Base, "http")
	}
	return p, err
}

// isLoopback doesn't resolve names, because the answer could differ from the answer that the connection gets.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // parse has joined them
	ip := net.ParseIP(host)
	return ip.IsLoopback() || ip.IsUnspecified() || strings.EqualFold(host, "localhost")
}

// exists also counts a socket that the user may not see, unless the working directory itself is closed, as after sudo -u.
func exists(path string) bool {
	if _, err := os.Stat("."); err != nil && !filepath.IsAbs(path) {
		return false
	}
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// sockets returns the default sockets of agents on this host: first the socket of an agent started in this directory,
// then the socket of a systemd service. RUNTIME_DIRECTORY may belong to another service, so it is only one of the
// candidates. If it contains several directories, separated by colons, the first is used.
func sockets() []string {
	dirs := []string{"grapevine-data"}
	if first, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":"); first != "" {
		dirs = append(dirs, first)
	}
	var paths []string
	for _, dir := range append(dirs, "/run/grapevine") {
		if path := filepath.Join(dir, "agent.sock"); !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths
}

func onSocket(path string) Address {
	return Address{Network: "unix", Address: path, Base: "http://agent"}
}

func parse(field, address string) (Address, error) {
	if path, ok := strings.CutPrefix(address, "unix://"); ok && path != "" {
		return onSocket(path), nil
	}
	if filepath.IsAbs(address) {
		return onSocket(address), nil
	}
	u, err := url.Parse(withScheme(address))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return Address{}, fmt.Errorf("%s %q: not like unix:///path/agent.sock, HOST:PORT or %s", field, address, DefaultAgent)
	}
	port := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	return Address{Network: "tcp", Address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), Base: u.Scheme + "://" + u.Host}, nil
}

// withScheme adds http:// to host:port and :port, the forms used for listeners. If the host is missing, it is
// 127.0.0.1. Other addresses are returned unchanged.
func withScheme(address string) string {
	host, port, err := net.SplitHostPort(address)
	if _, number := strconv.ParseUint(port, 10, 16); err != nil || number != nil {
		return address
	}
	return "http://" + net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port)
}

// Dial connects to an agent. Tests replace it.
type Dial func(context.Context, Address) (net.Conn, error)

// DialAddress is the default Dial. It prefers the UserSocket of a loopback address, because that needs no token.
func DialAddress(ctx context.Context, p Address) (net.Conn, error) {
	var dialer net.Dialer
	isLocalPort := p.Network == "tcp" && isLoopback(p.Address) && strings.HasPrefix(p.Base, "http:")
	if path, err := UserSocket(p.Address); isLocalPort && err == nil {
		if conn, err := dialer.DialContext(ctx, "unix", path); err == nil {
			return conn, nil
		}
	}
	return dialer.DialContext(ctx, p.Network, p.Address)
}

// UserSocket returns the path of the unix socket that this user's agent offers in place of its loopback address host:port. An
// agent opens it only where the system can't name the user of a TCP connection, as on macOS.
func UserSocket(address string) (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	address = strings.Replace(address, "localhost:", "127.0.0.1:", 1)
	return filepath.Join(dir, "grapevine", address), nil
}
