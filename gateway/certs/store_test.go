package certs

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
)

func certificate(t testing.TB, name string, pair certstest.Pair) *Certificate {
	t.Helper()
	c, _, err := Read(name, pair.CertPEM(), pair.KeyPEM())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// handshake connects a client to a server with these configurations, and returns the connection states of both
// sides.
func handshake(t testing.TB, server, client *tls.Config) (s, c tls.ConnectionState, err error) {
	t.Helper()
	// A session ticket may arrive after the handshake. TCP buffers it, but a pipe would block its sender.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	type result struct {
		state tls.ConnectionState
		err   error
	}
	served := make(chan result, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			served <- result{err: err}
			return
		}
		defer conn.Close()
		secure := tls.Server(conn, server)
		err = secure.Handshake()
		if err == nil {
			_, err = secure.Write([]byte("x"))
		}
		served <- result{secure.ConnectionState(), err}
	}()
	conn, dialErr := tls.Dial("tcp", l.Addr().String(), client)
	if dialErr == nil {
		_, dialErr = conn.Read(make([]byte, 1)) // also reads session tickets
		c = conn.ConnectionState()
		conn.Close()
	}
	r := <-served
	return r.state, c, errors.Join(r.err, dialErr)
}

func TestSelection(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	store := NewStore()
	store.Set(Files, []*Certificate{
		certificate(t, "first", ca.Issue(t, "first.example.com")),
		certificate(t, "wild", ca.Issue(t, "*.example.com", "*.eu.example.com")),
		certificate(t, "exact", ca.Issue(t, "a.example.com", "Upper.example.com")),
		certificate(t, "ip", ca.Issue(t, "127.0.0.1")),
	})
	store.Set(Keys, []*Certificate{certificate(t, "key", ca.Issue(t, "both.example.com"))})
	store.Set(ACME, []*Certificate{certificate(t, "acme", ca.Issue(t, "both.example.com", "only.example.com"))})

	for _, test := range []struct{ host, want string }{
		{"a.example.com", "exact"},
		{"upper.example.com", "exact"},
		{"b.example.com", "wild"},
		{"b.eu.example.com", "wild"},
		{"both.example.com", "key"},
		{"only.example.com", "acme"},
		{"b.us.example.com", "first"}, // no certificate matches: the first one of Files
		{"", "ip"},
	} {
		if got := selected(t, store, test.host); got != test.want {
			t.Errorf("for %q: got the certificate %q, want %q", test.host, got, test.want)
		}
	}

	// A certificate that has expired or is not valid yet is used only if there is no other.
	notNow := func(name string, from, to time.Duration, host string) *Certificate {
		return certificate(t, name, ca.IssueWith(t, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(from), time.Now().Add(to)
		}, host))
	}
	store.Set(Keys, []*Certificate{
		notNow("expired", -2*time.Hour, -time.Hour, "a.example.com"), notNow("early", time.Hour, 2*time.Hour, "c.example.com"),
		notNow("only", -2*time.Hour, -time.Hour, "old.example.org"),
	})
	for host, want := range map[string]string{"a.example.com": "exact", "c.example.com": "wild", "old.example.org": "only"} {
		if got := selected(t, store, host); got != want {
			t.Errorf("for %q: got the certificate %q, want %q", host, got, want)
		}
	}

	standard := certificate(t, "standard", ca.Issue(t, "standard.example.com"))
	standard.Default = true
	store.Set(ACME, []*Certificate{standard})
	if got := selected(t, store, "b.us.example.com"); got != "standard" {
		t.Errorf("with a default: got the certificate %q, want %q", got, "standard")
	}
}

// selected returns the name of the certificate that a client gets for host.
func selected(t *testing.T, store *Store, host string) string {
	t.Helper()
	_, client, err := handshake(t, store.Config(), &tls.Config{ServerName: host, InsecureSkipVerify: true})
	if err != nil {
		t.Fatalf("for %q: %v", host, err)
	}
	serial := client.PeerCertificates[0].SerialNumber
	for _, list := range store.layers {
		for _, c := range list {
			if c.TLS.Leaf.SerialNumber.Cmp(serial) == 0 {
				return c.Name
			}
		}
	}
	return "unknown"
}

