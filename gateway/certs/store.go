package certs

import (
	"cmp"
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
	// OnFailure is called for each failed handshake, unless it is nil. silent means that the client has only closed the
	// connection or waited, as health checks do. Set it before the first Listen.
	OnFailure func(host, reason string, silent bool)

	config *tls.Config // shared by all listeners without HTTP/2
	http2  *tls.Config // the same with HTTP/2

	mu       sync.Mutex // guards the fields below
	layers   [layers][]*Certificate
	byHost   [layers]hostIndex
	scoped   scoped
	settings Settings

	table      atomic.Pointer[table]
	challenges atomic.Pointer[func(host string) *tls.Certificate]
	named      atomic.Pointer[map[string]listenerConfigs]
	// asked has, by host, the authorities whose client certificates a handshake asks for. AskClients sets it.
	asked    atomic.Pointer[map[string]*x509.CertPool]
	failures failures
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
	Hosts       []string // the names and IP addresses that it is valid for, in lower case
	Issuer      string
	NotBefore   time.Time
	NotAfter    time.Time
	Fingerprint string // the SHA-256 of the certificate without its chain, in hexadecimal
	Default     bool   // used if no certificate matches the requested host
	Retired     bool   // nobody needs a successor, so its expiry is no problem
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
		c, err := s.configsOf(listener, hello.ServerName)
		switch {
		case err != nil:
			return nil, err
		case http2:
			return s.asking(c.http2, hello), nil
		}
		return s.asking(c.config, hello), nil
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
	s.byHost[layer] = reindex(s.byHost[layer], unscoped(s.layers[layer]), unscoped(list))
	s.layers[layer] = slices.Clone(list)
	s.scoped = indexScoped(s.layers)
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
func (s *Store) List() []Status { return slices.Clone(s.table.Load().status()) }

// FirstExpiry returns when the first of the certificates expires, or the zero time if there are none. Retired ones don't count.
func (s *Store) FirstExpiry() time.Time { return s.table.Load().firstExpiry() }

// ExpiryWarning is the remaining lifetime at which Expiring begins to include a certificate. Certificates are
// normally renewed before that.
const ExpiryWarning = 14 * 24 * time.Hour

// Expiring returns the certificates that have expired, or expire within ExpiryWarning. One whose whole lifetime is no
// longer than that is only included in its last quarter. Expiring omits a certificate if
// others that last longer take over all its hosts without a gap. Nothing takes over from one that is only for clients.
func (s *Store) Expiring() (list []Status) {
	t, limit := s.table.Load(), time.Now().Add(ExpiryWarning)
	if t.firstExpiry().After(limit) {
		return nil
	}
	lasts := func(c *Certificate) bool {
		leaf := c.TLS.Leaf
		if lifetime := leaf.NotAfter.Sub(leaf.NotBefore); lifetime > 0 && lifetime <= ExpiryWarning {
			return time.Until(leaf.NotAfter) > lifetime/4
		}
		return leaf.NotAfter.After(limit)
	}
	for layer, c := range t.all {
		succeeds := func(next *Certificate) bool {
			return lasts(next) && (next.usableAt(time.Now()) || next.usableAt(c.TLS.Leaf.NotAfter))
		}
		uncovered := func(host string) bool { return !slices.ContainsFunc(t.forHost(host), succeeds) }
		if !lasts(c) && (c.Scope != nil || !forServers(c) || len(c.Hosts()) == 0 || slices.ContainsFunc(c.Hosts(), uncovered)) {
			list = append(list, status(layer, c, c == t.others))
		}
	}
	return list
}

// table is an immutable set of certificates. Handshakes read it without a lock.
type table struct {
	configs
	layers [layers][]*Certificate
	byHost [layers]hostIndex
	scoped scoped
	others *Certificate // the default certificate, or nil
	// These are computed on first use, so that a change doesn't have to describe all certificates.
	status      func() []Status
	firstExpiry func() time.Time
}

func (t *table) all(yield func(Layer, *Certificate) bool) {
	for layer, list := range t.layers {
		for _, c := range list {
			if !yield(Layer(layer), c) {
				return
			}
		}
	}
}

// forHost returns the certificates that name a host, the best first. The caller must not modify the list.
func (t *table) forHost(host string) (list []*Certificate) {
	for i := range t.byHost {
		if found := t.byHost[i].Get(host); list == nil {
			list = slices.Clip(found)
		} else {
			list = append(list, found...)
		}
	}
	return list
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
	t := &table{layers: s.layers, byHost: s.byHost, scoped: s.scoped, others: s.defaultCertificate()}
	t.configs = newConfigs(s.settings, &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return t.certificate(defaultListener, hello)
	}})
	t.status = sync.OnceValue(func() (list []Status) {
		for layer, c := range t.all {
			list = append(list, status(layer, c, c == t.others))
		}
		return list
	})
	t.firstExpiry = sync.OnceValue(func() (first time.Time) {
		for _, c := range t.all {
			if c.Retired {
				continue
			}
			if end := c.TLS.Leaf.NotAfter; first.IsZero() || end.Before(first) {
				first = end
			}
		}
		return first
	})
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
	all := slices.DeleteFunc(slices.Concat(s.layers[Files], s.layers[Keys], s.layers[ACME]), func(c *Certificate) bool { return hasScope(c) || c.NeverDefault })
	if at := slices.IndexFunc(all, func(c *Certificate) bool { return c.Default }); at >= 0 {
		return all[at]
	}
	if len(all) > 0 {
		return all[max(0, slices.IndexFunc(all, forServers))]
	}
	return nil
}

