package certs

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Certificate is a certificate with its chain and private key. It is immutable.
type Certificate struct {
	Name    string           // the key in the store, or the name of the file
	Source  string           // path of the file or key in the store
	Default bool             // used if no certificate matches the requested host
	TLS     *tls.Certificate // Leaf is set
	// Scope is nil if the certificate is offered on all listeners, for its own names.
	Scope *Scope
	// NeverDefault keeps the certificate from clients that ask for other hosts, because its name is a customer's.
	NeverDefault bool
	// Retired means that nobody needs a successor, so that its expiry is no problem.
	Retired bool
}

// Read finds the certificate that the private key in files belongs to, and returns it with the key and the
// chain. The files can be in any order. They contain PEM, DER, PKCS#7, or PKCS#12 without a password. The notices are
// remarks on a certificate that can be used, such as its expiry. An error describes the problem and how to solve
// it, but doesn't contain name.
func Read(name string, files ...[]byte) (*Certificate, []string, error) {
	var m material
	for _, data := range files {
		if err := m.read(data); err != nil {
			return nil, nil, err
		}
	}
	return m.single(name)
}

// single returns the only certificate in m that has a key, and notices.
func (m *material) single(name string) (*Certificate, []string, error) {
	leaf, key, err := m.pair()
	if err != nil {
		return nil, nil, err
	}
	c, notices, err := m.certificate(name, leaf, key)
	if err != nil {
		return nil, nil, err
	}
	return c, append(m.leftOver(c), notices...), nil
}

// certificate combines leaf with its chain and its key. It also returns notices about leaf.
func (m *material) certificate(name string, leaf *x509.Certificate, key crypto.Signer) (*Certificate, []string, error) {
	chain := m.chain(leaf)
	c := &Certificate{Name: name, TLS: &tls.Certificate{PrivateKey: key, Leaf: leaf}}
	for _, cert := range chain {
		c.TLS.Certificate = append(c.TLS.Certificate, cert.Raw)
	}
	if err := usable(c.TLS); err != nil {
		return nil, nil, err
	}
	return c, remarks(chain), nil
}

// pair returns the certificate whose private key is in the files, and that key. More than one such certificate
// is an error.
func (m *material) pair() (leaf *x509.Certificate, key crypto.Signer, err error) {
	switch {
	case len(m.certs) == 0 && slices.ContainsFunc(m.others, func(t string) bool { return strings.HasSuffix(t, "CERTIFICATE REQUEST") }):
		return nil, nil, errors.New("there is a certificate request, but no certificate: use the certificate that the authority returned for it")
	case len(m.certs) == 0:
		return nil, nil, errors.New("there is no certificate: add the file that the authority returned" + m.found())
	case len(m.keys) == 0:
		return nil, nil, fmt.Errorf("the certificate for %s has no private key: add the key file that the certificate request was created with%s",
			m.subject(), m.found())
	}
	for _, k := range m.keys {
		switch c := m.leafOf(k); {
		case c == nil || len(m.keys) > 1 && m.onlyIssues(c):
		case leaf != nil:
			return nil, nil, fmt.Errorf("there are two certificates with keys, for %s and for %s: use separate files for each",
				subject(leaf), subject(c))
		default:
			leaf, key = c, k.Signer
		}
	}
	if leaf == nil {
		return nil, nil, fmt.Errorf("the private key belongs to another certificate, not to the one for %s: "+
			"use the key that the certificate request was created with (`openssl pkey -in KEY -pubout` and `openssl x509 -in CERT -noout -pubkey` print the same for a pair)",
			m.subject())
	}
	return leaf, key, nil
}

// leafOf returns the best certificate that key belongs to, or nil.
func (m *material) leafOf(key privateKey) *x509.Certificate {
	if list := m.byKey[key.id]; list != nil {
		return slices.MaxFunc(list, compareLeaves)
	}
	return nil
}

// subject returns the name of the first certificate that is not an authority's, for error messages.
func (m *material) subject() string {
	at := slices.IndexFunc(m.certs, func(c *x509.Certificate) bool { return !c.IsCA })
	return subject(m.certs[max(at, 0)])
}

// found returns a remark that lists the ignored blocks, or "" if there are none.
func (m *material) found() string {
	if len(m.others) == 0 {
		return ""
	}
	return " (the blocks " + strings.Join(m.others, ", ") + " are ignored)"
}

// leftOver returns a notice for each certificate that is not sent to clients with served, except for roots.
func (m *material) leftOver(served *Certificate) (notices []string) {
	leaf := served.TLS.Leaf
	for _, c := range m.certs {
		switch {
		case slices.ContainsFunc(served.TLS.Certificate, func(der []byte) bool { return bytes.Equal(der, c.Raw) }):
		case keyID(c.PublicKey) == keyID(leaf.PublicKey):
			notices = append(notices, fmt.Sprintf("two certificates have the same key: the one for %s that expires on %s is used", subject(leaf), day(leaf.NotAfter)))
		case selfSigned(c):
		case hasExpired(c):
			notices = append(notices, fmt.Sprintf("the certificate for %s is ignored: it expired on %s", subject(c), day(c.NotAfter)))
		default:
			notices = append(notices, fmt.Sprintf("the certificate for %s is ignored: it is not part of the chain", subject(c)))
		}
	}
	return notices
}

