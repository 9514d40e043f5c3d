package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/agent/cluster/bootstrap/joinstore"
	"grapevine/agent/cluster/mux"
	"grapevine/gateway/certs"
)

// CheckStart checks settings, files and certificates as a start would, and writes warnings to log. It changes nothing, and
// opens neither the store nor the node's ports, so the node may be running. KeepLastGood excuses no fault.
func CheckStart(config Config, log io.Writer) (err error) {
	a := New(config, io.Discard)
	a.logger = slog.New(slog.NewTextHandler(&lineWriter{w: log}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := config.checkEnvironment(); err != nil {
		return err
	}
	if a.file, a.settings, err = a.readOwnFiles(); err != nil {
		return err
	}
	a.logIdleSettings()
	a.logNotices(a.file)
	if err := checkDataDir(a.settings.dataDir); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.release()) }()
	if err := a.checkTable(); err != nil {
		return err
	}
	a.logClosedPaths()
	return errors.Join(a.checkCertificates(), a.checkListeners(), a.checkAdvertise(), a.checkMembership(), a.checkLeaderRelease())
}

var errNotRunning = errors.New("no node answers on the socket")

// askRunningNode sends a GET to the node that runs at this node's socket, and returns the body of the response. The error
// may be errNotRunning.
func (a *Agent) askRunningNode(path string) (io.ReadCloser, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", a.settings.socket.value)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotRunning, err)
		}
		return conn, nil
	}
	client := http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get("http://agent" + path)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("the running node has answered %s", response.Status)
	}
	return response.Body, nil
}

func (a *Agent) checkCertificates() error {
	if a.gateway != nil {
		a.certificates = certs.NewWatcher(a.gateway.Certificates(), a.logger)
	}
	if _, err := a.prepareCertificates(a.file, a.settings); err != nil || !a.settings.remote() {
		return err
	}
	_, err := a.apiTLS()
	return err
}

// checkDataDir returns an error unless this process can use or create the directory.
func checkDataDir(path string) error {
	if path == "" {
		return nil
	}
	dir := absolute(path)
	for errors.Is(checkWritable(dir), fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	if err := checkWritable(dir); err != nil {
		return dataDirError(path, err)
	}
	for _, name := range []string{"agent.lock", "kv.db", "raft", "raft/raft.db", "raft/snapshots"} {
		if err := unix.Access(filepath.Join(path, name), unix.R_OK|unix.W_OK); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return dataDirError(path, fmt.Errorf("%s: %w", name, err))
		}
	}
	return checkFormat(path)
}

func checkWritable(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }

// checkListeners checks that each listener's address could be opened, and that no two listeners share one.
func (a *Agent) checkListeners() error {
	var problems []error
	type listener struct{ name, network, address string }
	s := a.settings
	all := []listener{{"socket", "unix", s.socket.value}, {s.http3.name, "udp", s.http3.value}}
	for _, l := range []setting{s.http, s.https, s.admin, s.metrics, s.gossip} {
		all = append(all, listener{l.name, "tcp", l.value})
	}
	for _, l := range s.named.own {
		network, address := l.Address.Socket()
		all = append(all, listener{string(l.Name), network, address})
	}
	all = slices.DeleteFunc(all, func(l listener) bool { return l.address == "" })
	for i, l := range all {
		err := s.checkListener(l.network, l.address)
		for _, other := range all[:i] {
			if other.network == l.network && addressesCollide(other.address, l.address) {
				err = fmt.Errorf("the %s listener has this address too", other.name)
			}
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s listener %q: %w", l.name, l.address, err))
		}
	}
	return errors.Join(problems...)
}

// addressesCollide reports whether two listeners can't both have their addresses, such as :80 and 127.0.0.1:80.
func addressesCollide(a, b string) bool {
	hostA, portA, err := net.SplitHostPort(a)
	if err != nil { // the path of a socket
		return a == b
	}
	hostB, portB, _ := net.SplitHostPort(b)
	covers := func(host, other string) bool {
		return host == other || host == "" || host == "::" || (host == "0.0.0.0" && !strings.Contains(other, ":"))
	}
	return portA == portB && portA != "0" && (covers(hostA, hostB) || covers(hostB, hostA))
}

// checkListener checks the host or the directory of an address. The running node may still have the address itself.
func (s settings) checkListener(network, address string) error {
	if network != "unix" {
		return checkHost(address)
	}
	if len(address) > maxSocketPath {
		return longSocketPath(address)
	}
	if info, err := os.Lstat(address); err == nil && info.Mode().Type() != fs.ModeSocket {
		return checkSocket(address)
	}
	dir := absolute(filepath.Dir(address))
	err := checkWritable(dir)
	if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(absolute(s.dataDir)+"/", dir+"/") {
		return nil // a start creates it together with the data directory
	}
	return err
}

func checkHost(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return err
	}
	l, err := listenTCP(net.JoinHostPort(host, "0"))
	if err != nil {
		return err
	}
	return l.Close()
}

func (a *Agent) checkAdvertise() error {
	if a.config.Advertise == "" || a.settings.gossip.value == "" {
		return nil
	}
	_, err := mux.Reachable{}.Find(netip.MustParseAddrPort(DefaultGossip), a.config.Advertise, nil)
	return err
}

// checkMembership checks that the node can take the role in its cluster that the settings ask for.
func (a *Agent) checkMembership() error {
	if a.settings.gossip.value == "" {
		return nil
	}
	if !isMember(a.settings.dataDir) {
		place := joinstore.Location(a.config.KeepSecret)
		if err := joinstore.CheckSecret(place); err != nil {
			return fmt.Errorf("--keep-secret %q: %w", place, err)
		}
	}
	return a.clusterOptions().CheckRole()
}
