package jwtauth

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/percpu"
)

// refreshTimeout is the longest time that a request waits for new keys.
const refreshTimeout = 5 * time.Second

// issuer is a provider of gateway/config/auth. It stays the same when the provider's settings and keys change.
type issuer struct {
	name    string
	keys    Keys
	refresh keyset.Refresh // or nil
	logger  *slog.Logger
	revoked *revocation.List
	proofs  *dpop.Ledger
	current atomic.Pointer[verifier]
	inFile  atomic.Pointer[spec.Provider] // the provider's settings in this node's files, or nil
	// introspector is nil if the provider is not asked about tokens.
	introspector atomic.Pointer[introspector]
	counts       percpu.Shards[[len(results)]atomic.Uint64]
	// audienceRefusals are the requests that were refused with errNoAudience.
	audienceRefusals finding.Episode
	// otherAudiences are those that were refused because the provider has another audience.
	otherAudiences finding.Episode

	mu         sync.Mutex // guards refreshing and changes of current
	refreshing *refreshing
}

// refreshing is a call of refresh, which several requests may wait for.
type refreshing struct {
	done chan struct{}
	err  error // set before done is closed
}

// Results of checking the token of a request, as indexes of results.
const (
	valid = iota
	absent
	invalid
)

var results = [...]string{"valid", "absent", "invalid"}

// use replaces the provider's settings; nil: there is no such provider.
func (i *issuer) use(settings *spec.Provider) {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.current.Load()
	if settings == nil {
		i.current.Store(nil)
		return
	}
	if before != nil && before.settings == settings {
		return
	}
	stored := i.keys.Get(i.name, string(settings.Authority))
	document := stored
	if before != nil && before.settings.Authority == settings.Authority && before.issuers.MetadataURL == keyset.NewProvider(settings).MetadataURL && (stored == nil || stored == before.stored) {
		document = before.document
	}
	i.current.Store(newVerifier(i.name, settings, document, stored))
}

// introspect replaces the settings for introspection; nil: there is none.
func (i *issuer) introspect(settings *introspection) {
	before := i.introspector.Load()
	if settings == nil {
		i.introspector.Store(nil)
	} else if before == nil || before.introspection != *settings {
		i.introspector.Store(newIntrospector(i.name, *settings, i.logger))
	} else {
		return
	}
	if before != nil {
		before.client.CloseIdleConnections()
	}
}

// confirm asks the provider whether a token was revoked or is bound, if its scopes require that.
func (i *issuer) confirm(x *exchange.Exchange, caller *exchange.Identity, token []byte) error {
	introspector := i.introspector.Load()
	if !introspector.appliesTo(caller) {
		return nil
	}
	var d *keyset.Document
	if v := i.current.Load(); v != nil {
		d = v.document
	}
	cnf, err := introspector.confirm(x.Context(), d, token)
	if err != nil {
		return err
	}
	return i.checkBinding(x, cnf)
}

// realmOf returns the realm of a caller. A token without iss counts as one of the authority, or else of the first issuer, so that
// users keep their quotas when an application begins to send the claim.
func (i *issuer) realmOf(caller *exchange.Identity) exchange.Realm {
	v := i.current.Load()
	if v == nil { // the provider has been removed
		return caller.Realm("")
	}
	realm := caller.Realm(string(v.settings.Authority))
	if v.settings.Authority == "" && len(v.settings.Issuers) > 0 && caller.Claims["iss"] == nil {
		realm.Issuer = v.settings.Issuers[0]
	}
	return realm
}

// verifier returns the verifier with the newest keys, or nil if there is no such provider.
func (i *issuer) verifier() *verifier {
	v := i.current.Load()
	if v == nil || v.settings.HasFixedKeys() {
		return v
	}
	stored := i.keys.Get(i.name, string(v.settings.Authority))
	// Without new keys, the last ones stay in use. Keys from another metadataUrl are for settings that follow at once.
	if stored == v.stored || stored == nil || stored.MetadataURL != v.issuers.MetadataURL {
		return v
	}
	return i.replaceKeys(v, stored, stored)
}

