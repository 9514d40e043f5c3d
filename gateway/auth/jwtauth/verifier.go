package jwtauth

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/ttlcache"
	"grapevine/internal/base/xslices"
)

// maxToken is the maximum length of a token, in bytes. Tokens of usual providers have less than 4 KB.
const maxToken = 16 << 10

// maxIDToken is the limit for tokens that a provider sends to the gateway itself. They can list hundreds of groups.
const maxIDToken = 256 << 10

var (
	// errNoKeys means that a token can't be checked, because the provider's keys are unknown.
	errNoKeys = errors.New("the provider's keys are not available")
	// errUnknownKey means that a token may have been signed with a key that the verifier doesn't have.
	errUnknownKey = errors.New("the token's key is unknown")
	errTooLong    = errors.New("the token is too long")
	errType       = errors.New("is not an access token")
	errCritical   = errors.New("uses an extension that is not supported (crit)")
)

// unknownKeyError is an errUnknownKey that contains the time when the token was issued, according to its claim iat.
// Without a valid iat, it is the zero Time.
type unknownKeyError struct{ issued time.Time }

func (e *unknownKeyError) Error() string { return errUnknownKey.Error() }
func (e *unknownKeyError) Unwrap() error { return errUnknownKey }

// newKeyError is returned for a token that may be signed with a newer key than the gateway has. The gateway does not
// fetch the provider's keys again before the time until.
type newKeyError struct{ until time.Time }

func (e *newKeyError) Error() string { return "the token's key may be new" }

// maxAccepted is the maximum total length of the tokens that a verifier remembers, in bytes. The decoded claims take a few
// times as much memory.
const maxAccepted = 8 << 20

// verifier checks tokens with one version of a provider's settings and keys. It is immutable, except for accepted.
type verifier struct {
	provider string
	settings *spec.Provider
	issuers  keyset.Provider
	// document contains the keys in use, or is nil if there are none. stored is the last document from Keys. It can
	// be older than document.
	document, stored *keyset.Document
	keys             jwt.Keyfunc
	fixed            []keyset.Key // the keys of a provider whose keys are secrets; otherwise nil
	parser           *jwt.Parser
	// claims checks the same claims as parser.
	claims *jwt.Validator
	skew   time.Duration
	// accepted has only the hashes of tokens, so that a copy of the memory does not contain tokens.
	accepted ttlcache.Cache[[sha256.Size]byte, *exchange.Identity]
}

func newVerifier(provider string, settings *spec.Provider, document, stored *keyset.Document) *verifier {
	v := &verifier{provider: provider, settings: settings, issuers: keyset.NewProvider(settings), document: document, stored: stored, skew: spec.DefaultClockSkew}
	v.accepted.Capacity = maxAccepted
	if settings.ClockSkew != nil {
		v.skew = time.Duration(*settings.ClockSkew)
	}
	if document == nil || (document.Issuer == "" && settings.KeysURL == "") {
		return v
	}
	keys, err := keyfunc.NewJWKSetJSON(document.Keys)
	if err != nil {
		return v
	}
	v.useKeys(keys.Keyfunc)
	return v
}

func (v *verifier) useKeys(keys jwt.Keyfunc) {
	v.keys = keys
	options := v.options("") // verify checks the audience
	v.parser, v.claims = jwt.NewParser(options...), jwt.NewValidator(options...)
}

// options returns the rules for a token. An empty audience means any.
func (v *verifier) options(audience string) []jwt.ParserOption {
	options := []jwt.ParserOption{
		jwt.WithValidMethods(v.algorithms()), jwt.WithExpirationRequired(), jwt.WithLeeway(v.skew), jwt.WithJSONNumber(),
	}
	if audience != "" {
		options = append(options, jwt.WithAudience(audience))
	}
	return options
}

func (v *verifier) algorithms() []string {
	if len(v.settings.Algorithms) == 0 && len(v.settings.SharedKeys) > 0 {
		return []string{"HS256", "HS384", "HS512"}
	}
	if len(v.settings.Algorithms) == 0 {
		return spec.DefaultAlgorithms()
	}
	return v.settings.Algorithms
}

// verify returns the caller that a token identifies.
func (v *verifier) verify(token string) (*exchange.Identity, error) {
	return v.parse(token, maxToken, v.parser, v.claims, v.settings.Audience)
}

