package keyset

import (
	"context"
	"crypto/tls"
	"errors"
)

// Finding is the result of trying a part of a provider. The zero Finding means that the part works.
type Finding struct {
	// Problem and Fix are for operators. They contain no secret.
	Problem, Fix string
	// Unclear means that the provider's response doesn't show whether the part works.
	Unclear bool
}

// keysError is an error of Fetch after the metadata was accepted.
type keysError struct{ error }

func (e keysError) Unwrap() error { return e.error }

// issuerError means that the metadata belongs to an issuer which the provider's settings don't accept.
type issuerError struct {
	error
	fix string
}

// Check fetches a provider's metadata and keys, and stores nothing. If metadata has a problem, the keys were not tried.
// The Document is nil if there is any problem.
func Check(ctx context.Context, p Provider) (d *Document, metadata, keys Finding) {
	d, err := Fetch(ctx, p, nil)
	if err == nil {
		return d, Finding{}, Finding{}
	}
	f := Finding{Problem: err.Error(), Fix: "correct authority, or set metadataUrl if this node reaches the provider at another address"}
	_, ofKeys := errors.AsType[keysError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch wrong, isWrong := errors.AsType[issuerError](err); {
	case p.Unreachable != "" || untrusted:
		f.Fix = "store the certificate of the provider's authority as a secret, and name it in ca; the provider's certificate must be valid for the host"
	case isWrong:
		f.Fix = wrong.fix
	case p.OnlyKeys:
		f.Fix = "correct keysUrl, or let this node reach it"
	case ofKeys:
		f.Fix = "let the provider publish a signing key at jwks_uri, and let this node reach it, if necessary with metadataUrl"
	case p.MetadataURL != "":
		f.Fix = "correct metadataUrl, or let this node reach it"
	}
	if ofKeys {
		return nil, Finding{}, f
	}
	return nil, f, Finding{}
}
