// Package logintest has an OpenID Connect provider for tests.
package logintest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/auth/keyset"
)

// The only client.
const (
	ClientID     = "gateway"
	ClientSecret = "s3cret/+&"
)

// Provider is a provider whose users are always logged in. It accepts each code and each refresh token only once. It is an
// http.Handler for its own URL.
type Provider struct {
	t      testing.TB
	Issuer string
	key    *rsa.PrivateKey

	mu      sync.Mutex // guards the fields below
	user    map[string]any
	life    time.Duration
	down    bool
	inBody  bool
	keeps   bool // refresh tokens stay the same
	info    map[string]any
	codes   map[string]url.Values // requests for a login, by code
	refresh map[string]bool       // valid refresh tokens
	asked   []string              // grant types of the requests for tokens
	logouts []url.Values
}

// sharedKey is the key of all providers, because generating one takes longer than most tests.
var sharedKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// New returns a provider whose access tokens are valid for an hour.
func New(t testing.TB, issuer string) *Provider {
	key, err := sharedKey()
	if err != nil {
		t.Fatal(err)
	}
	return &Provider{t: t, Issuer: issuer, key: key, user: map[string]any{"sub": "ann"}, life: time.Hour, codes: map[string]url.Values{}, refresh: map[string]bool{}}
}

// SetUser sets the claims of the next ID tokens.
func (p *Provider) SetUser(claims map[string]any) { p.change(func() { p.user = claims }) }

// SetLife sets how long the next access tokens are valid.
func (p *Provider) SetLife(life time.Duration) { p.change(func() { p.life = life }) }

// SetDown sets whether the provider answers all requests with 503.
func (p *Provider) SetDown(down bool) { p.change(func() { p.down = down }) }

// SetSecretInBody makes the provider accept the client's secret only in the body of a request.
func (p *Provider) SetSecretInBody() { p.change(func() { p.inBody = true }) }

// KeepRefreshTokens makes the provider accept a refresh token again and again, and send no new ones.
func (p *Provider) KeepRefreshTokens() { p.change(func() { p.keeps = true }) }

// SetUserinfo sets the response of the userinfo endpoint. With nil, the endpoint responds with 503.
func (p *Provider) SetUserinfo(claims map[string]any) { p.change(func() { p.info = claims }) }

// EndSessions makes all refresh tokens invalid, as if an administrator had locked the users.
func (p *Provider) EndSessions() { p.change(func() { clear(p.refresh) }) }

// Grants returns the number of requests for tokens with a grant type.
func (p *Provider) Grants(kind string) (n int) {
	p.change(func() {
		for _, each := range p.asked {
			if each == kind {
				n++
			}
		}
	})
	return n
}

// Logouts returns the queries of the requests for the logout page.
func (p *Provider) Logouts() (list []url.Values) {
	p.change(func() { list = p.logouts })
	return list
}

func (p *Provider) change(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

// Document returns what the nodes share about the provider.
func (p *Provider) Document() *keyset.Document {
	keys, err := json.Marshal(p.keys())
	if err != nil {
		p.t.Fatal(err)
	}
	return &keyset.Document{
		Authority: p.Issuer, Issuer: p.Issuer, FetchedAt: time.Now(), Keys: keys,
		AuthorizationEndpoint: p.Issuer + "/authorize", TokenEndpoint: p.Issuer + "/token", EndSessionEndpoint: p.Issuer + "/logout",
		UserinfoEndpoint: p.Issuer + "/userinfo",
	}
}

func (p *Provider) keys() any {
	encode := base64.RawURLEncoding.EncodeToString
	return map[string]any{"keys": []any{map[string]any{
		"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "k", "n": encode(p.key.N.Bytes()), "e": encode(big.NewInt(int64(p.key.E)).Bytes()),
	}}}
}

// ServeHTTP answers a request to the provider.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	r.ParseForm()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		d := p.Document()
		reply(w, 200, map[string]any{
			"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys", "authorization_endpoint": d.AuthorizationEndpoint,
			"token_endpoint": d.TokenEndpoint, "end_session_endpoint": d.EndSessionEndpoint, "userinfo_endpoint": d.UserinfoEndpoint,
		})
	case "/keys":
		reply(w, 200, p.keys())
	case "/authorize":
		p.authorize(w, r)
	case "/token":
		p.token(w, r)
	case "/userinfo":
		if p.info == nil || !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer access-") {
			http.Error(w, "down", http.StatusServiceUnavailable)
			return
		}
		reply(w, 200, p.info)
	case "/logout":
		p.logouts = append(p.logouts, r.Form)
		http.Redirect(w, r, r.Form.Get("post_logout_redirect_uri"), http.StatusFound)
	default:
		http.NotFound(w, r)
	}
}

