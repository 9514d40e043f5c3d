package jwtauth

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// thumbprint is the member of the claim cnf that binds a token to a client certificate (RFC 8705 §3.1).
const thumbprint = "x5t#S256"

// keycloakKind is a member of cnf in which Keycloak says where jkt is from. It demands nothing of the client.
const keycloakKind = "kc-jkt-type"

var (
	errNoCertificate    = errors.New("the token is bound to a certificate, and the connection has none")
	errOtherCertificate = errors.New("the token is bound to another certificate")
	errBinding          = errors.New("the token has a binding that can't be checked")
)

// checkBinding returns an error unless the client of a request proves what the claim cnf demands (RFC 7800 §3.1). cnf
// is nil for a bearer token.
func (i *issuer) checkBinding(x *exchange.Exchange, cnf any) error {
	if cnf == nil || i.allowsUncheckedBinding() {
		return nil
	}
	members, _ := cnf.(map[string]any)
	unchecked := len(members)
	if jkt, bound := members["jkt"]; bound {
		unchecked--
		if _, described := members[keycloakKind]; described {
			unchecked--
		}
		if err := checkKey(x, jkt); err != nil || unchecked == 0 {
			return err
		}
	}
	wanted, ok := members[thumbprint].(string)
	switch {
	case !ok || unchecked > 1:
		return errBinding
	case x.DryRun != nil && x.Request.Scheme == "https":
		x.DryRun.Note("accepted if the client has the certificate to which the token is bound")
		return nil
	case x.Request.Certificate == nil:
		return errNoCertificate
	}
	sum := sha256.Sum256(x.Request.Certificate.Raw)
	var text [43]byte // the length of sum in base64
	if base64.RawURLEncoding.Encode(text[:], sum[:]); string(text[:]) != wanted {
		return errOtherCertificate
	}
	return nil
}

func (i *issuer) allowsUncheckedBinding() bool {
	v, inFile := i.current.Load(), i.inFile.Load()
	if v == nil || v.settings.DPoP {
		return false
	}
	allows := v.settings.AllowUncheckedBinding
	if allows == nil && inFile != nil && !inFile.DPoP && inFile.Authority == v.settings.Authority {
		allows = inFile.AllowUncheckedBinding
	}
	return allows != nil && *allows
}

// UseFile provides the section of this node's files, which may be nil. Its allowUncheckedBinding applies even if the store
// replaces the section. Call it before Use.
func (c *Checker) UseFile(auth *spec.Auth) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFile = nil
	if auth != nil {
		c.inFile = auth.Providers
	}
}
