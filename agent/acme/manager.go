package acme

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"

	"grapevine/agent/internal/dnsprovider"
	"grapevine/agent/secrets"
	"grapevine/gateway/certs"
	"grapevine/internal/peer"
	"grapevine/kv"
)

// Options configure a Manager. All fields are required, except where stated.
type Options struct {
	// Name is the name of this node.
	Name  string
	Store interface {
		View() kv.View
		Changed() <-chan struct{}
	}
	Propose func(ctx context.Context, t kv.Txn) (kv.Result, error)
	// Spread waits until all live nodes serve a revision, or ctx is done.
	Spread  func(ctx context.Context, rev kv.Rev)
	Secrets *secrets.Box
	// Leads reports whether this node is the leader. Only the leader obtains certificates.
	Leads func() bool
	// Config returns the current configuration, or nil if there is none. An error is listed by Problems.
	Config func() (*Config, error)
	// OnCertificates is called with the certificates to serve, one for each host, whenever one changes.
	OnCertificates func([]*certs.Certificate)
	// HTTPS is the address of the gateway's listener for TLS; nil: it has none, and tls-alpn-01 is not used.
	HTTPS net.Addr
	// DNSCommand is a program that changes DNS records; empty: none.
	DNSCommand string
	Logger     *slog.Logger
	// RenewCheck is how often the leader looks for certificates to renew or to delete; 0: 10 minutes.
	RenewCheck time.Duration

	// Deprecated: not used.
	Node, Boot string
	// Deprecated: not used.
	Alive func(node string) bool
	// Deprecated: not used.
	HTTP net.Addr
}

// Config is an operator's configuration for ACME.
type Config struct {
	Email     string
	Hosts     []string // sorted
	Directory string   // URL of the ACME server's directory; empty: Let's Encrypt
	Roots     []byte   // CA certificates (PEM) that the ACME server's own certificate is verified with; nil: the system's
	Profile   string
	DNS       bool // use dns-01 challenges
	DNSWait   time.Duration
	// DNSProvider creates the records of dns-01 challenges in its zone; nil: only Options.DNSCommand does.
	DNSProvider *dnsprovider.Provider
	// KeyID and MACKey identify the external account, if the ACME server requires one.
	KeyID, MACKey string
}

func (c *Config) directory() string { return cmp.Or(c.Directory, certmagic.LetsEncryptProductionCA) }

// Obtainable returns the hosts for which an ACME server can issue certificates. If directory is empty, the
// server is a public one, which issues no certificates for internal names.
func Obtainable(hosts []string, directory string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		return !certmagic.SubjectQualifiesForCert(host) || certmagic.SubjectIsIP(host) || directory == "" && !certmagic.SubjectQualifiesForPublicCert(host)
	})
}

// Manager obtains certificates if this node is the leader, and passes the certificates in the store to
// OnCertificates.
type Manager struct {
	o         Options
	transport func(*Config) http.RoundTripper // tests replace it
	latest    atomic.Pointer[reading]
}

// reading is a result of Options.Config.
type reading struct {
	config *Config
	err    error
}

// New returns a Manager.
func New(o Options) *Manager {
	o.RenewCheck = cmp.Or(o.RenewCheck, 10*time.Minute)
	m := &Manager{o: o, transport: newTransport}
	m.latest.Store(new(reading))
	return m
}

// poll is the interval at which a node checks whether it is the leader and whether the configuration has
// changed.
const poll = time.Second

// Run runs the manager until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	m.readConfig()
	var passing sync.WaitGroup
	defer passing.Wait()
	passing.Go(func() { m.pass(ctx) })
	peer.WhileLeader(ctx, poll, m.o.Leads, func(leading context.Context) {
		if now := m.latest.Load(); now.err == nil {
			m.lead(ctx, leading, now.config)
		}
	})
	return nil
}

func (m *Manager) readConfig() {
	config, err := m.o.Config()
	if before := m.latest.Swap(&reading{config, err}); err != nil && (before.err == nil || before.err.Error() != err.Error()) {
		m.o.Logger.Error("certificates can't be obtained", "err", err)
	}
}

// pass follows the configuration and the store, and calls OnCertificates whenever the certificates to serve change,
// until ctx is done.
func (m *Manager) pass(ctx context.Context) {
	ticker := time.NewTicker(poll)
	defer ticker.Stop()
	var known map[kv.Key]pair
	var served []*certs.Certificate
	var seen kv.Rev
	for {
		changed := m.o.Store.Changed()
		if view := m.o.Store.View(); view.Rev() != seen {
			seen, known = view.Rev(), m.readPairs(view, known)
			if list := toServe(known, m.latest.Load().config); !slices.Equal(list, served) {
				served = list
				m.o.OnCertificates(list)
			}
		}
		select {
		case <-changed:
		case <-ticker.C:
			m.readConfig()
			seen = kv.Rev{} // the choice also depends on the configuration, the time and the keys that decrypt
		case <-ctx.Done():
			return
		}
	}
}