func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	ask := r.Form
	if ask.Get("client_id") != ClientID || ask.Get("response_type") != "code" || ask.Get("code_challenge_method") != "S256" || !strings.Contains(ask.Get("scope"), "openid") {
		http.Error(w, "invalid request: "+ask.Encode(), http.StatusBadRequest)
		return
	}
	code := rand.Text()
	p.codes[code] = ask
	answer := url.Values{"code": {code}, "state": {ask.Get("state")}, "iss": {p.Issuer}}
	http.Redirect(w, r, ask.Get("redirect_uri")+"?"+answer.Encode(), http.StatusFound)
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	p.asked = append(p.asked, r.Form.Get("grant_type"))
	id, secret, _ := r.BasicAuth()
	id, _ = url.QueryUnescape(id)
	secret, _ = url.QueryUnescape(secret)
	if p.inBody {
		id, secret = r.PostForm.Get("client_id"), r.PostForm.Get("client_secret")
	}
	if id != ClientID || secret != ClientSecret {
		reply(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
		return
	}
	nonce, valid := "", false
	switch r.Form.Get("grant_type") {
	case "authorization_code":
		ask := p.codes[r.Form.Get("code")]
		delete(p.codes, r.Form.Get("code"))
		sum := sha256.Sum256([]byte(r.Form.Get("code_verifier")))
		valid = ask != nil && ask.Get("redirect_uri") == r.Form.Get("redirect_uri") && ask.Get("code_challenge") == base64.RawURLEncoding.EncodeToString(sum[:])
		nonce = ask.Get("nonce")
	case "refresh_token":
		valid = p.refresh[r.Form.Get("refresh_token")]
		if !p.keeps {
			delete(p.refresh, r.Form.Get("refresh_token"))
		}
	}
	if !valid {
		reply(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant", "error_description": "secret text"})
		return
	}
	tokens := map[string]any{"access_token": "access-" + rand.Text(), "token_type": "Bearer", "expires_in": int(p.life.Seconds()), "id_token": p.idToken(nonce)}
	if !p.keeps || nonce != "" {
		refresh := rand.Text()
		p.refresh[refresh], tokens["refresh_token"] = true, refresh
	}
	reply(w, 200, tokens)
}

// idToken returns a signed ID token for the current user.
func (p *Provider) idToken(nonce string) string {
	now := time.Now()
	claims := map[string]any{"iss": p.Issuer, "aud": ClientID, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	if nonce != "" {
		claims["nonce"] = nonce
	}
	maps.Copy(claims, p.user)
	return p.Sign(claims)
}

// Sign returns a token with exactly these claims.
func (p *Provider) Sign(claims map[string]any) string {
	part := func(v any) string {
		text, err := json.Marshal(v)
		if err != nil {
			p.t.Error(err)
		}
		return base64.RawURLEncoding.EncodeToString(text)
	}
	signed := part(map[string]any{"alg": "RS256", "kid": "k"}) + "." + part(claims)
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, p.key, crypto.SHA256, sum[:])
	if err != nil {
		p.t.Error(err)
	}
	return signed + "." + base64.RawURLEncoding.EncodeToString(signature)
}

func reply(w http.ResponseWriter, status int, document any) {
	text, err := json.Marshal(document)
	if err != nil {
		panic(err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	fmt.Fprintln(w, string(text))
}