// verifyFor is like verify, for another audience, which must be in aud.
func (v *verifier) verifyFor(token, audience string) (*exchange.Identity, error) {
	options := v.options(audience)
	return v.parse(token, maxIDToken, jwt.NewParser(options...), jwt.NewValidator(options...), "")
}

// parse verifies a token. audience is for checkAudience.
func (v *verifier) parse(text string, limit int, parser *jwt.Parser, claims *jwt.Validator, audience string) (*exchange.Identity, error) {
	if v.keys == nil {
		return nil, errUnknownKey
	}
	if len(text) > limit {
		return nil, errTooLong
	}
	token, err := parser.Parse(text, v.key)
	if err == nil || errors.Is(err, jwt.ErrTokenInvalidClaims) {
		err = errors.Join(err, v.checkIssuer(token), checkAudience(token, audience))
	}
	if err == nil {
		return v.identity(token.Claims.(jwt.MapClaims))
	}
	if v.lacksKey(token, err) && errors.Join(claims.Validate(token.Claims), v.checkIssuer(token), checkAudience(token, audience)) == nil { // else new keys would not help
		issued, _ := seconds(token.Claims.(jwt.MapClaims)["iat"])
		return nil, &unknownKeyError{issued}
	}
	return nil, err
}

// checkIssuer returns an error unless the provider has the token's issuer, and the token's key may sign for it. The rules
// for tenants are from "Access tokens in the Microsoft identity platform", section "Validate the issuer".
func (v *verifier) checkIssuer(token *jwt.Token) error {
	claims := token.Claims.(jwt.MapClaims)
	if _, present := claims["iss"]; !present && v.settings.AllowMissingIssuer {
		return nil
	}
	issuer, _ := claims["iss"].(string)
	if issuer == "" {
		return invalidClaim("iss")
	}
	tenant, accepted := v.issuers.Tenant(v.document, issuer)
	if !accepted || tenant != "" && claims["tid"] != tenant {
		return jwt.ErrTokenInvalidIssuer
	}
	if bound := v.document.KeyIssuers; len(bound) > 0 {
		id, named := token.Header[jwkset.HeaderKID].(string) // without an id, any key may have signed it
		if only := bound[id]; !named || only != "" && only != issuer {
			return jwt.ErrTokenInvalidIssuer
		}
	}
	return nil
}

// undecided returns the error for a token with an unknown key if the newest keys could not be fetched. Only a token that
// was issued after the last fetch can have a new key.
func (v *verifier) undecided(unknown, failed error) error {
	cooldown, recent := errors.AsType[*keyset.CooldownError](failed)
	token, parsed := errors.AsType[*unknownKeyError](unknown)
	switch {
	case !recent || !parsed:
		return errNoKeys
	case token.issued.Add(v.skew).Before(cooldown.Fetched().Truncate(time.Second)): // iat has whole seconds
		return unknown
	}
	return &newKeyError{cooldown.Until}
}

// lacksKey reports whether a token may be valid with newer keys. This includes tokens without a key id whose
// signature matches no known key.
func (v *verifier) lacksKey(token *jwt.Token, err error) bool {
	if errors.Is(err, jwkset.ErrKeyNotFound) {
		return true
	}
	if !errors.Is(err, jwt.ErrTokenSignatureInvalid) || !slices.Contains(v.algorithms(), token.Method.Alg()) {
		return false
	}
	_, named := token.Header[jwkset.HeaderKID]
	return !named && v.fixed == nil
}

// key returns the key for a token's signature.
func (v *verifier) key(token *jwt.Token) (any, error) {
	if _, critical := token.Header["crit"]; critical {
		return nil, errCritical
	}
	if kind, ok := token.Header["typ"].(string); ok && !isAccessToken(kind) {
		return nil, errType
	}
	token.Header["alg"] = token.Method.Alg() // keys say EdDSA where a token may say Ed25519
	return v.keys(token)
}

// isAccessToken reports whether a token of this type can be an access token. Many issuers write only JWT. Other
// types end in +jwt, such as logout+jwt, and must not be accepted in place of an access token (RFC 8725 §3.11).
func isAccessToken(kind string) bool {
	kind = strings.TrimPrefix(strings.ToLower(kind), "application/")
	return kind == "at+jwt" || !strings.HasSuffix(kind, "+jwt")
}