// remarks returns notices about a chain that some or all clients will refuse.
func remarks(chain []*x509.Certificate) (notices []string) {
	leaf, now := chain[0], time.Now()
	if now.After(leaf.NotAfter) {
		notices = append(notices, fmt.Sprintf("the certificate expired on %s: clients refuse it, so replace it", day(leaf.NotAfter)))
	}
	if now.Before(leaf.NotBefore) {
		notices = append(notices, fmt.Sprintf("the certificate is not valid before %s: check the clock of this machine", leaf.NotBefore.UTC().Format(time.RFC3339)))
	}
	if len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 {
		notices = append(notices, "the certificate has no subject alternative name: most clients refuse it, so request one with the names of your hosts")
	}
	for _, c := range chain[1:] {
		if hasExpired(c) && !hasExpired(leaf) {
			notices = append(notices, fmt.Sprintf("the intermediate certificate %s expired on %s: clients refuse it, so get the current one from the authority", subject(c), day(c.NotAfter)))
		}
	}
	// Certificates of public authorities contain the URL of the issuer's certificate, which is never a root.
	if len(chain) == 1 && len(leaf.IssuingCertificateURL) > 0 && !selfSigned(leaf) {
		notices = append(notices, "the intermediate certificate is missing: some clients will refuse the connection, so use the authority's full chain (often fullchain.pem)")
	}
	return notices
}

// helloFor returns the first message of a client that supports all kinds of keys.
func helloFor(host string) *tls.ClientHelloInfo {
	return &tls.ClientHelloInfo{
		ServerName:        host,
		SupportedVersions: []uint16{tls.VersionTLS13},
		SignatureSchemes: []tls.SignatureScheme{
			tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512,
			tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519,
		},
	}
}

// usable returns an error if no client can use c, for example because of its curve.
func usable(c *tls.Certificate) error {
	err := helloFor("").SupportsCertificate(c)
	if err != nil {
		return fmt.Errorf("TLS can't use this kind of key: request a certificate for an ECDSA key (P-256) or an RSA key (%w)", err)
	}
	return nil
}

// PEM returns the certificate with its chain, and its private key as PKCS#8. Read accepts both.
func (c *Certificate) PEM() (chain, key []byte, err error) {
	for _, der := range c.TLS.Certificate {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: der})...)
	}
	der, err := x509.MarshalPKCS8PrivateKey(c.TLS.PrivateKey)
	if err != nil {
		return nil, nil, err
	}
	return chain, pem.EncodeToMemory(&pem.Block{Type: blockKey, Bytes: der}), nil
}

// Hosts returns the host names and IP addresses that the certificate is valid for, in lower case. A host name
// can have a wildcard, such as *.example.com.
func (c *Certificate) Hosts() []string { return hostsOf(c.TLS.Leaf) }

// HostsIn returns the hosts of all certificates in a file. It is for callers that lack the key, and so can't tell which
// certificate is the leaf. It returns nil if the file is unreadable.
func HostsIn(data []byte) (hosts []string) {
	var m material
	if m.read(data) != nil {
		return nil
	}
	for _, c := range m.certs {
		name := c.Subject.CommonName
		looksLikeHost := strings.Contains(name, ".") && !strings.Contains(name, " ")
		if len(c.DNSNames)+len(c.IPAddresses) > 0 || looksLikeHost {
			hosts = append(hosts, hostsOf(c)...)
		}
	}
	return hosts
}

func hostsOf(leaf *x509.Certificate) []string {
	hosts := make([]string, 0, len(leaf.DNSNames)+len(leaf.IPAddresses))
	for _, name := range leaf.DNSNames {
		hosts = append(hosts, strings.ToLower(name))
	}
	for _, ip := range leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	if len(hosts) == 0 && leaf.Subject.CommonName != "" {
		hosts = append(hosts, strings.ToLower(leaf.Subject.CommonName))
	}
	return hosts
}

// equal reports whether both have the same names and the same chain, and thus the same key.
func (c *Certificate) equal(d *Certificate) bool {
	return c.Name == d.Name && c.Source == d.Source && c.Default == d.Default && c.NeverDefault == d.NeverDefault && c.Retired == d.Retired && slices.EqualFunc(c.TLS.Certificate, d.TLS.Certificate, bytes.Equal)
}

// Fingerprint returns the SHA-256 of the certificate without its chain, in hexadecimal digits.
func (c *Certificate) Fingerprint() string {
	sum := sha256.Sum256(c.TLS.Leaf.Raw)
	return hex.EncodeToString(sum[:])
}

// Roots returns a pool of the certificate authorities in data, which is PEM or DER.
func Roots(data []byte) (*x509.CertPool, error) {
	var m material
	if err := m.read(data); err != nil {
		return nil, err
	}
	if len(m.certs) == 0 {
		return nil, errors.New("there is no certificate: provide the certificates of the authorities as PEM" + m.found())
	}
	pool := x509.NewCertPool()
	for _, c := range m.certs {
		pool.AddCert(c)
	}
	return pool, nil
}

// HasAuthority reports whether data contains the certificate of an authority.
func HasAuthority(data []byte) bool {
	var m material
	return m.read(data) == nil && slices.ContainsFunc(m.certs, func(c *x509.Certificate) bool { return c.IsCA })
}

// subject returns the first host name of a certificate, or else the name of its subject, for messages.
func subject(c *x509.Certificate) string {
	if len(c.DNSNames) > 0 {
		return c.DNSNames[0]
	}
	return title(c.Subject)
}

// title returns the common name, else the organization, else the full name.
func title(name pkix.Name) string {
	switch {
	case name.CommonName != "":
		return name.CommonName
	case len(name.Organization) > 0:
		return name.Organization[0]
	}
	return name.String()
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
