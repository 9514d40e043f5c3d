package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"fmt"
	"slices"
)

// material holds the certificates and keys of one or more files, without duplicates. The zero value is empty.
type material struct {
	password string // of encrypted files, or ""
	spent    int64  // iterations of key derivations in the current file

	certs  []*x509.Certificate
	keys   []privateKey
	others []string // types of all other PEM blocks

	// A directory can have thousands of certificates, so they have indexes.
	byDER                      map[string]*x509.Certificate
	bySubject, byIssuer, byKey map[string][]*x509.Certificate // byKey is indexed by the keyID of the public key
	signers                    map[string]crypto.Signer       // by keyID
	ids                        map[*x509.Certificate]string   // the keyID of each certificate's public key
	source                     map[*x509.Certificate]string   // the first file that has it; set by merge
}

type privateKey struct {
	crypto.Signer
	id string // the keyID, which equals the keyID of the key's certificates
}

// keyID returns the same id for a certificate's public key and for the public part of its private key. It returns "" for types of
// keys that TLS can't use.
func keyID(key crypto.PublicKey) string {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return ""
	}
	return string(der)
}

// merge adds the certificates and keys that other has read from the file at path.
func (m *material) merge(other *material, path string) {
	for _, cert := range other.certs {
		if m.addCertificate(cert) {
			m.source[cert] = path
		}
	}
	for _, key := range other.keys {
		m.addKey(key)
	}
	m.others = append(m.others, other.others...)
}

func (m *material) addCertificates(certs []*x509.Certificate) error {
	for _, c := range certs {
		if hasNegativeSerial(c) {
			return fmt.Errorf("the certificate can't be read: %w", errNegativeSerial)
		}
		m.addCertificate(c)
	}
	return nil
}

// addCertificate returns false if m already contains c.
func (m *material) addCertificate(c *x509.Certificate) bool {
	if m.byDER[string(c.Raw)] != nil {
		return false
	}
	if m.byDER == nil {
		type index = map[string][]*x509.Certificate
		m.byDER, m.source = map[string]*x509.Certificate{}, map[*x509.Certificate]string{}
		m.bySubject, m.byIssuer, m.byKey = index{}, index{}, index{}
		m.ids = map[*x509.Certificate]string{}
	}
	subject, issuer, key := string(c.RawSubject), string(c.RawIssuer), keyID(c.PublicKey)
	m.certs, m.byDER[string(c.Raw)], m.ids[c] = append(m.certs, c), c, key
	m.bySubject[subject], m.byIssuer[issuer], m.byKey[key] = append(m.bySubject[subject], c), append(m.byIssuer[issuer], c), append(m.byKey[key], c)
	return true
}

// addPrivate adds the result of a function that parses a key, or returns its error.
func (m *material) addPrivate(key crypto.Signer, err error) error {
	if err == nil {
		m.addKey(privateKey{key, keyID(key.Public())})
	}
	return err
}

func (m *material) addKey(key privateKey) {
	if m.signers[key.id] != nil {
		return
	}
	if m.signers == nil {
		m.signers = map[string]crypto.Signer{}
	}
	m.keys, m.signers[key.id] = append(m.keys, key), key.Signer
}

// keyOf returns the private key of c, or nil.
func (m *material) keyOf(c *x509.Certificate) crypto.Signer { return m.signers[m.ids[c]] }

// issues reports whether m has a certificate for another subject that names c as its issuer.
func (m *material) issues(c *x509.Certificate) bool {
	return slices.ContainsFunc(m.byIssuer[string(c.RawSubject)], func(other *x509.Certificate) bool { return !bytes.Equal(other.RawSubject, c.RawSubject) })
}

// onlyIssues reports whether c is an authority's certificate that is not meant for a host. IsCA alone doesn't tell, because
// openssl sets it in all self-signed certificates.
func (m *material) onlyIssues(c *x509.Certificate) bool {
	return c.IsCA && len(c.DNSNames)+len(c.IPAddresses) == 0 && m.issues(c)
}
