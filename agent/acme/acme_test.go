package acme_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/acme/acmetest"
	"grapevine/agent/secrets"
	"grapevine/gateway/certs"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// waitTimeout limits waits for events that normally happen within seconds.
const waitTimeout = 5 * time.Minute

// node is a node without a gateway. Its own server answers http-01 challenges.
type node struct {
	t        *testing.T
	store    *kv.Store
	secrets  *secrets.Box
	listener net.Listener

	mu      sync.Mutex // guards the fields below
	list    []*certs.Certificate
	manager *acme.Manager
}

func startNode(t *testing.T) *node {
	t.Helper()
	n := &node{t: t}
	var err error
	if n.store, err = kv.Open(kv.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.store.Close() })
	if n.secrets, err = secrets.NewBox(bytes.Repeat([]byte("k"), 32)); err != nil {
		t.Fatal(err)
	}
	if n.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: n}
	go server.Serve(n.listener)
	t.Cleanup(func() { server.Close() })
	return n
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	host, _, _ := strings.Cut(r.Host, ":")
	answer := n.manager.HTTPAnswer(host, strings.TrimPrefix(r.URL.Path, "/.well-known/acme-challenge/"))
	if answer == "" {
		http.NotFound(w, r)
		return
	}
	io.WriteString(w, answer)
}

func (n *node) port() int { return n.listener.Addr().(*net.TCPAddr).Port }

// manage runs a Manager with a configuration until stop is called.
func (n *node) manage(c acme.Config, changes ...func(*acme.Options)) (m *acme.Manager, stop func()) {
	n.t.Helper()
	log := consensus.NewSingle(n.store, nil)
	o := acme.Options{
		Name: "test", Store: n.store, Propose: log.Propose, Secrets: n.secrets,
		Spread: func(context.Context, kv.Rev) {}, Leads: func() bool { return true },
		Config:         func() (*acme.Config, error) { return &c, nil },
		OnCertificates: func(list []*certs.Certificate) { n.mu.Lock(); n.list = list; n.mu.Unlock() },
		Logger:         slog.New(slog.NewTextHandler(n.t.Output(), nil)), RenewCheck: 100 * time.Millisecond,
	}
	for _, change := range changes {
		change(&o)
	}
	m = acme.New(o)
	n.mu.Lock()
	n.manager = m
	n.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		m.Run(ctx)
	}()
	stop = sync.OnceFunc(func() { cancel(); <-ended })
	n.t.Cleanup(stop)
	return m, stop
}

// await waits until a host's certificate differs from before, and returns the new certificate.
func (n *node) await(host string, before *certs.Certificate) *certs.Certificate {
	n.t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); <-time.After(50 * time.Millisecond) {
		n.mu.Lock()
		list := n.list
		n.mu.Unlock()
		for _, c := range list {
			if c.Hosts()[0] == host && (before == nil || c.Fingerprint() != before.Fingerprint()) {
				return c
			}
		}
	}
	n.t.Fatalf("no new certificate for %s", host)
	return nil
}

func TestIssueAndRenew(t *testing.T) {
	n := startNode(t)
	server := acmetest.Start(t, acmetest.Options{HTTPPort: n.port(), Validity: 6 * time.Second})
	config := acme.Config{Hosts: []string{"shop.example.com"}, Directory: server.Directory, Roots: server.CA, Email: "ops@example.com"}
	_, stop := n.manage(config)
	first := n.await("shop.example.com", nil)
	n.await("shop.example.com", first)
	stop()
	for entry := range n.store.View().Under("") {
		// Both texts have a space, so that the base64 of an encrypted value can't contain them by chance.
		if bytes.Contains(entry.Value, []byte("PRIVATE KEY")) || bytes.Contains(entry.Value, []byte("BEGIN ")) {
			t.Errorf("%s is not encrypted", entry.Key)
		}
	}
}

// After a restart, handshakes are already waiting.
func TestLoadServesStoredCertificatesWithoutRun(t *testing.T) {
	n := startNode(t)
	server := acmetest.Start(t, acmetest.Options{HTTPPort: n.port()})
	var options acme.Options
	_, stop := n.manage(acme.Config{Hosts: []string{"shop.example.com"}, Directory: server.Directory, Roots: server.CA}, func(o *acme.Options) { options = *o })
	n.await("shop.example.com", nil)
	stop()
	served := 0
	options.OnCertificates = func(list []*certs.Certificate) { served = len(list) }
	acme.New(options).Load()
	if served != 1 {
		t.Errorf("got %d certificates, want 1", served)
	}
}

func TestWildcardByDNS(t *testing.T) {
	n := startNode(t)
	dir := t.TempDir()
	command := filepath.Join(dir, "dns")
	script := "#!/bin/sh\nif [ $1 = present ]; then echo \"$2 $3\" >>" + dir + "/zone; else echo \"$2\" >>" + dir + "/removed; fi\n"
	if err := os.WriteFile(command, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	server := acmetest.Start(t, acmetest.Options{Lookup: func(name string) (values []string) {
		zone, _ := os.ReadFile(filepath.Join(dir, "zone"))
		for line := range strings.Lines(string(zone)) {
			if record, value, _ := strings.Cut(strings.TrimSpace(line), " "); record == name {
				values = append(values, value)
			}
		}
		return values
	}})
	n.manage(acme.Config{Hosts: []string{"*.example.com"}, Directory: server.Directory, Roots: server.CA, DNS: true},
		func(o *acme.Options) { o.DNSCommand = command })
	n.await("*.example.com", nil)
	if removed, err := os.ReadFile(filepath.Join(dir, "removed")); err != nil || !strings.Contains(string(removed), "_acme-challenge.example.com.") {
		t.Errorf("the record was not removed: %q, %v", removed, err)
	}
}

// A failure is recorded for all nodes. The record is deleted when the certificate has been obtained.
func TestFailureIsRecorded(t *testing.T) {
	n := startNode(t)
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	wrong := acmetest.Start(t, acmetest.Options{HTTPPort: other.Listener.Addr().(*net.TCPAddr).Port})
	m, stop := n.manage(acme.Config{Hosts: []string{"shop.example.com"}, Directory: wrong.Directory, Roots: wrong.CA})
	testutil.Eventually(t, "a problem is recorded", func() bool { return len(m.Problems()) > 0 })
	if p := m.Problems()[0]; p.Host != "shop.example.com" || p.Error == "" {
		t.Errorf("problem %+v", p)
	}
	stop()
	right := acmetest.Start(t, acmetest.Options{HTTPPort: n.port()})
	m, _ = n.manage(acme.Config{Hosts: []string{"shop.example.com"}, Directory: right.Directory, Roots: right.CA})
	n.await("shop.example.com", nil)
	testutil.Eventually(t, "the problem is deleted", func() bool { return len(m.Problems()) == 0 })
}

func TestObtainable(t *testing.T) {
	hosts := []string{"shop.example.com", "localhost", "10.0.0.1", "shop.internal"}
	for directory, want := range map[string]string{"": "[shop.example.com]", "https://ca.internal/dir": "[shop.example.com localhost shop.internal]"} {
		if got := fmt.Sprint(acme.Obtainable(hosts, directory)); got != want {
			t.Errorf("%q: %s, want %s", directory, got, want)
		}
	}
}