func TestSelectionAmongSeveralForAHost(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	until := func(days int) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 0, days) }
	}
	host := "shop.example.com"
	store := NewStore()
	store.Set(Keys, []*Certificate{certificate(t, "expired", ca.IssueWith(t, until(-1), host))})
	store.Set(Files, []*Certificate{
		certificate(t, "rsa", ca.IssueFor(t, key, host)),
		certificate(t, "old", ca.IssueWith(t, until(100), host)),
		certificate(t, "new", ca.IssueWith(t, until(200), host)),
	})
	if got := selected(t, store, host); got != "new" {
		t.Errorf("got the certificate %q, want the one that expires last", got)
	}
	_, client, err := handshake(t, store.Config(), &tls.Config{
		ServerName: host, RootCAs: ca.Pool(), MaxVersion: tls.VersionTLS12,
		CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := client.PeerCertificates[0].PublicKey.(*ecdsa.PublicKey); ok {
		t.Error("a client that only knows RSA got an ECDSA certificate")
	}
}

func TestStoreWithoutCertificatesRefuses(t *testing.T) {
	if _, _, err := handshake(t, NewStore().Config(), &tls.Config{InsecureSkipVerify: true}); !errors.Is(err, ErrNone) {
		t.Errorf("got %v, want ErrNone", err)
	}
}

func TestClientCertificates(t *testing.T) {
	ca, clients := certstest.NewAuthority(t, "Test Root"), certstest.NewAuthority(t, "Clients")
	known := clients.Issue(t, "alice").TLS()
	stranger := ca.Issue(t, "mallory").TLS()
	store := NewStore()
	store.Set(Files, []*Certificate{certificate(t, "shop", ca.Issue(t, "shop.example.com"))})
	connect := func(certificates ...tls.Certificate) (string, error) {
		server, _, err := handshake(t, store.Config(), &tls.Config{
			ServerName: "shop.example.com", RootCAs: ca.Pool(),
			// By default, a client sends its certificate only if the server trusts the issuer. This client
			// always sends it.
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if len(certificates) == 0 {
					return &tls.Certificate{}, nil
				}
				return &certificates[0], nil
			},
		})
		if err != nil || len(server.VerifiedChains) == 0 {
			return "", err
		}
		return server.VerifiedChains[0][0].Subject.CommonName, nil
	}
	for _, test := range []struct {
		name     string
		settings Settings
		send     []tls.Certificate
		subject  string
		refused  bool
	}{
		{"off", Settings{}, []tls.Certificate{known}, "", false},
		{"optional, without", Settings{ClientCAs: clients.Pool()}, nil, "", false},
		{"optional, with", Settings{ClientCAs: clients.Pool()}, []tls.Certificate{known}, "alice", false},
		{"optional, from another authority", Settings{ClientCAs: clients.Pool()}, []tls.Certificate{stranger}, "", true},
		{"with a negative serial number", Settings{ClientCAs: clients.Pool()}, []tls.Certificate{clients.IssueWithNegativeSerial(t, "bob").TLS()}, "", true},
		{"required, without", Settings{ClientCAs: clients.Pool(), Required: true}, nil, "", true},
		{"required, with", Settings{ClientCAs: clients.Pool(), Required: true}, []tls.Certificate{known}, "alice", false},
	} {
		store.Configure(test.settings)
		subject, err := connect(test.send...)
		if subject != test.subject || (err != nil) != test.refused {
			t.Errorf("%s: got subject %q and error %v, want subject %q, refused %v", test.name, subject, err, test.subject, test.refused)
		}
	}
}

func TestClientOfAnIPAddressIsAsked(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	store := NewStore()
	store.Set(Files, []*Certificate{certificate(t, "ip", ca.Issue(t, "127.0.0.1"))})
	store.AskClients(map[string]*x509.CertPool{"127.0.0.1": ca.Pool()})
	server, _, err := handshake(t, store.Config(), &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{ca.Issue(t, "alice").TLS()}})
	if err != nil || len(server.PeerCertificates) == 0 {
		t.Errorf("got %d certificates and the error %v, want the client's certificate", len(server.PeerCertificates), err)
	}
}

func TestMinVersion(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	store := NewStore()
	store.Set(Files, []*Certificate{certificate(t, "shop", ca.Issue(t, "shop.example.com"))})
	client := &tls.Config{ServerName: "shop.example.com", RootCAs: ca.Pool(), MaxVersion: tls.VersionTLS12}
	if _, _, err := handshake(t, store.Config(), client); err != nil {
		t.Errorf("TLS 1.2 was refused by default: %v", err)
	}
	store.Configure(Settings{MinVersion: tls.VersionTLS13})
	if _, _, err := handshake(t, store.Config(), client); err == nil {
		t.Error("TLS 1.2 was accepted, although the minimum is 1.3")
	}
}

// TestResumption checks that a client can resume its session at another gateway with the same ticket keys. This
// must work even if the certificates have changed, or if the session's key no longer encrypts new tickets.
func TestResumption(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	shop := certificate(t, "shop", ca.Issue(t, "shop.example.com"))
	var stores [2]*Store
	for i := range stores {
		stores[i] = NewStore()
		stores[i].Set(Files, []*Certificate{shop})
		stores[i].SetTicketKeys([][32]byte{{1}})
	}
	client := &tls.Config{ServerName: "shop.example.com", RootCAs: ca.Pool(), ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	resumed := func(s *Store) bool {
		_, state, err := handshake(t, s.Config(), client)
		if err != nil {
			t.Fatal(err)
		}
		return state.DidResume
	}
	if resumed(stores[0]) {
		t.Error("the first connection resumed a session")
	}
	if !resumed(stores[1]) {
		t.Error("the other gateway did not resume the session")
	}
	stores[0].Set(Files, []*Certificate{certificate(t, "renewed", ca.Issue(t, "shop.example.com"))})
	stores[0].SetTicketKeys([][32]byte{{2}, {1}})
	if !resumed(stores[0]) {
		t.Error("the session was not resumed after a change of certificates and keys")
	}
	if resumed(stores[1]) {
		t.Error("a gateway resumed a session whose key it doesn't have")
	}
}
