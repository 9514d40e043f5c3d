// Package keyset fetches the public keys and endpoints of the providers in gateway/config/auth, and keeps them up to
// date.
package keyset

import (
	"bytes"
	"context"
	"encoding/json"
	"reflect"
	"time"
)

// Prefix is the prefix of the keys of these documents in the store. The name of the provider follows.
const Prefix = "gateway/jwks/"

// Document contains a provider's metadata and public keys. It is immutable.
type Document struct {
	// Authority is the provider's authority in gateway/config/auth at the time of the fetch. The document is not
	// used if the authority has changed since.
	Authority string `json:"authority"`
	// MetadataURL is the provider's metadataUrl at that time, and the same holds for it.
	MetadataURL string `json:"metadataUrl,omitempty"`
	// Issuer is the authority as the claim iss spells it. Provider.Accepts also knows the provider's other issuers.
	Issuer string `json:"issuer"`
	// FetchedAt is when this content was first fetched. Later fetches with the same result don't change it.
	FetchedAt time.Time `json:"fetchedAt"`
	// Keys is a JSON Web Key Set (RFC 7517). It contains only public keys that verify signatures, sorted by id.
	Keys json.RawMessage `json:"keys"`
	// KeyIssuers has the ids of the keys that may sign for only one issuer, each with that issuer. Entra ID has such
	// keys among the keys of all its tenants.
	KeyIssuers map[string]string `json:"keyIssuers,omitempty"`
	// KeysURL is where the keys come from, and ETag identifies their version there. It is "" if unknown.
	KeysURL string `json:"keysUrl"`
	ETag    string `json:"etag,omitempty"`

	// Endpoints of the provider, or "" for those that it doesn't have.
	AuthorizationEndpoint string `json:"authorizationEndpoint,omitempty"`
	TokenEndpoint         string `json:"tokenEndpoint,omitempty"`
	IntrospectionEndpoint string `json:"introspectionEndpoint,omitempty"`
	UserinfoEndpoint      string `json:"userinfoEndpoint,omitempty"`
	EndSessionEndpoint    string `json:"endSessionEndpoint,omitempty"`

	// SecretInBody means that the provider offers client_secret_post for its token endpoint, but not
	// client_secret_basic.
	SecretInBody bool `json:"secretInBody,omitempty"`
	// IntrospectionSecretInBody is the same for the introspection endpoint.
	IntrospectionSecretInBody bool `json:"introspectionSecretInBody,omitempty"`
}

// same reports whether two documents differ at most in the time and the ETag.
func (d *Document) same(other *Document) bool {
	if d == nil || other == nil {
		return d == other
	}
	a, b := *d, *other
	a.FetchedAt, a.ETag, a.Keys = b.FetchedAt, b.ETag, nil
	b.Keys = nil
	return reflect.DeepEqual(a, b) && bytes.Equal(d.Keys, other.Keys)
}

// Refresh returns the newest Document of a provider. It is called because a token has a key id that is not in the
// Document in use, or because there is no Document yet. Within a cooldown, it returns the newest known Document without
// fetching it again. It may return both a Document and an error. The error says why there is no newer Document. During
// a cooldown, the error is a *CooldownError.
type Refresh func(ctx context.Context, provider string) (*Document, error)

// CooldownError means that a Document was not fetched again, because an unknown key id has caused a fetch less than a
// Cooldown ago. The provider may have newer keys.
type CooldownError struct {
	Until time.Time // the next fetch is allowed then
}

// Fetched returns when the last fetch because of an unknown key id began.
func (e *CooldownError) Fetched() time.Time { return e.Until.Add(-Cooldown) }

func (e *CooldownError) Error() string { return "the keys were fetched a short time ago" }