// DefaultBefore returns the certificate that stays the default if the one of Keys with a name is marked too, or nil.
func (s *Store) DefaultBefore(name string) *Certificate {
	t := s.table.Load()
	if c := t.others; c != nil && c.Default && (c.Name < name || slices.Contains(t.layers[Files], c)) {
		return c
	}
	return nil
}

func status(layer Layer, c *Certificate, standard bool) Status {
	leaf := c.TLS.Leaf
	return Status{
		Layer: layer, Name: c.Name, Source: c.Source, Hosts: c.Hosts(), Default: standard, Retired: c.Retired,
		Issuer:    title(leaf.Issuer),
		NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter, Fingerprint: c.Fingerprint(),
	}
}

// ErrNone is the error of a handshake when the gateway has no certificate at all.
var ErrNone = errors.New("the gateway has no certificate")

// choices returns the certificates for a host in lower case, the best list first: the certificates for the exact host, then the
// certificates with a wildcard. Of each kind, certificates with a Scope come last, because less privileged parties may have written
// them. The last list has the certificates of wider scopes, if they name the host. standard is the default, or nil.
func (t *table) choices(listener, host string) (lists [5][]*Certificate, standard *Certificate) {
	own := t.scoped[listener]
	_, domain, _ := strings.Cut(host, ".")
	lists[1] = own[host]
	lists[3], _ = ForHost(own, []byte("."+domain))
	if !t.hasOwn(listener) {
		lists[0], standard = t.forHost(host), t.others
		lists[2] = t.forHost("*." + domain)
	}
	if lists[3] == nil && lists[1] == nil {
		lists[3] = own[anyHost]
	}
	lists[4] = slices.DeleteFunc(t.scoped.including(listener, host), func(c *Certificate) bool {
		return c.TLS.Leaf.VerifyHostname(host) != nil || slices.Contains(lists[1], c) || slices.Contains(lists[3], c)
	})
	return lists, standard
}

