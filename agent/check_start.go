package agent

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/agent/mux"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// needsStore marks the warnings about faults that keys in the store may resolve. packaging/postinst looks for it.
const needsStore = "needs_store"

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
	defer func() { err = errors.Join(err, a.release()) }()
	if err := a.checkTable(); err != nil {
		return err
	}
	return errors.Join(a.checkCertificates(), checkDataDir(a.settings.dataDir), a.checkListeners(), a.checkAdvertise())
}

// checkTable builds the table with an empty store. If the node has a store, faults are only warnings, because the files may
// refer to its clusters, secrets and policies.
func (a *Agent) checkTable() (err error) {
	a.id = newNodeID(time.Now())
	if a.store, err = kv.Open(kv.Options{}); err != nil {
		return err
	}
	if err := a.openSecrets(); err != nil {
		return err
	}
	err = a.load(a.file)
	faults, ofFiles := errors.AsType[spec.Faults](err)
	if !ofFiles || a.settings.dataDir == "" {
		return err
	}
	if _, noStore := os.Stat(filepath.Join(a.settings.dataDir, "kv.db")); noStore != nil {
		return err
	}
	a.logger.Warn("the files are only valid if the store has what they refer to; a reload checks that", "code", needsStore, "err", faults)
	return nil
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
	return checkFormat(path)
}

func checkWritable(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }

func (a *Agent) checkListeners() error {
	s := a.settings
	problems := []error{s.checkListener("socket", "unix", s.socket.value)}
	for _, l := range []setting{s.http, s.https, s.http3, s.admin, s.metrics, s.gossip} {
		problems = append(problems, s.checkListener(l.name, "tcp", l.value))
	}
	for _, l := range s.named.own {
		network, address := l.Address.Socket()
		problems = append(problems, s.checkListener(string(l.Name), network, address))
	}
	return errors.Join(problems...)
}

// checkListener checks the host or the directory of an address. The running node may still have the address itself.
func (s settings) checkListener(name, network, address string) (err error) {
	switch {
	case address == "":
	case network != "unix":
		err = checkHost(address)
	case len(address) > maxSocketPath:
		err = longSocketPath(address)
	case absolute(filepath.Dir(address)) != absolute(s.dataDir): // a start creates the data directory
		err = checkWritable(filepath.Dir(address))
	}
	if err != nil {
		return fmt.Errorf("%s listener %q: %w", name, address, err)
	}
	return nil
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
