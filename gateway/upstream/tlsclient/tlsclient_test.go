package tlsclient_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/tlsclient"
)

// pin returns the pin of a certificate.
func pin(c certstest.Pair) spec.Pin {
	sum := sha256.Sum256(c.Cert.Raw)
	return spec.Pin(hex.EncodeToString(sum[:]))
}

// sent returns the configuration of a server that sends the certificate c, followed by others.
func sent(c certstest.Pair, others ...certstest.Pair) *tls.Config {
	all := c.TLS()
	for _, other := range others {
		all.Certificate = append(all.Certificate, other.Cert.Raw)
	}
	return &tls.Config{Certificates: []tls.Certificate{all}}
}

// connect starts a server that sends one byte, connects to it, and reads the byte.
func connect(t *testing.T, config, server *tls.Config) error {
	t.Helper()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	served := make(chan struct{})
	go func() {
		defer close(served)
		if conn, err := listener.Accept(); err == nil {
			conn.Write([]byte(".")) // an error is ignored, because the client reports a failed handshake
			conn.Close()
		}
	}()
	defer func() { <-served }()
	conn, err := tls.Dial("tcp", listener.Addr().String(), config)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Read(make([]byte, 1))
	return err
}

func TestAcceptedCertificates(t *testing.T) {
	authority, other, nobody := certstest.NewAuthority(t, "ours"), certstest.NewAuthority(t, "other"), &certstest.Authority{}
	between := authority.Authority(t, "between")
	hosts := []string{"b.example", "127.0.0.1"}
	good, below, itself := authority.Issue(t, hosts...), between.Issue(t, hosts...), nobody.Issue(t, hosts...)
	expire := func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	}
	expired, expiredItself := authority.IssueWith(t, expire, hosts...), nobody.IssueWith(t, expire, hosts...)
	forClients := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	client, clientItself := authority.IssueWith(t, forClients, hosts...), nobody.IssueWith(t, forClients, hosts...)
	nameless := nobody.IssueWith(t, func(c *x509.Certificate) { c.Subject.CommonName = "b.example" })
	numeric := nobody.IssueWith(t, func(c *x509.Certificate) { c.Subject.CommonName = "127.0.0.1" })
	renamed := nobody.IssueWith(t, func(c *x509.Certificate) { c.Subject.CommonName = "c.example" }, hosts...)
	early := nobody.IssueWith(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }, hosts...)
	critical := nobody.IssueWith(t, func(c *x509.Certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: []int{1, 2, 3, 4}, Critical: true, Value: []byte{5, 0}}}
	}, hosts...)
	negative := authority.IssueWithNegativeSerial(t, hosts...)
	pinned := func(c certstest.Pair) tlsclient.Settings {
		return tlsclient.Settings{Roots: authority.Pool(), Pins: []spec.Pin{pin(itself), pin(c)}, AllowSelfSigned: true}
	}
	trusts := tlsclient.Settings{Roots: authority.Pool()}
	named := func(names ...string) tlsclient.Settings {
		return tlsclient.Settings{Roots: authority.Pool(), AltNames: names}
	}
	workload := authority.IssueWith(t, func(c *x509.Certificate) { c.URIs = []*url.URL{{Scheme: "spiffe", Host: "example", Path: "/b"}} }, hosts...)
	for _, row := range []struct {
		name     string
		settings tlsclient.Settings
		host     string
		server   *tls.Config
		want     string // the reason; "" if the certificate is accepted
		says     string
	}{
		{"of the authority", trusts, "b.example", sent(good), "", ""},
		{"an address", trusts, "127.0.0.1", sent(good), "", ""},
		{"with an intermediate", trusts, "b.example", sent(below, between.Pair), "", ""},
		{"without its intermediate", trusts, "b.example", sent(below), "untrusted", "tls.ca"},
		{"of another authority", tlsclient.Settings{Roots: other.Pool()}, "b.example", sent(good), "untrusted", string(pin(good))},
		{"the system's authorities", tlsclient.Settings{}, "b.example", sent(good), "untrusted", "tls.ca"},
		{"another host", trusts, "c.example", sent(good), "wrong_name", "b.example"},
		{"another address", trusts, "127.0.0.2", sent(good), "wrong_name", "tls.serverName"},
		{"another host, with serverName", tlsclient.Settings{Roots: authority.Pool(), ServerName: "b.example"}, "c.example", sent(good), "", ""},
		{"the host, but not serverName", tlsclient.Settings{Roots: authority.Pool(), ServerName: "c.example"}, "b.example", sent(good), "wrong_name", "c.example"},
		{"an alternative name", named("c.example", "b.example"), "d.example", sent(good), "", ""},
		{"an alternative URI", named("spiffe://example/b"), "d.example", sent(workload), "", ""},
		{"the host, but no alternative name", named("spiffe://example/c"), "b.example", sent(workload), "wrong_name", "tls.subjectAltNames"},
		{"an alternative name, but self-signed", named("b.example"), "b.example", sent(itself), "untrusted", ""},
		{"expired", trusts, "b.example", sent(expired), "expired", "renew"},
		{"for clients only", trusts, "b.example", sent(client), "invalid", "usage"},

		{"self-signed", trusts, "b.example", sent(itself), "untrusted", "tls.allowSelfSigned"},
		{"self-signed and pinned, but not allowed", tlsclient.Settings{Pins: []spec.Pin{pin(itself)}}, "b.example", sent(itself), "untrusted", ""},
		{"self-signed and pinned", pinned(itself), "b.example", sent(itself), "", ""},
		{"self-signed, another is pinned", pinned(good), "b.example", sent(nobody.Issue(t, hosts...)), "not_pinned", "SHA-256"},
		{"without its intermediate, but pinned", pinned(below), "b.example", sent(below), "", ""},
		{"self-signed and pinned, for another host", pinned(itself), "c.example", sent(itself), "wrong_name", ""},
		{"self-signed and pinned, with only a common name", pinned(nameless), "B.example", sent(nameless), "", ""},
		{"self-signed and pinned, with another common name", pinned(nameless), "c.example", sent(nameless), "wrong_name", "b.example"},
		{"self-signed and pinned, with an address as common name", pinned(numeric), "127.0.0.1", sent(numeric), "", ""},
		{"self-signed and pinned, with a common name and other names", pinned(renamed), "c.example", sent(renamed), "wrong_name", ""},
		{"with only a common name, another is pinned", pinned(good), "b.example", sent(nameless), "not_pinned", ""},
		{"with only a common name, pinned, but not allowed", tlsclient.Settings{Pins: []spec.Pin{pin(nameless)}}, "b.example", sent(nameless), "wrong_name", "tls.allowSelfSigned"},
		{"self-signed and pinned, but not valid yet", pinned(early), "b.example", sent(early), "expired", ""},
		{"self-signed and pinned, with an unknown critical extension", pinned(critical), "b.example", sent(critical), "", ""},
		{"with a negative serial number", trusts, "b.example", sent(negative), "invalid", "negative serial"},
		{"with a negative serial number, pinned", pinned(negative), "b.example", sent(negative), "", ""},
		{"self-signed and pinned, but expired", pinned(expiredItself), "b.example", sent(expiredItself), "expired", ""},
		{"self-signed and pinned, for clients only", pinned(clientItself), "b.example", sent(clientItself), "", ""},

		{"pinned", tlsclient.Settings{Roots: authority.Pool(), Pins: []spec.Pin{pin(good)}}, "b.example", sent(good), "", ""},
		{"another is pinned", tlsclient.Settings{Roots: authority.Pool(), Pins: []spec.Pin{pin(good)}}, "b.example", sent(authority.Issue(t, hosts...)), "not_pinned", "tls.pins"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var noted *tlsclient.Rejection
			config := row.settings.Config(row.host, func(why *tlsclient.Rejection) { noted = why })
			err := connect(t, config, row.server)
			if row.want == "" {
				if err != nil || noted != nil {
					t.Errorf("got %v, noted %v; want it accepted", err, noted)
				}
				return
			}
			var why *tlsclient.Rejection
			if !errors.As(err, &why) || why != noted {
				t.Fatalf("got %v, noted %v", err, noted)
			}
			if why.Reason() != row.want || !strings.Contains(why.Error(), row.says) {
				t.Errorf("got %s: %v; want %s with %q", why.Reason(), why, row.want, row.says)
			}
		})
	}
}