// replaceKeys replaces the keys of a verifier, unless it was already replaced. It returns the current verifier.
func (i *issuer) replaceKeys(v *verifier, document, stored *keyset.Document) *verifier {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.current.Load() == v {
		i.current.Store(newVerifier(i.name, v.settings, document, stored))
	}
	return i.current.Load()
}

// check returns the caller that a token identifies. If the token has an unknown key and mayRefresh is set, check waits
// for new keys.
func (i *issuer) check(ctx context.Context, token []byte, mayRefresh bool) (*exchange.Identity, error) {
	v := i.verifier()
	if v == nil {
		return nil, errNoKeys
	}
	id := sha256.Sum256(token)
	if caller, ok := v.accepted.Get(id, time.Now()); ok {
		return caller, nil
	}
	caller, v, err := i.verify(ctx, v, string(token), (*verifier).verify, mayRefresh)
	if err != nil {
		return nil, err
	}
	v.accepted.Put(id, caller, len(token), caller.Expires.Add(v.skew))
	return caller, nil
}

func (i *issuer) verifyFor(ctx context.Context, token, audience string, do func(v *verifier, token, audience string) (*exchange.Identity, error)) (*exchange.Identity, error) {
	v := i.verifier()
	if v == nil {
		return nil, errNoKeys
	}
	caller, _, err := i.verify(ctx, v, token, func(v *verifier, token string) (*exchange.Identity, error) {
		return do(v, token, audience)
	}, true)
	return caller, err
}

// verify calls do with v, and again with newer keys if the token has an unknown key. It returns the verifier that was
// used last.
func (i *issuer) verify(ctx context.Context, v *verifier, token string, do func(*verifier, string) (*exchange.Identity, error), mayRefresh bool) (*exchange.Identity, *verifier, error) {
	caller, err := do(v, token)
	if errors.Is(err, errUnknownKey) && !mayRefresh && i.refresh != nil && v.keys == nil { // no fetch has succeeded so far
		return nil, v, errNoKeys
	}
	if !errors.Is(err, errUnknownKey) || !mayRefresh || i.refresh == nil {
		return caller, v, err
	}
	for range 2 {
		shared, failed := i.renew(ctx, v)
		newer := i.verifier()
		if newer == nil {
			return nil, v, errNoKeys
		}
		if newer != v {
			v = newer
			caller, err = do(v, token)
		}
		switch {
		case !errors.Is(err, errUnknownKey):
			return caller, v, err
		case failed != nil:
			return nil, v, v.undecided(err, failed)
		case !shared:
			return nil, v, err
		}
		// The shared call may have begun before the provider had the key.
	}
	return nil, v, err
}

// renew fetches the provider's newest keys with the function refresh, and returns when they are in use. Only one
// call of refresh runs at a time. The request that has started the call waits for its end, even if the client has
// closed the connection. The reason is that other requests wait for the result too. shared is true if another
// request has started the call.
func (i *issuer) renew(ctx context.Context, v *verifier) (shared bool, err error) {
	i.mu.Lock()
	if r := i.refreshing; r != nil {
		i.mu.Unlock()
		select {
		case <-r.done:
			return true, r.err
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
	r := &refreshing{done: make(chan struct{})}
	i.refreshing = r
	i.mu.Unlock()

	r.err = errNoKeys // if refresh panics
	defer func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.refreshing = nil
		close(r.done)
	}()
	exchange.WillBlock(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refreshTimeout)
	defer cancel()
	document, err := i.refresh(ctx, i.name)
	if document != nil && document != v.document && document.Authority == v.issuers.Authority && document.MetadataURL == v.issuers.MetadataURL {
		i.replaceKeys(v, document, v.stored)
	}
	r.err = err
	return false, err
}

// count returns the number of tokens with a result.
func (i *issuer) count(result int) (n uint64) {
	for counts := range i.counts.All {
		n += counts[result].Load()
	}
	return n
}
