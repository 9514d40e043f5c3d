package plan

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file validates gateway/config/identity. The gateway tells backends who the caller is in request headers. Backends trust these
// headers, so they are reserved: a client must not be able to send them. The field passHeaders lists exceptions, but it can't
// include a header that the gateway sets itself.

// IdentityKey is the key of the section that defines which headers tell backends who the caller is.
const IdentityKey = configPrefix + "identity"

// IdentitySettings is gateway/config/identity.
type IdentitySettings struct {
	spec.Identity
	// Faulty is set if the section has no valid value. Backends then can't learn who the caller is, and the other
	// fields only contain the reserved headers.
	Faulty bool
}

// minSignedKey is the minimum length of a key for HS256 (RFC 7518 §3.2).
const minSignedKey = 32

// signedFaults returns a fault if the key that signs identities is missing or too short.
func (p *planner) signedFaults(section *spec.Identity) spec.Faults {
	if section.Signed == nil || section.Signed.Key == "" {
		return nil
	}
	ref := section.Signed.Key
	material, problem := p.material(ref)
	if problem == "" {
		if n := len(bytes.TrimRight(material.PEM, "\r\n")); n < minSignedKey {
			problem = fmt.Sprintf("has %d bytes, but must have at least %d", n, minSignedKey)
		}
	}
	if problem == "" {
		return nil
	}
	return spec.Faults{valueFault(IdentityKey, "signed.key", ref, problem)}
}

// faultyIdentity returns the settings for a section that can't be used. Clients must not be able to send any
// header that backends may trust. So the headers of all known versions are reserved: the readable part of the
// current version, the last good version, and the file's version.
func (p *planner) faultyIdentity(key string, ofFile IdentitySettings) IdentitySettings {
	i := IdentitySettings{Faulty: true}
	versions := []any{&ofFile.Identity, p.versionEdit.Get(key).Value}
	if last := p.LastGood(kv.Key(key)); last != nil {
		versions = append(versions, last.Value)
	}
	for _, version := range versions {
		if section, ok := version.(*spec.Identity); ok && section != nil {
			for _, name := range section.Reserved() {
				i.ReservedHeaders = append(i.ReservedHeaders, spec.HeaderPattern(name))
			}
		}
	}
	return i
}

// PassedHeaders returns the headers in passHeaders that clients may send. For each header in it that the gateway sets itself, it
// returns a fault instead. A write that would cause such a fault is refused, but a node's files can still cause one together with
// the store.
func (p *Plan) PassedHeaders() (passed []string, faults spec.Faults) {
	return p.passedHeaders(func(string) bool { return true })
}

// passedHeaders returns the same as PassedHeaders, but ignores the keys for which counts returns false.
func (p *Plan) passedHeaders(counts func(key string) bool) (passed []string, faults spec.Faults) {
	for i, name := range p.Settings.Identity.PassHeaders {
		if key := p.setterOf(name, counts); key == "" {
			passed = append(passed, string(name))
		} else {
			faults = append(faults, valueFault(IdentityKey, fmt.Sprintf("passHeaders[%d]", i), name,
				fmt.Sprintf("%s makes the gateway set this header, so clients must not send it: remove it from passHeaders, or give the gateway's header another name", key)))
		}
	}
	return passed, faults
}

// setterOf returns a key that makes the gateway set a header, or "". It ignores the keys for which counts returns false. Some
// invalid keys, such as a route that restricts access, are assumed to set every header.
func (p *Plan) setterOf(header spec.HeaderName, counts func(key string) bool) string {
	s := p.Settings
	is := func(name spec.HeaderName) bool { return identity.NewNames(string(name)).Has([]byte(header)) }
	claims := s.Identity.Headers
	if claims == nil {
		claims = spec.DefaultIdentityHeaders()
	}
	namesCaller := slices.ContainsFunc(slices.Collect(maps.Keys(claims)), is) // header is one of those that identify the caller
	sets := func(r *Route) bool {
		if r == nil {
			return false
		}
		if r.Invalid && r.Restricted {
			return true
		}
		if namesCaller && checksCallers(r.Spec) {
			return true
		}
		auth := r.Spec.ForwardAuth
		return auth != nil && slices.ContainsFunc(auth.ResponseHeaders, is)
	}
	namesTenant := func() bool { return s.Tenancy != nil && is(spec.HeaderName(s.Tenancy.HeaderName())) }
	certificates := s.HTTPS.ClientCertificates
	switch {
	case counts(TenancyKey) && (s.TenancyBroken || namesTenant()):
		return TenancyKey
	case counts(httpsKey) && certificates != nil && is(certificates.Header):
		return httpsKey
	case counts(authKey) && namesCaller && p.Results.Get(authKey) != nil && (s.Auth == nil || len(s.Auth.Providers) > 0):
		return authKey
	}
	for key := range p.Results.Under(ConsumerPrefix) {
		if !namesCaller {
			break
		}
		if counts(key) {
			return key
		}
	}
	for key, v := range p.Results.Under(RoutePrefix) {
		if (sets(v.Route) || sets(v.Replaced)) && counts(key) {
			return key
		}
	}
	return ""
}