// A resumed session is verified like a new one.
func TestResumedSessions(t *testing.T) {
	authority := certstest.NewAuthority(t, "ours")
	server := sent(authority.Issue(t, "b.example"))
	settings := tlsclient.Settings{Roots: authority.Pool()}
	config := settings.Config("b.example", func(*tlsclient.Rejection) {})
	config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	resumed, verify := 0, config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if state.DidResume {
			resumed++
		}
		return verify(state)
	}
	for range 2 {
		if err := connect(t, config, server); err != nil {
			t.Fatal(err)
		}
	}
	if resumed != 1 {
		t.Fatalf("%d sessions were resumed, want 1", resumed)
	}
	*settings.Roots = *x509.NewCertPool() // as if the authority were no longer trusted
	if err := connect(t, config, server); err == nil || resumed != 2 {
		t.Errorf("%d sessions were resumed, %v", resumed, err)
	}
}

// The gateway identifies itself even if the destination lists other authorities.
func TestClientCertificate(t *testing.T) {
	authority, other := certstest.NewAuthority(t, "ours"), certstest.NewAuthority(t, "other")
	ours := authority.Issue(t, "gateway")
	certificate := ours.TLS()
	for _, row := range []struct {
		certificate *tls.Certificate
		trusted     *certstest.Authority
		works       bool
	}{
		{&certificate, authority, true},
		{&certificate, other, false},
		{nil, authority, false},
	} {
		var seen []*x509.Certificate
		settings := tlsclient.Settings{Roots: authority.Pool(), Certificate: row.certificate}
		server := sent(authority.Issue(t, "b.example"))
		server.ClientAuth, server.ClientCAs = tls.RequireAnyClientCert, row.trusted.Pool()
		server.VerifyConnection = func(state tls.ConnectionState) error {
			seen = state.PeerCertificates
			_, err := seen[0].Verify(x509.VerifyOptions{Roots: row.trusted.Pool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
			return err
		}
		err := connect(t, settings.Config("b.example", func(*tlsclient.Rejection) {}), server)
		if (err == nil) != row.works {
			t.Errorf("trusting %s: got %v, want success: %v", row.trusted.Cert.Subject.CommonName, err, row.works)
		}
		if row.certificate != nil && (len(seen) == 0 || !seen[0].Equal(ours.Cert)) {
			t.Errorf("trusting %s: the destination got %d certificates", row.trusted.Cert.Subject.CommonName, len(seen))
		}
	}
}
