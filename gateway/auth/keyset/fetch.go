package keyset

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/MicahParks/jwkset"

	"grapevine/gateway/spec"
	"grapevine/internal/base/outbound"
)

const (
	// fetchTimeout is the time limit for a whole fetch.
	fetchTimeout = 10 * time.Second
	// maxAnswer is the maximum size of a response, in bytes. Key sets of large providers have less than 20 KB.
	maxAnswer = 1 << 20
	// maxRedirects is the maximum number of redirects for each request.
	maxRedirects = 3
	// An RSA key has minRSA to maxRSA bits. Shorter keys are not allowed (RFC 7518 §3.3), and longer ones take too
	// much time for each token.
	minRSA, maxRSA = 2048, 8192
)

// metadata is the part of a discovery document that is used (OpenID Connect Discovery 1.0 §3, RFC 8414 §2).
type metadata struct {
	Issuer                string `json:"issuer"`
	KeysURL               string `json:"jwks_uri"`
	AuthorizationEndpoint string `json:"authorization_endpoint"`
	TokenEndpoint         string `json:"token_endpoint"`
	IntrospectionEndpoint string `json:"introspection_endpoint"`
	UserinfoEndpoint      string `json:"userinfo_endpoint"`
	EndSessionEndpoint    string `json:"end_session_endpoint"`

	AuthMethods              []string `json:"token_endpoint_auth_methods_supported"`
	IntrospectionAuthMethods []string `json:"introspection_endpoint_auth_methods_supported"`
}

// onlyInBody reports whether the methods of client authentication allow a secret in the body, but not in a header.
func onlyInBody(methods []string) bool {
	return slices.Contains(methods, "client_secret_post") && !slices.Contains(methods, "client_secret_basic")
}

