package keyset

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/MicahParks/jwkset"

	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// Key verifies signatures. If ID or Algorithm is "", it is for tokens with any.
type Key struct {
	ID, Algorithm string
	Value         any // a public key, or the []byte of a shared one
}

const (
	minShared = 32 // bytes, as for HS256 in RFC 7518 §3.2
	maxFixed  = 32 // a token without a key id is tried with all of them
)

// Fixed returns the keys or sharedKeys of a provider. The error has no content of a secret.
func Fixed(s *spec.Provider, secret func(spec.TLSRef) []byte) (all []Key, _ error) {
	for _, ref := range slices.Concat(s.Keys, s.SharedKeys) {
		text := userinput.SecretText(secret(spec.TLSRef(ref)))
		keys, err := publicKeys(text)
		switch {
		case len(s.SharedKeys) == 0:
		case err == nil || strings.Contains(text, "-----BEGIN"):
			err = errors.New("is one of a pair of keys: list the public one in keys, because anybody could sign with it here")
		case len(text) < minShared:
			err = fmt.Errorf("must have at least %d bytes", minShared)
		default:
			keys, err = []Key{{Value: []byte(text)}}, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", ref, err)
		}
		all = append(all, keys...)
	}
	if len(all) > maxFixed {
		return nil, fmt.Errorf("has %d keys, at most %d are allowed", len(all), maxFixed)
	}
	return all, nil
}

var errNoPublicKey = errors.New("must be public keys or certificates in PEM, or a JSON Web Key Set: RSA with 2048 to 8192 bits, EC or Ed25519")

func publicKeys(text string) (keys []Key, _ error) {
	var set jwkset.JWKSMarshal
	if usable, err := Usable([]byte(text)); err == nil && json.Unmarshal(usable, &set) == nil {
		list, _ := set.JWKSlice() // Usable has parsed them
		for _, k := range list {
			keys = append(keys, Key{k.Marshal().KID, string(k.Marshal().ALG), k.Key()})
		}
	}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		key, _ := jwkset.LoadX509KeyInfer(block)
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			key = c.PublicKey
		}
		if !verifies(key) {
			return nil, errNoPublicKey
		}
		keys = append(keys, Key{Value: key})
	}
	if keys == nil {
		return nil, errNoPublicKey
	}
	return keys, nil
}
