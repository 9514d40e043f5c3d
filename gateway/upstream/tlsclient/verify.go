package tlsclient

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"grapevine/gateway/spec"
)

// Rejection is the reason why a destination's certificate was not accepted.
type Rejection struct {
	reason string
	text   string
	cause  error // of package x509, or nil
}

// Reason returns a stable identifier in snake case: no_certificate, wrong_name, expired, untrusted, not_pinned or
// invalid.
func (r *Rejection) Reason() string { return r.reason }

// Error describes the problem, and what to change.
func (r *Rejection) Error() string {
	if r.cause == nil {
		return r.text
	}
	return fmt.Sprintf("%v: %s", r.cause, r.text)
}

func (r *Rejection) Unwrap() error { return r.cause }

// verify returns why the first certificate of a chain is not accepted, or nil. A wrong name or an expired
// certificate is not accepted even with a pin or AllowSelfSigned.
func (s *Settings) verify(name string, chain []*x509.Certificate) *Rejection {
	if len(chain) == 0 {
		return &Rejection{reason: "no_certificate", text: "the destination sent no certificate"}
	}
	if s.Unverified {
		return nil
	}
	leaf := chain[0]
	if s.AllowSelfSigned {
		return s.verifyPinned(name, leaf)
	}
	if len(s.AltNames) > 0 {
		if !slices.ContainsFunc(s.AltNames, func(name string) bool { return hasAltName(leaf, name) }) {
			return &Rejection{reason: "wrong_name", text: "the certificate has none of tls.subjectAltNames"}
		}
	} else if err := leaf.VerifyHostname(name); err != nil {
		if hasOnlyCommonName(leaf) {
			return &Rejection{"wrong_name", fmt.Sprintf("the certificate has only the common name %q, which counts only with "+
				"tls.allowSelfSigned and tls.pins set to its SHA-256, %s", leaf.Subject.CommonName, pinOf(leaf)), err}
		}
		return wrongName(err)
	}
	if err := verifyChain(chain, s.Roots); err != nil {
		return explain(err, pinOf(leaf))
	}
	if len(s.Pins) > 0 {
		return s.verifyPin(leaf)
	}
	return nil
}

func hasAltName(leaf *x509.Certificate, name string) bool {
	return leaf.VerifyHostname(name) == nil || slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool { return u.String() == name })
}

func (s *Settings) verifyPin(leaf *x509.Certificate) *Rejection {
	if pin := pinOf(leaf); !slices.Contains(s.Pins, pin) {
		return &Rejection{reason: "not_pinned", text: fmt.Sprintf("tls.pins does not list the certificate's SHA-256, %s", pin)}
	}
	return nil
}

func wrongName(err error) *Rejection {
	return &Rejection{"wrong_name", "tls.serverName must be a name in the certificate", err}
}

func expired(err error) *Rejection {
	return &Rejection{"expired", "renew the destination's certificate, or correct the clock of this node", err}
}

// pinOf returns the pin of a certificate.
func pinOf(certificate *x509.Certificate) spec.Pin {
	sum := sha256.Sum256(certificate.Raw)
	return spec.Pin(hex.EncodeToString(sum[:]))
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	// go.mod makes package x509 parse such certificates, for the sake of pinned ones.
	if slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.SerialNumber.Sign() < 0 }) {
		return errors.New("x509: negative serial number")
	}
	others := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		others.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others})
	return err
}

// isUntrusted reports whether the only problem of a certificate is that no trusted authority has issued it.
func isUntrusted(err error) bool {
	return errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.SystemRootsError))
}

func explain(err error, pin spec.Pin) *Rejection {
	var invalid x509.CertificateInvalidError
	switch {
	case isUntrusted(err):
		return &Rejection{"untrusted", fmt.Sprintf("set tls.ca to its authority, or tls.allowSelfSigned and tls.pins to its SHA-256, %s", pin), err}
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return expired(err)
	}
	return &Rejection{"invalid", fmt.Sprintf("replace the destination's certificate, or set tls.allowSelfSigned and tls.pins to its SHA-256, %s", pin), err}
}