// Fetch gets a provider's metadata and keys. last is the previous Document, or nil. If nothing has changed since,
// Fetch returns last itself. The errors are for operators, and contain no content of a response except the issuer and
// URLs.
func Fetch(ctx context.Context, p Provider, last *Document) (*Document, error) {
	if p.Unreachable != "" {
		return nil, errors.New(p.Unreachable)
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	client, err := p.Client()
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	f := &fetcher{p, client}
	if p.OnlyKeys {
		d := &Document{Authority: p.Authority, MetadataURL: p.MetadataURL, Issuer: p.Authority, FetchedAt: time.Now().UTC(), KeysURL: p.MetadataURL}
		return f.complete(ctx, d, last, false)
	}
	discovery := p.discovery()
	var m metadata
	body, _, err := f.get(ctx, discovery, "")
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(body, &m) != nil {
		return nil, fmt.Errorf("%s: the response is not an OpenID Connect discovery document", discovery)
	}
	// The other endpoints are for browsers, and stay public.
	for _, endpoint := range []*string{&m.KeysURL, &m.TokenEndpoint, &m.IntrospectionEndpoint, &m.UserinfoEndpoint} {
		*endpoint = p.internal(*endpoint)
	}
	issuer, err := f.issuer(m.Issuer)
	if err == nil {
		err = f.check(&m)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", discovery, err)
	}
	if m.IntrospectionAuthMethods == nil {
		m.IntrospectionAuthMethods = m.AuthMethods
	}
	d := &Document{
		Authority: p.Authority, MetadataURL: p.MetadataURL, Issuer: issuer, FetchedAt: time.Now().UTC(), KeysURL: m.KeysURL,
		AuthorizationEndpoint: m.AuthorizationEndpoint, TokenEndpoint: m.TokenEndpoint, IntrospectionEndpoint: m.IntrospectionEndpoint,
		UserinfoEndpoint: m.UserinfoEndpoint, EndSessionEndpoint: m.EndSessionEndpoint,
		SecretInBody: onlyInBody(m.AuthMethods), IntrospectionSecretInBody: m.IntrospectionEndpoint != "" && onlyInBody(m.IntrospectionAuthMethods),
	}
	return f.complete(ctx, d, last, strings.Contains(m.Issuer, spec.AnyTenant))
}

// complete adds the keys to d, and returns the result of Fetch.
func (f *fetcher) complete(ctx context.Context, d, last *Document, shared bool) (*Document, error) {
	if err := f.keys(ctx, d, last, shared); err != nil {
		return nil, keysError{err}
	}
	if d.same(last) {
		return last, nil
	}
	if text, err := json.Marshal(d); err != nil || len(text) > spec.MaxValue {
		return nil, keysError{fmt.Errorf("%s: the keys take more than the %d bytes that can be stored", d.KeysURL, spec.MaxValue)}
	}
	return d, nil
}

type fetcher struct {
	Provider
	client *http.Client
}

// Client returns a client for requests to the provider. It has no timeout.
func (p Provider) Client() (*http.Client, error) {
	o := outbound.Options{Redirects: maxRedirects}
	if p.CA != "" {
		o.Roots = []byte(p.CA)
	}
	client, err := outbound.NewClient(o)
	if err != nil {
		return nil, fmt.Errorf("ca: %w", err)
	}
	return client, nil
}

// issuer returns Document.Issuer, given the issuer in the metadata. It returns an error for another provider's metadata.
// A Document doesn't depend on Provider.Issuers, so that a change of them takes effect without a fetch.
func (f *fetcher) issuer(named string) (string, error) {
	var normal spec.URL
	isTemplate := strings.Contains(named, spec.AnyTenant)
	switch {
	case isTemplate && (f.Issuers != "" || tenantIn(named, f.Authority) != ""):
		return f.Authority, nil
	case isTemplate:
		return "", issuerError{
			fmt.Errorf("the issuer is %.200q, which stands for many tenants, but issuers is not set", named),
			"list the issuers of the accepted tenants in issuers, or use the authority of one tenant",
		}
	case named == f.Authority || normal.UnmarshalText([]byte(named)) == nil && string(normal) == f.Authority:
		return named, nil
	case f.Accepts(nil, named):
		return f.Authority, nil
	}
	wrong := issuerError{
		fmt.Errorf("the issuer is %.200q, but authority is %q: they must be equal, including a slash at the end", named, f.Authority),
		"set authority to the issuer; if this node reaches the provider at another address, also set metadataUrl",
	}
	if f.MetadataURL != "" {
		wrong.fix = "set authority to the issuer, or configure the provider's public URL there (Keycloak: --hostname)"
	}
	return "", wrong
}

// check returns an error if the metadata refers to a URL that may not be used.
func (f *fetcher) check(m *metadata) error {
	if m.KeysURL == "" {
		return errors.New("jwks_uri is missing")
	}
	for _, endpoint := range []struct{ name, value string }{
		{"jwks_uri", m.KeysURL},
		{"authorization_endpoint", m.AuthorizationEndpoint},
		{"token_endpoint", m.TokenEndpoint},
		{"introspection_endpoint", m.IntrospectionEndpoint},
		{"userinfo_endpoint", m.UserinfoEndpoint},
		{"end_session_endpoint", m.EndSessionEndpoint},
	} {
		if endpoint.value == "" {
			continue
		}
		if err := f.allows(endpoint.value); err != nil {
			return fmt.Errorf("%s %.200q: %w", endpoint.name, endpoint.value, err)
		}
	}
	return nil
}

func (f *fetcher) allows(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "" || u.User != nil:
		return errors.New("is not a URL with a host and without a user")
	case u.Scheme == "https":
		return nil
	case u.Scheme != "http":
		return errors.New("must be https")
	case !f.AllowHTTP:
		return errors.New("must be https, unless requireHttpsMetadata is false")
	case !strings.EqualFold(u.Hostname(), parse(f.Authority).Hostname()) && !strings.EqualFold(u.Hostname(), parse(f.discovery()).Hostname()):
		return errors.New("must be https, because it is not on the authority's host")
	}
	return nil
}

// keys sets the keys of d. It takes them from last if the provider says that they are unchanged. shared means
// that the keys are shared by many tenants.
func (f *fetcher) keys(ctx context.Context, d, last *Document, shared bool) error {
	etag := ""
	if last != nil && last.KeysURL == d.KeysURL {
		etag = last.ETag
	}
	body, header, err := f.get(ctx, d.KeysURL, etag)
	if err != nil {
		return err
	}
	if body == nil {
		d.Keys, d.KeyIssuers, d.ETag = last.Keys, last.KeyIssuers, last.ETag
		return nil
	}
	if d.Keys, err = Usable(body); err != nil {
		return fmt.Errorf("%s: %w", d.KeysURL, err)
	}
	if shared {
		if d.KeyIssuers, err = keyIssuers(body); err != nil {
			return fmt.Errorf("%s: %w", d.KeysURL, err)
		}
	}
	if d.ETag = header.Get("ETag"); len(d.ETag) > maxETag {
		d.ETag = ""
	}
	return nil
}

