package acme

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/spec"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// The check does what the authority will do: it connects to a host at the port of a challenge. A node proves that it
// belongs to the cluster with the key that encrypts the store's secrets, so the check needs no write.

const (
	checkTimeout = 5 * time.Second // for the lookup, and for each port
	// checkToken begins the token of a check. The tokens of authorities contain no dot (RFC 8555 §8.3).
	checkToken       = "check."
	maxCheckResponse = 16 << 10
	maxAddresses     = 8 // further addresses of a host are not checked
	// reachesTenants checks up to sampleSize hosts, and keeps its result for sampleEvery.
	sampleSize  = 10
	sampleEvery = 10 * time.Second
)

// The errors of a check are shown to customers. They quote nothing from a response, and name no address.
var (
	errNoConnection = errors.New("accepts no connection")
	errOtherServer  = errors.New("is not answered by this cluster")
)

// checkName returns the name under which the proofs for a host are sealed. It is no key of the store, so a check can't
// be used to decrypt a secret.
func checkName(host string) string { return "acme check " + host }

// probe returns the type of a challenge with which the authority reaches this cluster at a host, or why there is none.
func (t *term) probe(ctx context.Context, host string) (challenge string, err error) {
	addresses, err := t.resolve(ctx, host)
	if err != nil {
		return "", err
	}
	httpPort, tlsPort := cmp.Or(t.config.Check.HTTPPort, 80), cmp.Or(t.config.Check.TLSPort, 443)
	plain := t.probePort(ctx, addresses, httpPort, func(conn net.Conn) bool { return t.checkHTTP(conn, host) })
	if plain == nil {
		return acme.ChallengeTypeHTTP01, nil
	}
	secure := t.probePort(ctx, addresses, tlsPort, func(conn net.Conn) bool { return t.checkTLS(conn, host) })
	if secure == nil {
		return acme.ChallengeTypeTLSALPN01, nil
	}
	return "", fmt.Errorf("port %d %w, and port %d %w", httpPort, plain, tlsPort, secure)
}

// reachesTenants reports whether one in a sample of the tenants' hosts that have a certificate passes the check. If so, the
// ports, the load balancer and the resolver work.
func (t *term) reachesTenants(ctx context.Context) bool {
	done, err := t.turn(ctx, "@sample")
	if err != nil {
		return false
	}
	defer done()
	if time.Since(t.sampled) < sampleEvery {
		return t.reached
	}
	now, view := t.latest.Load(), t.o.Store.View()
	hosts := xslices.Without(now.hosts, func(host string) bool {
		r, _ := readRecord(view, host)
		isChecked := now.config.origin(host) == spec.OriginTenant && now.config.checks(host, spec.OriginTenant)
		return !isChecked || r.State == HostWaiting || !HasCertificate(view, now.config, host)
	})
	t.reached = false
	for i := 0; i < len(hosts) && !t.reached; i += 1 + (len(hosts)-1)/sampleSize {
		_, err := t.probe(t.lasting, hosts[i]) // other hosts use the result, so it must not end with the caller
		t.reached = err == nil
	}
	t.sampled = time.Now()
	return t.reached
}

// resolve returns the addresses of a host that the check may connect to.
func (t *term) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	addresses, err := t.lookup(ctx, t.config.Check.Resolver, host)
	if failure, is := errors.AsType[*net.DNSError](err); is && failure.IsNotFound {
		return nil, errors.New("the name has no address")
	}
	if err != nil {
		return nil, errors.New("the name can't be resolved")
	}
	addresses = slices.DeleteFunc(addresses, func(address netip.Addr) bool {
		address = address.Unmap()
		local := address.IsLoopback() || address.IsLinkLocalUnicast()
		return !address.IsGlobalUnicast() && !(local && t.config.Check.AllowLocal)
	})
	if len(addresses) == 0 {
		return nil, errors.New("the name has only loopback, link-local or unusable addresses")
	}
	return xslices.First(addresses, maxAddresses), nil
}

// lookup asks a name server, or the name servers of the system if server is empty.
func lookup(ctx context.Context, server, host string) ([]netip.Addr, error) {
	resolver := net.DefaultResolver
	if server != "" {
		if _, _, err := net.SplitHostPort(server); err != nil {
			server += ":53"
		}
		resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", server)
		}}
	}
	return resolver.LookupNetIP(ctx, "ip", host+".") // with the dot, no search domain is added
}

// probePort returns nil if the cluster answers at one of the addresses, and no other server at any: the authority may
// choose each of them. An address without a connection is no fault, because this node may lack IPv6.
func (t *term) probePort(ctx context.Context, addresses []netip.Addr, port int, isCluster func(net.Conn) bool) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	results := peer.Map(addresses, len(addresses), func(address netip.Addr) error {
		conn, err := t.dial(ctx, "tcp", netip.AddrPortFrom(address.Unmap(), uint16(port)).String())
		if err != nil {
			return errNoConnection
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if !isCluster(conn) {
			return errOtherServer
		}
		return nil
	})
	switch {
	case slices.Contains(results, errOtherServer):
		return errOtherServer
	case slices.Contains(results, nil):
		return nil
	}
	return errNoConnection
}

// checkHTTP sends an encrypted random text as the token of a challenge, and expects the text.
func (m *Manager) checkHTTP(conn net.Conn, host string) bool {
	want := rand.Text()
	sealed, err := m.o.Secrets.Seal(checkName(host), []byte(want))
	if err != nil {
		return false
	}
	path := acme.Challenge{Token: checkToken + base64.RawURLEncoding.EncodeToString([]byte(sealed))}.HTTP01ResourcePath()
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: grapevine\r\nConnection: close\r\n\r\n", path, host); err != nil {
		return false
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxCheckResponse)), nil)
	if err != nil || response.StatusCode != http.StatusOK {
		return false
	}
	got, err := io.ReadAll(response.Body)
	return err == nil && string(got) == want
}

func (m *Manager) answerHTTPCheck(host, encoded string) string {
	sealed, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || !m.latest.Load().checks {
		return ""
	}
	text, _ := m.o.Secrets.Open(checkName(host), string(sealed))
	return string(text)
}

// checkTLS expects a certificate whose subject is its own public key, encrypted. The handshake proves that the server
// has the private key.
func (m *Manager) checkTLS(conn net.Conn, host string) bool {
	client := tls.Client(conn, &tls.Config{ServerName: host, NextProtos: []string{acmez.ACMETLS1Protocol}, InsecureSkipVerify: true})
	if client.Handshake() != nil {
		return false
	}
	leaf := client.ConnectionState().PeerCertificates[0]
	key, err := m.o.Secrets.Open(checkName(host), leaf.Subject.CommonName)
	return err == nil && bytes.Equal(key, leaf.RawSubjectPublicKeyInfo)
}

// answerTLSCheck returns the certificate that checkTLS expects, or nil if no host is checked.
func (m *Manager) answerTLSCheck(host string) *tls.Certificate {
	if !m.latest.Load().checks {
		return nil
	}
	certificate, err := m.newProof(host)
	if err != nil {
		m.o.Logger.Error("can't answer the check of a host", "err", err)
	}
	return certificate
}

func (m *Manager) newProof(host string) (*tls.Certificate, error) {
	key, _, err := newKey()
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	sealed, err := m.o.Secrets.Seal(checkName(host), public)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: sealed}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
