package plan

import (
	"bytes"
	"fmt"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
)

// This file decrypts and validates certificates and secrets. The code calls both material, because other keys refer to them in the
// same way.

// Prefixes of the keys of certificates and secrets.
const (
	CertificatePrefix = "gateway/certs/"
	SecretPrefix      = "gateway/secrets/"
)

// Opener decrypts the secrets in the store's values. key is the key of the value.
type Opener interface {
	Open(key, sealed string) ([]byte, error)
}

// Material is the decrypted content of a certificate or a secret in the store.
type Material struct {
	// PEM is the certificate chain, or the secret.
	PEM []byte
	// Certificate is nil for a secret, and for a certificate without a private key.
	Certificate *certs.Certificate
}

// IsMaterial reports whether a key is for a certificate or a secret.
func IsMaterial(key string) bool {
	return strings.HasPrefix(key, CertificatePrefix) || strings.HasPrefix(key, SecretPrefix)
}

// validateMaterial decides which version of a certificate or a secret is used. Without an Opener, no version is used. A
// missing Opener is not a fault, because a gateway that runs outside an agent gets no secrets.
func (p *planner) validateMaterial(key string) *Result {
	if p.versionEdit.Get(key) == nil {
		return p.validateStaticMaterial(key)
	}
	v := &Result{}
	if p.Secrets == nil {
		v.Good = p.versionEdit.Get(key)
		return v
	}
	read := map[*Version]*Material{} // validateKey may check a version twice
	use := p.validateKey(key, v, func(d *Version) spec.Faults {
		if read[d] != nil {
			return nil
		}
		material, fault := p.readMaterial(key, d.Value)
		if fault != nil {
			return spec.Faults{*fault}
		}
		read[d] = material
		return nil
	})
	if use != nil {
		v.Material = read[use]
		v.Sum = digestOf("material %s %x", key, v.Material.digest())
	}
	return v
}

// validateStaticMaterial decides whether a certificate or secret of the static file is used. The file contains them as
// plain text.
func (p *planner) validateStaticMaterial(key string) *Result {
	secret := p.Static.Secrets[IDOf(key)]
	certificate := p.Static.Certs[IDOf(key)]
	m := &Material{}
	var err error
	switch {
	case strings.HasPrefix(key, SecretPrefix) && secret != nil:
		m.PEM = []byte(secret.Value)
	case strings.HasPrefix(key, CertificatePrefix) && certificate != nil:
		err = m.readStatic(key, certificate)
	default:
		return nil
	}
	if err != nil {
		return &Result{Faults: spec.Faults{*faultOf(key, "cert", err)}}
	}
	if m.Certificate != nil {
		m.Certificate.Source = p.Static.Locate(spec.Fault{Key: key}).File
	}
	return &Result{Material: m, Sum: digestOf("material %s %x", key, m.digest())}
}

// readStatic fills in m from a certificate of the static file. Without a private key, it must be a list of certificate authorities.
func (m *Material) readStatic(key string, c *spec.Certificate) error {
	if c.Key == "" && !strings.Contains(c.Cert, "PRIVATE KEY-----") {
		m.PEM = []byte(c.Cert)
		_, err := certs.Roots(m.PEM)
		return err
	}
	files := [][]byte{[]byte(c.Cert)}
	if c.Key != "" {
		files = append(files, []byte(c.Key))
	}
	certificate, _, err := certs.Read(IDOf(key), files...)
	if err != nil {
		return err
	}
	certificate.Default = c.Default
	certificate.Scope = certs.ScopeOf(c)
	m.Certificate = certificate
	m.PEM, _, err = certificate.PEM()
	return err
}

// readMaterial decrypts and parses the store's value of a secret or a certificate. The material must not be used if there is a
// fault.
func (p *planner) readMaterial(key string, value any) (*Material, *spec.Fault) {
	switch value := value.(type) {
	case *spec.Secret:
		secret, fault := p.openSecret(key, "value", value.Value)
		return &Material{PEM: secret}, fault
	case *spec.Certificate:
		if value.Key == "" {
			_, err := certs.Roots([]byte(value.Cert))
			return &Material{PEM: []byte(value.Cert)}, faultOf(key, "cert", err)
		}
		private, fault := p.openSecret(key, "key", value.Key)
		if fault != nil {
			return nil, fault
		}
		certificate, _, err := certs.Read(IDOf(key), []byte(value.Cert), private)
		if err != nil {
			return nil, faultOf(key, "cert", err)
		}
		certificate.Source = key
		certificate.Default = value.Default
		certificate.Scope = certs.ScopeOf(value)
		return &Material{PEM: []byte(value.Cert), Certificate: certificate}, nil
	default:
		return nil, &spec.Fault{Key: key, Problem: unsupported}
	}
}

func (p *planner) openSecret(key, field string, sealed spec.Sealed) ([]byte, *spec.Fault) {
	secret, err := p.Secrets.Open(key, string(sealed))
	return secret, faultOf(key, field, err)
}

// faultOf returns err as a fault of a field, or nil if err is nil.
func faultOf(key, field string, err error) *spec.Fault {
	if err == nil {
		return nil
	}
	return &spec.Fault{Key: key, Field: field, Problem: err.Error()}
}

