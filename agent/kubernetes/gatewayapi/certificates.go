package gatewayapi

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
)

// maxPEM leaves room in a value for escapes and encryption.
const maxPEM = spec.MaxValue / 2

var errTooLarge = fmt.Errorf("is larger than %d KiB", maxPEM>>10)

// pemSource is a Secret or a ConfigMap, and what is read from it.
type pemSource struct {
	object      kuberoutes.Object
	authorities bool
}

// pems are encoded anew, so that cert never contains a private key, which would be stored without encryption.
type pems struct {
	cert, key string
	err       error
}

func (t *translation) read(source pemSource) pems {
	p, known := t.pems.now[source]
	if !known {
		p, known = t.pems.before[source]
		if !known {
			p = source.read()
		}
		t.pems.now[source] = p
	}
	return p
}

func (s pemSource) read() pems {
	secret, isSecret := s.object.(*kuberoutes.Secret)
	switch {
	case !isSecret:
		return readAuthorities([]byte(s.object.(*kuberoutes.ConfigMap).Data["ca.crt"]))
	case s.authorities:
		return readAuthorities(secret.Data["ca.crt"])
	case len(secret.Data["tls.crt"])+len(secret.Data["tls.key"]) > maxPEM:
		return pems{err: errTooLarge}
	}
	c, _, err := certs.Read(secret.Metadata.Name, secret.Data["tls.crt"], secret.Data["tls.key"])
	if err != nil {
		return pems{err: fmt.Errorf("has no valid tls.crt and tls.key: %w", err)}
	}
	cert, key, err := c.PEM()
	if len(cert)+len(key) > maxPEM {
		err = errTooLarge
	}
	return pems{string(cert), string(key), err}
}

func readAuthorities(data []byte) pems {
	var all []byte
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
		}
	}
	if _, err := certs.Roots(all); err != nil {
		return pems{err: errors.New("has no valid certificates in ca.crt")}
	}
	return pems{cert: string(all)}
}

// readReference reads the object that r refers to. invalid is the reason for all problems but a missing grant.
func (t *translation) readReference(from kuberoutes.Ref, r reference, kind *kuberoutes.Kind, authorities bool, invalid string) (pems, problem) {
	to := kuberoutes.Ref{Kind: kind.Name, Namespace: cmp.Or(r.Namespace, from.Namespace), Name: r.Name}
	if !t.permits(from, to) { // first, so that the status doesn't reveal whether the object exists
		return pems{}, problemf("RefNotPermitted", "%s needs a ReferenceGrant in its namespace.", to)
	}
	o := kuberoutes.Get[kuberoutes.Object](t.Objects, kind, to.Namespace, to.Name)
	if o == nil {
		return pems{}, problemf(invalid, "%s doesn't exist.", to)
	}
	p := t.read(pemSource{o, authorities})
	if p.err != nil {
		return pems{}, problemf(invalid, "%s %v.", to, p.err)
	}
	return p, problem{}
}

// keyPair returns a certificate with its private key.
func (t *translation) keyPair(from kuberoutes.Ref, r reference, invalid string) (*spec.Certificate, problem) {
	if !r.is("", "Secret", "Secret") {
		return nil, problemf(invalid, "The certificate %q must be a Secret.", r.Name)
	}
	p, why := t.readReference(from, r, kuberoutes.Secrets, false, invalid)
	return &spec.Certificate{Meta: managedBy(from), Cert: p.cert, Key: spec.Sealed(p.key)}, why
}

// authorities joins certificate authorities. All references must be valid.
func (t *translation) authorities(from kuberoutes.Ref, refs []reference, invalidKind string) (*spec.Certificate, problem) {
	const invalid = "InvalidCACertificateRef"
	all := &spec.Certificate{Meta: managedBy(from)}
	for _, r := range refs {
		kind := kuberoutes.ConfigMaps
		if r.is("", "Secret", "") {
			kind = kuberoutes.Secrets
		} else if !r.is("", "ConfigMap", "") {
			return nil, problemf(invalidKind, "The authority %q must be a ConfigMap or a Secret.", r.Name)
		}
		p, why := t.readReference(from, r, kind, true, invalid)
		if why.exists() {
			return nil, why
		}
		all.Cert += p.cert
		if len(all.Cert) > maxPEM {
			return nil, problemf(invalid, "The set of authorities %v.", errTooLarge)
		}
	}
	if all.Cert == "" {
		return nil, problem{invalid, "caCertificateRefs is empty."}
	}
	return all, problem{}
}
