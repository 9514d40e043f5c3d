package jwtauth

import (
	"errors"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

var (
	errNonce    = errors.New("the proof needs another nonce")
	errUnbound  = errors.New("the token is not bound to a key")
	errNoProof  = errors.New("the token is bound to a key, and was sent as a bearer token")
	errOtherKey = errors.New("the token is bound to another key")
)

func (i *issuer) verifiesProofs() bool {
	v := i.current.Load()
	return v != nil && v.settings.DPoP
}

// identifyByProof is identify for a token with the scheme DPoP, if the provider verifies proofs.
func (c *check) identifyByProof(x *exchange.Exchange, token []byte, state *dpop.Request) bool {
	caller, err := c.callerOf(x, token)
	if err == nil {
		err = c.checkProof(x, token, caller, state)
	}
	if err == nil || errors.Is(err, errNonce) {
		c.count(x, valid)
	} else {
		c.count(x, invalid)
	}
	if c.Mode == spec.ModeObserve {
		return true
	}
	if err == nil && x.DryRun == nil {
		err = c.issuer.confirm(x, caller, token)
		if err == nil && !state.Bound {
			err = errUnbound
		}
	}
	if err != nil {
		return c.refuseToken(x, err)
	}
	state.Caller = caller
	c.accept(x, caller)
	return true
}

// checkProof verifies and spends the proof for a valid token. The token may turn out to be bound only by introspection.
func (c *check) checkProof(x *exchange.Exchange, token []byte, caller *exchange.Identity, state *dpop.Request) error {
	if x.QueryToken != nil {
		return errAmbiguousQuery
	}
	proof, err := dpop.Verify(x, token)
	if err != nil {
		return err
	}
	state.Thumbprint = proof.Thumbprint
	if err := c.issuer.checkBinding(x, caller.Claims["cnf"]); err != nil {
		return err
	}
	switch {
	case !state.Bound && !c.issuer.introspector.Load().appliesTo(caller):
		return errUnbound
	case proof.Nonce == "":
		return errNonce
	case x.DryRun != nil:
		x.DryRun.Note("accepted if the proof is unused and its nonce is still valid")
		return nil
	}
	switch c.issuer.proofs.Spend(x.Context(), proof.Use) {
	case dpop.Accepted:
		return nil
	case dpop.Replayed:
		return dpop.Invalid("was used before")
	default:
		return errNonce
	}
}

// checkKey returns an error unless the request has a verified proof of the key with the thumbprint jkt.
func checkKey(x *exchange.Exchange, jkt any) error {
	state := dpop.Requests.Get(x)
	switch {
	case state == nil:
		return errBinding
	case state.Thumbprint == "":
		state.Expected = true
		return errNoProof
	case jkt != state.Thumbprint:
		return errOtherKey
	}
	state.Bound = true
	return nil
}
