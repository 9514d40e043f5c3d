package upstream

import (
	"crypto/sha256"
	"encoding/hex"

	"grapevine/gateway/certs"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/tlsclient"
)

// tlsSettings returns the settings for connections to the https destinations of a cluster.
func tlsSettings(c *plan.Cluster) tlsclient.Settings {
	t := c.Policy.TLS
	if t == nil {
		return tlsclient.Settings{}
	}
	s := tlsclient.Settings{ServerName: string(t.ServerName), AltNames: t.SubjectAltNames, Pins: t.Pins, AllowSelfSigned: t.AllowSelfSigned, Unverified: t.Unverified}
	sum := sha256.New()
	sum.Write(spec.Encode(t))
	if c.TLS.CA != nil {
		roots, err := certs.Roots(c.TLS.CA)
		if err != nil { // the plan has already parsed these certificates
			panic(err)
		}
		s.Roots = roots
		sum.Write(c.TLS.CA)
	}
	if c.TLS.Client != nil {
		s.Certificate = c.TLS.Client.TLS
		for _, certificate := range s.Certificate.Certificate {
			sum.Write(certificate)
		}
	}
	s.ID = hex.EncodeToString(sum.Sum(nil)[:8])
	return s
}
