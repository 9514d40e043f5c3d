// Package jwtauth identifies callers by their bearer tokens (RFC 6750), which are JSON Web Tokens (RFC 7519).
//
// A Checker has an issuer for each provider of gateway/config/auth. The issuer checks tokens with a verifier, which
// belongs to one version of the provider's settings and keys, and remembers the tokens that it accepted.
package jwtauth

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"sync"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// Keys has the newest keys of the providers.
type Keys interface {
	// Get returns nil if there are none for this authority yet. The result is a new pointer only if its content has
	// changed.
	Get(provider, authority string) *keyset.Document
}

// Checker checks tokens against the current providers. It stays in use when the routing table is replaced.
type Checker struct {
	keys    Keys
	refresh keyset.Refresh // or nil
	logger  *slog.Logger
	revoked *revocation.List
	proofs  dpop.Ledger

	mu      sync.Mutex // guards the fields below
	issuers map[string]*issuer
	inFile  map[spec.Name]*spec.Provider // the providers in this node's files, set by UseFile
}

// NewChecker returns a Checker without providers, which refuses all tokens. If refresh is nil, tokens with an unknown
// key are refused until keys contains the key.
func NewChecker(keys Keys, refresh keyset.Refresh, logger *slog.Logger) *Checker {
	return &Checker{keys: keys, refresh: refresh, logger: logger, issuers: map[string]*issuer{}}
}

// Proofs returns the record of the DPoP proofs that were used with any provider.
func (c *Checker) Proofs() *dpop.Ledger { return &c.proofs }

// UseRevocations makes revoked tokens invalid. Call it before Use.
func (c *Checker) UseRevocations(list *revocation.List) { c.revoked = list }

// Use replaces the providers. auth may be nil: there are none. connections defines how each provider can be reached, and
// secret returns the secrets that the settings refer to; they are only needed for introspection and fixed keys.
func (c *Checker) Use(auth *spec.Auth, connections map[string]keyset.Provider, secret func(spec.TLSRef) []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	providers := map[spec.Name]*spec.Provider{}
	if auth != nil {
		providers = auth.Providers
	}
	for name, i := range c.issuers {
		if providers[spec.Name(name)] == nil {
			i.use(nil)
			i.introspect(nil)
			delete(c.issuers, name)
		}
	}
	for name, settings := range providers {
		i := c.issuer(string(name))
		i.inFile.Store(c.inFile[name])
		if settings.HasFixedKeys() {
			i.useFixed(settings, secret)
		} else {
			i.use(settings)
		}
		if settings.Introspection == nil {
			i.introspect(nil)
			continue
		}
		i.introspect(&introspection{settings.Introspection, connections[string(name)], userinput.SecretText(secret(spec.TLSRef(settings.Introspection.ClientSecret)))})
	}
}

// issuer returns the issuer with this name. The caller holds c.mu.
func (c *Checker) issuer(name string) *issuer {
	i := c.issuers[name]
	if i == nil {
		i = &issuer{name: name, keys: c.keys, refresh: c.refresh, logger: c.logger, revoked: c.revoked, proofs: &c.proofs}
		c.issuers[name] = i
	}
	return i
}

func (c *Checker) find(provider string) *issuer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.issuer(provider)
}

// Verify checks a token of a provider, but requires this audience instead of the provider's own.
func (c *Checker) Verify(ctx context.Context, provider, token, audience string) (*exchange.Identity, error) {
	return c.find(provider).verifyFor(ctx, token, audience, (*verifier).verifyFor)
}

// Count is the number of requests whose token checks had the same result.
type Count struct {
	Provider, Result string
	Requests         uint64
}

// Counts yields the counts of all providers, for metrics.
func (c *Checker) Counts() iter.Seq[Count] {
	c.mu.Lock()
	issuers := maps.Clone(c.issuers)
	c.mu.Unlock()
	return func(yield func(Count) bool) {
		for name, issuer := range xslices.ByKey(issuers) {
			for r := range results {
				if !yield(Count{name, results[r], issuer.count(r)}) {
					return
				}
			}
		}
	}
}
