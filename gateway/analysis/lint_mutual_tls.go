package analysis

import (
	"bytes"
	"crypto/x509"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintClientUsage finds a certificate for backends that is not meant for clients. That is no fault, because some backends
// don't check the usage.
func (s *linter) lintClientUsage(c *spec.Cluster) {
	if c.TLS == nil || c.TLS.Cert == "" {
		return
	}
	certificate := materialOf(s.plan.Results.Get(c.TLS.Cert.Key())).Certificate
	if certificate != nil && !allowsClients(certificate.TLS.Leaf) {
		s.report("tls.cert", string(c.TLS.Cert), "lacks the extended key usage clientAuth, so backends that verify it refuse the gateway, "+
			"and requests receive 502: get one from a private authority, because public ones are dropping that usage")
	}
}

func allowsClients(c *x509.Certificate) bool {
	isUnrestricted := len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0
	return isUnrestricted || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// lintRevocationLists finds the references to authorities that come with a revocation list.
func (s *linter) lintRevocationLists(value any) {
	for _, use := range spec.NameUses(value, spec.RefersToSecret) {
		if HasRevocationList(materialOf(s.plan.Results.Get(use.Name)).PEM) {
			s.report(use.Field, "", "the revocation list (CRL) in "+use.Name+" is ignored, so revoked certificates are accepted: "+
				"to shut a client out, list the others in clientCertificate.subject of its routes, or replace the authority")
		}
	}
}

func afterRevocationLists(c *Change) bool {
	return slices.ContainsFunc(c.changes, func(change plan.Change) bool { return HasRevocationList(materialOf(change.Now).PEM) })
}

// HasRevocationList reports whether a text in PEM contains a certificate revocation list.
func HasRevocationList(pem []byte) bool {
	return bytes.Contains(pem, []byte("-----BEGIN X509 CRL-----"))
}

// materialOf returns the zero Material unless v is the result of a valid certificate or secret. v may be nil.
func materialOf(v *plan.Result) plan.Material {
	if v == nil || v.Material == nil {
		return plan.Material{}
	}
	return *v.Material
}
