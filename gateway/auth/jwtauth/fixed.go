package jwtauth

import (
	"reflect"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
)

// useFixed is use for a provider whose keys are secrets. Other keys get a new verifier, which has accepted no token yet.
func (i *issuer) useFixed(settings *spec.Provider, secret func(spec.TLSRef) []byte) {
	keys, _ := keyset.Fixed(settings, secret) // the plan has the fault, and without keys no token is accepted
	i.mu.Lock()
	defer i.mu.Unlock()
	if before := i.current.Load(); before != nil && before.settings == settings && reflect.DeepEqual(before.fixed, keys) {
		return
	}
	v := newVerifier(i.name, settings, nil, nil)
	v.fixed, v.document = keys, &keyset.Document{Issuer: string(settings.Authority)}
	v.useKeys(v.fixedKeys)
	i.current.Store(v)
}

func (v *verifier) fixedKeys(token *jwt.Token) (any, error) {
	if v.fixed == nil {
		return nil, errNoKeys
	}
	var set jwt.VerificationKeySet
	id, named := token.Header["kid"]
	for _, k := range v.fixed {
		if (!named || k.ID == "" || id == k.ID) && (k.Algorithm == "" || k.Algorithm == token.Method.Alg()) {
			set.Keys = append(set.Keys, k.Value)
		}
	}
	return set, nil
}
