package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Layer is a source of certificates. If two layers have a certificate for the same host, the lower Layer has
// precedence.
type Layer int

// The layers.
const (
	Keys  Layer = iota // the cluster's store, which operators change while the gateway runs
	Files              // files on this node
	ACME               // certificates that the gateway requests from an ACME server
	layers
)

// String returns the name of the layer.
func (l Layer) String() string { return [...]string{"key", "file", "acme"}[l] }

// Store holds the certificates of a gateway, and selects one for each client. Its methods are safe for
// concurrent use. A change affects only new connections.
type Store struct {
	config *tls.Config // shared by all listeners without HTTP/2
	http2  *tls.Config // the same with HTTP/2

	mu       sync.Mutex // guards the fields below
	layers   [layers][]*Certificate
	settings Settings

	table      atomic.Pointer[table]
	challenges atomic.Pointer[func(host string) *tls.Certificate]
	named      atomic.Pointer[map[string]listenerConfigs]
	failures   failures
}

// Settings apply to the connections of all listeners.
type Settings struct {
	MinVersion uint16         // such as tls.VersionTLS13; 0: Go's default
	ClientCAs  *x509.CertPool // nil: no client certificate is requested
	Required   bool           // refuse clients without a certificate issued by ClientCAs
	NoHTTP2    bool           // let no client choose HTTP/2
}

// Status describes a certificate of a Store.
type Status struct {
	Layer       Layer
	Name        string
	Source      string
	Hosts       []string // see Certificate.Hosts
	Issuer      string
	NotBefore   time.Time
	NotAfter    time.Time
	Fingerprint string // see Certificate.Fingerprint
	Default     bool   // used if no certificate matches the requested host
}

// NewStore returns a Store without certificates. It refuses all connections.
func NewStore() *Store {
	s := &Store{}
	s.config, s.http2 = s.newConfig(defaultListener, false), s.newConfig(defaultListener, true)
	s.build()
	return s
}

// newConfig returns a configuration that always uses the current table.
func (s *Store) newConfig(listener string, http2 bool) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if c := s.challenge(hello); c != nil {
			return c, nil
		}
		c, err := s.configsOf(listener, hello)
		if http2 {
			return c.http2, err
		}
		return c.config, err
	}}
}

// Config returns the configuration for listeners that support only HTTP/1.1. It remains valid when certificates or
// settings change.
func (s *Store) Config() *tls.Config { return s.config }

// Set replaces the certificates of one layer. If no certificate is marked as the default, the default is the
// first certificate of Files, else of Keys, else of ACME.
func (s *Store) Set(layer Layer, list []*Certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.layers[layer] = slices.Clone(list)
	s.build()
}

// Configure replaces the settings for new connections.
func (s *Store) Configure(settings Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings = settings
	s.build()
}

// SetTicketKeys replaces the keys that encrypt session tickets. The first key encrypts new tickets, and all keys can
// decrypt tickets. Clients can resume their sessions at any gateway that has the same keys. An empty list changes
// nothing: until a gateway gets its first keys, it uses random ones.
func (s *Store) SetTicketKeys(keys [][32]byte) {
	if len(keys) > 0 {
		s.config.SetSessionTicketKeys(keys)
		s.http2.SetSessionTicketKeys(keys)
	}
}

// List returns the certificates of all layers, in their order.
func (s *Store) List() []Status { return slices.Clone(s.table.Load().status) }

// ExpiryWarning is the remaining lifetime at which Expiring begins to include a certificate. Certificates are
// normally renewed before that.
const ExpiryWarning = 14 * 24 * time.Hour

// Expiring returns the certificates that have expired, or expire within ExpiryWarning. It omits a certificate if
// others that last longer cover all its hosts.
func (s *Store) Expiring() (list []Status) {
	limit := time.Now().Add(ExpiryWarning)
	lasting := map[string]bool{}
	all := s.List()
	for _, c := range all {
		for _, host := range c.Hosts {
			lasting[host] = lasting[host] || c.NotAfter.After(limit)
		}
	}
	for _, c := range all {
		if !c.NotAfter.After(limit) && (len(c.Hosts) == 0 || slices.ContainsFunc(c.Hosts, func(host string) bool { return !lasting[host] })) {
			list = append(list, c)
		}
	}
	return list
}

// table is an immutable set of certificates. Handshakes read it without a lock.
type table struct {
	configs
	byHost map[string][]*tls.Certificate // best first
	others *tls.Certificate              // the default certificate, or nil
	status []Status
}

// configs are the configurations for handshakes, without and with HTTP/2.
type configs struct{ config, http2 *tls.Config }