// identity returns the caller with these claims, which are valid.
func (v *verifier) identity(claims jwt.MapClaims) (*exchange.Identity, error) {
	if events, _ := claims["events"].(map[string]any); events[revocation.LogoutEvent] != nil { // its header need not say so
		return nil, errType
	}
	expires, ok := seconds(claims["exp"])
	_, begins := seconds(claims["nbf"])
	normalizeSubject(claims)
	subject, err := claims.GetSubject()
	switch {
	case !ok:
		return nil, invalidClaim("exp")
	case !begins && claims["nbf"] != nil:
		return nil, invalidClaim("nbf")
	case err != nil:
		return nil, invalidClaim("sub")
	}
	return &exchange.Identity{
		Provider: v.provider, Subject: subject, Claims: claims, Scopes: scopesOf(claims, v.settings.ImpliedScopes), Expires: expires,
	}, nil
}

// normalizeSubject replaces a whole number in sub by its digits. Applications often put the id of a database row there.
func normalizeSubject(claims jwt.MapClaims) {
	if number, ok := claims["sub"].(json.Number); ok && !strings.ContainsAny(string(number), ".eE") {
		claims["sub"] = string(number)
	}
}

// seconds returns the time of a numeric claim. ok is false for a number that is too large or too small for a time, such
// as 1e400.
func seconds(claim any) (t time.Time, ok bool) {
	number, _ := claim.(json.Number)
	value, err := number.Float64()
	if err != nil || math.Abs(value) > maxSeconds {
		return t, false
	}
	return time.Unix(int64(value), 0), true
}

// maxSeconds is the last second of the year 9999.
const maxSeconds = 253402300799

// scopesOf returns the scopes in the claims scope and scp, and the scopes that they include.
func scopesOf(claims jwt.MapClaims, implied map[string][]string) []string {
	var scopes []string
	for _, name := range []string{"scope", "scp"} {
		for value := range valuesOf(claims[name]) {
			scopes = append(scopes, strings.Fields(strings.ToLower(value))...)
		}
	}
	return WithImplied(scopes, implied)
}

// WithImplied returns a sorted copy of scopes with all that they imply, directly or through other scopes.
func WithImplied(scopes []string, implied map[string][]string) []string {
	scopes = slices.Clone(scopes)
	for i := 0; i < len(scopes); i++ {
		for coarse, fine := range implied {
			if !strings.EqualFold(coarse, scopes[i]) {
				continue
			}
			for _, scope := range fine {
				if scope = strings.ToLower(scope); !slices.Contains(scopes, scope) {
					scopes = append(scopes, scope)
				}
			}
		}
	}
	return slices.Clip(xslices.Distinct(scopes))
}

// reasonOf explains to the client why its token is invalid. It contains no text of the token.
func reasonOf(err error) string {
	for _, known := range []struct {
		err    error
		reason string
	}{
		{errTooLong, "The token is too long."},
		{errType, "The token is not an access token."},
		{errCritical, "The token uses an extension that is not supported."},
		{errUnknownKey, "The token was signed with an unknown key."},
		{errRevoked, "The token was revoked."},
		{errNoAudience, "The token names an audience (aud), and the gateway has none. Its operator must set audience of the provider in gateway/config/auth."},
		{errNoCertificate, "The token is bound to a client certificate (cnf), and the connection has none."},
		{errOtherCertificate, "The token is bound to another client certificate (cnf) than that of the connection."},
		{errBinding, "The token is bound to a key (cnf), as with DPoP, and the gateway can't check the proof."},
		{errUnbound, "The token is not bound to a key (cnf.jkt), as DPoP requires."},
		{errNoProof, "The token is bound to a key (cnf). Send it as Authorization: DPoP TOKEN, with a proof."},
		{errOtherKey, "The token is bound to another key (cnf) than that of the proof."},
		{jwt.ErrTokenMalformed, "The token is not a JSON Web Token."},
		{jwt.ErrTokenSignatureInvalid, "The signature of the token is not valid."},
		{jwt.ErrTokenUnverifiable, "The signature of the token can't be checked."},
		{jwt.ErrTokenExpired, "The token has expired."},
		{jwt.ErrTokenNotValidYet, "The token is not valid yet."},
		{jwt.ErrTokenInvalidIssuer, "The token is from another issuer."},
		{errOtherClient, "The token names no audience (aud), and its client_id is missing or is not the gateway's audience."},
		{jwt.ErrTokenInvalidAudience, "The token is for another audience."},
	} {
		if errors.Is(err, known.err) {
			return known.reason
		}
	}
	return "A claim of the token is missing or invalid."
}