const maxETag = 1 << 10

// keyIssuers returns Document.KeyIssuers for a key set.
func keyIssuers(data []byte) (issuers map[string]string, err error) {
	var set struct {
		Keys []struct{ KID, Issuer string }
	}
	if json.Unmarshal(data, &set) != nil {
		return nil, errors.New("the id or the issuer of a key is not a text")
	}
	for _, key := range set.Keys {
		if key.Issuer == "" || strings.Contains(key.Issuer, spec.AnyTenant) {
			continue
		}
		if issuers == nil {
			issuers = map[string]string{}
		}
		issuers[key.KID] = key.Issuer
	}
	return issuers, nil
}

// get returns the body and header of a response. If etag is not empty and still valid, the body is nil.
func (f *fetcher) get(ctx context.Context, address, etag string) ([]byte, http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: is not a URL", address)
	}
	request.Header.Set("Accept", "application/json")
	if etag != "" {
		request.Header.Set("If-None-Match", etag)
	}
	response, err := f.client.Do(request)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", address, cause(ctx, err))
	}
	defer response.Body.Close()
	switch {
	case etag != "" && response.StatusCode == http.StatusNotModified:
		return nil, response.Header, nil
	case response.StatusCode != http.StatusOK:
		return nil, nil, fmt.Errorf("%s: the response has status %d", address, response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer+1))
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", address, cause(ctx, err))
	case len(body) > maxAnswer:
		return nil, nil, fmt.Errorf("%s: the response has more than %d bytes", address, maxAnswer)
	}
	return body, response.Header, nil
}

// cause returns an error without the parts that differ from one attempt to the next, such as the local port.
func cause(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.New("no complete response in time")
	}
	if wrapped, is := errors.AsType[*url.Error](err); is {
		err = wrapped.Err // the caller adds the URL
	}
	if failed, is := errors.AsType[*net.OpError](err); is {
		return fmt.Errorf("%s: %w", failed.Op, failed.Err)
	}
	return err
}

// Usable returns a key set with the keys of data that can verify signatures. It leaves out all members that the
// verification doesn't need, so that no secret is stored, even if a provider publishes one by mistake. An error means
// that there is no usable key.
func Usable(data []byte) (json.RawMessage, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, errors.New("the response is not a JSON Web Key Set")
	}
	keys := jwkset.JWKSMarshal{Keys: []jwkset.JWKMarshal{}}
	for _, one := range set.Keys {
		var k jwkset.JWKMarshal
		if json.Unmarshal(one, &k) != nil || k.USE != "" && k.USE != jwkset.UseSig || k.KEYOPS != nil && !slices.Contains(k.KEYOPS, jwkset.KeyOpsVerify) {
			continue
		}
		if k.ALG == "Ed25519" { // RFC 9864; the library knows only the older name
			k.ALG = jwkset.AlgEdDSA
		}
		public := jwkset.JWKMarshal{KTY: k.KTY, USE: k.USE, ALG: k.ALG, KID: k.KID, CRV: k.CRV, X: k.X, Y: k.Y, N: k.N, E: k.E}
		key, err := jwkset.NewJWKFromMarshal(public, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{})
		if err == nil && verifies(key.Key()) {
			keys.Keys = append(keys.Keys, key.Marshal())
		}
	}
	if len(keys.Keys) == 0 {
		return nil, fmt.Errorf("none of the %d keys can be used: want a public key for signatures, RSA with %d to %d bits, EC or Ed25519", len(set.Keys), minRSA, maxRSA)
	}
	slices.SortStableFunc(keys.Keys, func(a, b jwkset.JWKMarshal) int {
		return cmp.Or(cmp.Compare(a.KID, b.KID), cmp.Compare(a.N+a.X, b.N+b.X))
	})
	return json.Marshal(keys)
}

func verifies(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= minRSA && key.N.BitLen() <= maxRSA
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return true
	}
	return false
}
