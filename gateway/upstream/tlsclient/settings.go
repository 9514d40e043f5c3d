// Package tlsclient verifies the certificates of destinations, and identifies the gateway to them.
package tlsclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"

	"grapevine/gateway/spec"
)

// Settings define which certificates of destinations are accepted. They are immutable. The zero value accepts
// certificates that are valid for the host of the address and issued by an authority that the system trusts.
type Settings struct {
	// ServerName is the name or IP address that must be in the certificate. "" means the host of the address.
	ServerName string
	// AltNames are host names or URIs. If there are any, the certificate must have one of them instead of ServerName.
	AltNames []string
	// Roots are the trusted certificate authorities; nil: the system's.
	Roots *x509.CertPool
	// Pins lists the accepted certificates; nil: any trusted one.
	Pins []spec.Pin
	// AllowSelfSigned accepts a pinned certificate that no trusted authority has issued, or that has formal defects.
	AllowSelfSigned bool
	// Unverified accepts any certificate.
	Unverified bool
	// Certificate identifies the gateway if the destination asks for a certificate; nil: none.
	Certificate *tls.Certificate
	// ID identifies the settings: equal settings have the same ID on all nodes. It is "" for the zero value.
	ID string
}

// Config returns the configuration for connections to host, which has no port. If a certificate is not accepted,
// rejected is called in the goroutine that connects.
func (s *Settings) Config(host string, rejected func(*Rejection)) *tls.Config {
	name := cmp.Or(s.ServerName, host)
	config := &tls.Config{
		ServerName: name,
		// VerifyConnection replaces the standard verification, which can't accept pinned certificates. It also
		// runs for resumed sessions.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			if why := s.verify(name, state.PeerCertificates); why != nil {
				rejected(why)
				return why
			}
			return nil
		},
	}
	if s.Certificate != nil {
		// GetClientCertificate sends the certificate even to a destination that lists only other authorities.
		// With Certificates, that destination would get none, and could not report the real problem.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.Certificate, nil }
	}
	return config
}