// newConfigs adds the settings to c.
func newConfigs(s Settings, c *tls.Config) configs {
	c.NextProtos, c.MinVersion, c.ClientCAs = []string{"http/1.1"}, s.MinVersion, s.ClientCAs
	if s.ClientCAs != nil {
		c.ClientAuth, c.VerifyConnection = tls.VerifyClientCertIfGiven, refuseNegativeSerials
		if s.Required {
			c.ClientAuth = tls.RequireAndVerifyClientCert
		}
	}
	both := configs{c, c}
	if !s.NoHTTP2 {
		both.http2 = c.Clone()
		both.http2.NextProtos = []string{"h2", "http/1.1"}
	}
	return both
}

// build publishes a new table. s.mu must be held, except in NewStore.
func (s *Store) build() {
	t := &table{byHost: map[string][]*tls.Certificate{}}
	t.configs = newConfigs(s.settings, &tls.Config{GetCertificate: t.certificate})
	standard := s.defaultCertificate()
	if standard != nil {
		t.others = standard.TLS
	}
	for layer, list := range s.layers {
		for _, c := range list {
			t.status = append(t.status, status(Layer(layer), c, c == standard))
		}
		// If a host has several certificates, such as one for each year, the one that expires last comes first.
		list = slices.Clone(list)
		slices.SortStableFunc(list, func(a, b *Certificate) int { return b.TLS.Leaf.NotAfter.Compare(a.TLS.Leaf.NotAfter) })
		for _, c := range list {
			for _, host := range c.Hosts() {
				t.byHost[host] = append(t.byHost[host], c.TLS)
			}
		}
	}
	s.table.Store(t)
}

// errNegativeSerial is the error that package x509 would return without the setting x509negativeserial in go.mod, which
// is only meant for pinned certificates of destinations.
var errNegativeSerial = errors.New("x509: negative serial number")

func hasNegativeSerial(c *x509.Certificate) bool { return c.SerialNumber.Sign() < 0 }

func refuseNegativeSerials(state tls.ConnectionState) error {
	if slices.ContainsFunc(state.PeerCertificates, hasNegativeSerial) {
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: errNegativeSerial}
	}
	return nil
}

// defaultCertificate returns the certificate for hosts without a matching certificate, or nil if there are no
// certificates.
func (s *Store) defaultCertificate() *Certificate {
	// The node's own files come first, so that a new certificate in the store does not change the default.
	all := slices.Concat(s.layers[Files], s.layers[Keys], s.layers[ACME])
	if at := slices.IndexFunc(all, func(c *Certificate) bool { return c.Default }); at >= 0 {
		return all[at]
	}
	if len(all) > 0 {
		return all[0]
	}
	return nil
}

func status(layer Layer, c *Certificate, standard bool) Status {
	leaf := c.TLS.Leaf
	return Status{
		Layer: layer, Name: c.Name, Source: c.Source, Hosts: c.Hosts(), Default: standard,
		Issuer:    title(leaf.Issuer.CommonName, leaf.Issuer.Organization, leaf.Issuer.String()),
		NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter, Fingerprint: c.Fingerprint(),
	}
}

// ErrNone is the error of a handshake when the gateway has no certificate at all.
var ErrNone = errors.New("the gateway has no certificate")

// certificate selects the certificate for a client: one for the exact host, else one with a wildcard, else the
// default.
func (t *table) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	host := strings.ToLower(hello.ServerName)
	if host == "" { // a client that connects to an IP address names no host
		host = localIP(hello.Conn)
	}
	lists := [2][]*tls.Certificate{t.byHost[host]}
	if _, domain, ok := strings.Cut(host, "."); ok {
		lists[1] = t.byHost["*."+domain]
	}
	now := time.Now()
	for _, list := range lists {
		if c := best(hello, list, now); c != nil {
			return c, nil
		}
	}
	for _, list := range lists { // an expired certificate lets the client report the real problem
		if len(list) > 0 {
			return list[0], nil
		}
	}
	if t.others != nil {
		return t.others, nil
	}
	return nil, ErrNone
}

// best returns the first certificate that is valid at the time now and whose type of key the client supports, or
// nil.
func best(hello *tls.ClientHelloInfo, list []*tls.Certificate, now time.Time) *tls.Certificate {
	for _, c := range list {
		if now.Before(c.Leaf.NotAfter) && !now.Before(c.Leaf.NotBefore) && (len(list) == 1 || hello.SupportsCertificate(c) == nil) {
			return c
		}
	}
	return nil
}

// Covers reports whether the certificate for serverName is also valid for host.
func (s *Store) Covers(serverName, host string) bool {
	t := s.table.Load()
	list := t.byHost[strings.ToLower(serverName)]
	if _, domain, ok := strings.Cut(strings.ToLower(serverName), "."); ok && len(list) == 0 {
		list = t.byHost["*."+domain]
	}
	if len(list) == 0 && t.others != nil {
		list = []*tls.Certificate{t.others}
	}
	return slices.ContainsFunc(list, func(c *tls.Certificate) bool { return c.Leaf.VerifyHostname(host) == nil })
}

func localIP(conn net.Conn) string {
	if conn == nil {
		return ""
	}
	if addr, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		return addr.IP.String()
	}
	return ""
}