// digest returns a hash of the content, which is the same on all nodes. It does not depend on the key that
// encrypts a secret.
func (m *Material) digest() digest {
	d := digestOf("%s", m.PEM)
	if m.Certificate != nil {
		d.xor(digestOf("default %t", m.Certificate.Default))
		if scope := m.Certificate.Scope; scope != nil {
			d.xor(digestOf("scope %q %q", scope.Hosts, scope.Listeners))
		}
	}
	return d
}

// TLSFiles holds the certificates and keys that the TLS settings of a cluster refer to.
type TLSFiles struct {
	CA     []byte             // PEM; nil: the system's certificate authorities
	Client *certs.Certificate // nil: none
}

// tlsFiles returns the certificates and keys that a cluster's TLS settings refer to. A missing or invalid one is
// a fault. Ignoring it could make the cluster trust more than it should.
func (p *planner) tlsFiles(key string, t *spec.TLS) (files TLSFiles, sum digest, faults spec.Faults) {
	if t == nil {
		return files, sum, nil
	}
	for _, ref := range []struct {
		field string
		to    spec.TLSRef
		set   func(*Material) string // returns the problem, or ""
	}{
		{"tls.ca", t.CA, func(m *Material) string {
			if _, err := certs.Roots(m.PEM); err != nil {
				return err.Error()
			}
			files.CA = m.PEM
			return ""
		}},
		{"tls.cert", t.Cert, func(m *Material) string {
			files.Client = m.Certificate
			if m.Certificate == nil {
				return "has no private key"
			}
			return ""
		}},
	} {
		if ref.to == "" {
			continue
		}
		p.depends(ref.to.Key())
		material, problem := p.material(ref.to)
		if problem == "" {
			problem = ref.set(material)
		}
		if problem != "" {
			faults = append(faults, valueFault(key, ref.field, ref.to, problem))
			continue
		}
		sum.xor(digestOf("%s %x", ref.field, material.digest()))
	}
	return files, sum, faults
}

// material returns the certificate or secret that a reference refers to, or the problem with it.
func (p *planner) material(ref spec.TLSRef) (*Material, string) {
	key := ref.Key()
	switch v := p.resultEdit.Get(key); {
	case v == nil:
		return nil, fmt.Sprintf("there is no key %s", key)
	case v.Material == nil && p.Secrets == nil:
		return nil, "this gateway has no access to secrets"
	case v.Material == nil:
		return nil, fmt.Sprintf("%s has no valid value", key)
	default:
		return v.Material, ""
	}
}

// mayAffectSettings reports whether a section or a listener may refer to the certificate or secret with this key. If none does, the
// settings needn't be validated again, which is the usual case: most certificates are only presented to clients. It searches the
// JSON of all versions that could be served for the end of a reference, such as :shop-ca".
func (p *planner) mayAffectSettings(key string) bool {
	if p.base == nil {
		return true
	}
	if p.settingsText == nil {
		p.settingsText = []byte{}
		add := func(value any) {
			if value != nil {
				p.settingsText = append(p.settingsText, bytes.ToLower(spec.Encode(value))...) // references ignore case
			}
		}
		for _, section := range p.Static.Config {
			add(section.Value)
		}
		for _, listener := range p.Static.NamedListeners {
			add(listener)
		}
		for _, prefix := range []string{configPrefix, ListenerPrefix} {
			for key, version := range p.versionEdit.Under(prefix) {
				add(version.Value)
				if v := p.resultEdit.Get(key); v != nil && v.Last != nil {
					add(v.Last.Value)
				}
			}
		}
	}
	return bytes.Contains(p.settingsText, []byte(":"+IDOf(key)+`"`))
}

// Material returns the content of a certificate or secret, or nil if there is no valid one.
func (p *Plan) Material(ref spec.TLSRef) []byte {
	if v := p.Results.Get(ref.Key()); v != nil && v.Material != nil {
		return v.Material.PEM
	}
	return nil
}

// Certificates returns the certificates that the gateway can present to its clients, by name.
func (p *Plan) Certificates() (list []*certs.Certificate) {
	for _, v := range p.Results.Under(CertificatePrefix) {
		if v.Material != nil && v.Material.Certificate != nil {
			list = append(list, v.Material.Certificate)
		}
	}
	return list
}

// SameCertificates reports whether both plans have the same certificates. It returns false if one of them is
// nil.
func SameCertificates(a, b *Plan) bool {
	if a == nil || b == nil {
		return false
	}
	for c := range b.Since(a) {
		if strings.HasPrefix(c.Key, CertificatePrefix) && !bytes.Equal(sumOf(c.Old), sumOf(c.Now)) {
			return false
		}
	}
	return true
}

// sumOf returns the digest of v, or nil if v is nil.
func sumOf(v *Result) []byte {
	if v == nil {
		return nil
	}
	return v.Sum[:]
}

// HasSecrets reports whether the store has certificates or secrets.
func (p *Plan) HasSecrets() bool {
	for _, prefix := range []string{CertificatePrefix, SecretPrefix} {
		for range p.Versions.Under(prefix) {
			return true
		}
	}
	return false
}