// certificate selects the certificate for a client.
func (t *table) certificate(listener string, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	lists, standard := t.choices(listener, requestedHost(hello))
	now := time.Now()
	several := len(lists[0])+len(lists[1])+len(lists[2])+len(lists[3])+len(lists[4]) > 1
	for _, list := range lists {
		if c := best(hello, list, now, several); c != nil {
			return c, nil
		}
	}
	for _, list := range lists { // an expired certificate lets the client report the real problem
		if len(list) > 0 {
			return list[0].TLS, nil
		}
	}
	if standard == nil {
		return nil, ErrNone
	}
	if !standard.usableAt(now) && forServers(standard) && len(standard.Hosts()) > 0 { // it may have been renewed under another name
		return cmp.Or(best(hello, t.forHost(standard.Hosts()[0]), now, false), standard.TLS), nil
	}
	return standard.TLS, nil
}

// best returns the first usable certificate whose type of key the client supports, or nil. Certificates with a Scope are
// not sorted, and needn't name the host: of those that do name it, the last to expire is the best. The client's support is
// checked only if there are several certificates to choose from, in any of the lists.
func best(hello *tls.ClientHelloInfo, list []*Certificate, now time.Time, several bool) (found *tls.Certificate) {
	for _, c := range list {
		switch {
		case !c.usableAt(now):
		case several && hello.SupportsCertificate(c.TLS) != nil:
		case c.Scope == nil || hello.ServerName == "":
			return c.TLS
		case found == nil || c.TLS.Leaf.NotAfter.After(found.Leaf.NotAfter):
			found = c.TLS
		}
	}
	if found == nil && hello.ServerName != "" && (len(list) == 1 || slices.ContainsFunc(list, hasScope)) {
		nameless := *hello
		nameless.ServerName = ""
		return best(&nameless, list, now, several)
	}
	return found
}

// usableAt reports whether a client that trusts the issuer accepts c from a server.
func (c *Certificate) usableAt(now time.Time) bool {
	return now.Before(c.TLS.Leaf.NotAfter) && !now.Before(c.TLS.Leaf.NotBefore) && forServers(c)
}

// forServers is false for a certificate that is only for clients. The store also has those that backends receive.
func forServers(c *Certificate) bool {
	usages := c.TLS.Leaf.ExtKeyUsage
	return len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageServerAuth) || slices.Contains(usages, x509.ExtKeyUsageAny)
}

// Covers reports whether the certificate for serverName on a listener of ListenAs is also valid for host. A certificate
// with a Scope covers the hosts for which it is the first choice.
func (s *Store) Covers(listener, serverName, host string) bool {
	t := s.table.Load()
	usable := func(c *Certificate) bool { return c.usableAt(time.Now()) }
	first := func(host string) []*Certificate {
		lists, standard := t.choices(listener, strings.ToLower(host))
		for _, list := range lists {
			if slices.ContainsFunc(list, usable) {
				return list
			}
		}
		for _, list := range lists {
			if len(list) > 0 {
				return list
			}
		}
		if standard == nil {
			return nil
		}
		return []*Certificate{standard}
	}
	return slices.ContainsFunc(first(serverName), func(c *Certificate) bool {
		if c.Scope != nil {
			return slices.Contains(first(host), c)
		}
		return c.TLS.Leaf.VerifyHostname(host) == nil
	})
}

// Valid returns the certificates that a listener can offer for a host in lower case, and that are valid for it now. The
// default listener's name is https.
func (s *Store) Valid(listener, host string) (valid []*Certificate) {
	lists, _ := s.table.Load().choices(listener, host)
	for _, c := range slices.Concat(lists[:]...) {
		if c.usableAt(time.Now()) && c.TLS.Leaf.VerifyHostname(host) == nil {
			valid = append(valid, c)
		}
	}
	return valid
}

// requestedHost returns the host of a handshake in lower case. A client that connects to an IP address names none.
func requestedHost(hello *tls.ClientHelloInfo) string {
	if hello.ServerName != "" || hello.Conn == nil {
		return strings.ToLower(hello.ServerName)
	}
	if addr, ok := hello.Conn.LocalAddr().(*net.TCPAddr); ok {
		return addr.IP.String()
	}
	return ""
}
