package tlsclient

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"
)

// verifyPinned checks only the name, the dates and the pin. The pin identifies the exact certificate, and the handshake
// proves that the destination has its key. So its signature and its extensions, which devices often get wrong, would add
// nothing.
func (s *Settings) verifyPinned(name string, leaf *x509.Certificate) *Rejection {
	if err := namesOf(leaf).VerifyHostname(name); err != nil {
		return wrongName(err)
	}
	if now := time.Now(); now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return expired(x509.CertificateInvalidError{Cert: leaf, Reason: x509.Expired, Detail: fmt.Sprintf("it is valid from %s until %s",
			leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339))})
	}
	return s.verifyPin(leaf)
}

// namesOf returns a certificate that contains only the names of a pinned one. The common name counts if there is no
// alternative name, and an IP address may be written as a host name.
func namesOf(leaf *x509.Certificate) *x509.Certificate {
	names := &x509.Certificate{DNSNames: leaf.DNSNames, IPAddresses: slices.Clone(leaf.IPAddresses)}
	if hasOnlyCommonName(leaf) {
		names.DNSNames = []string{leaf.Subject.CommonName}
	}
	for _, name := range names.DNSNames {
		if ip := net.ParseIP(name); ip != nil {
			names.IPAddresses = append(names.IPAddresses, ip)
		}
	}
	return names
}

func hasOnlyCommonName(c *x509.Certificate) bool {
	return len(c.DNSNames)+len(c.IPAddresses) == 0 && c.Subject.CommonName != ""
}
