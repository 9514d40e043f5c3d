// Package login logs in browsers at OpenID Connect providers. It uses the authorization code flow with PKCE.
//
//	page ──► provider's login page ──► callback path ──► page, with a session cookie
//
// The session is in encrypted cookies, which all nodes of a cluster can read. So any node can answer any of these
// requests. Each login also has its own cookie, which contains what the callback needs until the browser comes back from
// the provider. docs/design/security.md#sessions describes renewals and revocations.
package login

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Verifier verifies ID tokens and other signed messages of providers.
type Verifier interface {
	// Verify checks the signature, the issuer, the audience and the times of a provider's token.
	Verify(ctx context.Context, provider, token, audience string) (*exchange.Identity, error)
	// VerifyMessage checks a provider's signed message to a client, such as a logout token, and returns its claims.
	VerifyMessage(ctx context.Context, provider, token, audience string) (map[string]any, error)
}

// Documents returns the endpoints of providers, or nil while they are unknown.
type Documents interface {
	Get(provider, authority string) *keyset.Document
}

// Provider contains the settings for the logins at one provider.
type Provider struct {
	Name   string
	Issuer keyset.Provider
	// Login has its defaults filled in.
	*spec.Login
	// Secret is the content of ClientSecret, or "" if there is none.
	Secret string
	// ImpliedScopes may be nil. It is a pointer, because released programs may compare Providers.
	ImpliedScopes *map[string][]string
}

// Sessions logs in browsers and checks their sessions. It stays in use when the routing table is replaced.
type Sessions struct {
	documents Documents
	fetch     keyset.Refresh
	verifier  Verifier
	logger    *slog.Logger

	box      box
	opened   atomic.Pointer[openedSessions]
	renewals renewals
	settings atomic.Pointer[settings]
	cluster  atomic.Pointer[Cluster]
	revoked  *revocation.List
	now      func() time.Time
	// forwarded has the names of the providers whose access tokens a route has ever forwarded, as its keys.
	forwarded sync.Map
	// transport replaces the network in tests.
	transport http.RoundTripper
}

// settings are the current providers. They are immutable.
type settings struct {
	providers map[string]*provider
	// paths are the gateway's own paths.
	paths map[string]func(*exchange.Exchange)
}

// New returns Sessions without providers. Until SetKeys is called, it uses a random key.
func New(documents Documents, refresh keyset.Refresh, verifier Verifier, logger *slog.Logger) *Sessions {
	s := &Sessions{documents: documents, fetch: refresh, verifier: verifier, logger: logger, now: time.Now}
	s.box.useRandomKey()
	s.renewals.known.Capacity = maxKnown
	s.opened.Store(&openedSessions{Capacity: maxOpened})
	s.settings.Store(&settings{})
	return s
}

// SetKeys replaces the keys for cookies. The first key encrypts, and all keys decrypt. Nodes with the same keys accept
// each other's sessions. Without keys, nothing changes.
func (s *Sessions) SetKeys(keys [][32]byte) {
	if len(keys) > 0 {
		s.box.use(keys)
		s.opened.Store(&openedSessions{Capacity: maxOpened})
	}
}

// UseRevocations makes revoked sessions invalid. Call it before the first request.
func (s *Sessions) UseRevocations(list *revocation.List) { s.revoked = list }

// UseClock replaces time.Now for the times of logins, sessions and renewals, on which all nodes must agree. Call it
// before the first request.
func (s *Sessions) UseClock(now func() time.Time) { s.now = now }

// Use replaces the providers.
func (s *Sessions) Use(providers []Provider) {
	before, now := s.settings.Load(), &settings{providers: map[string]*provider{}, paths: map[string]func(*exchange.Exchange){}}
	for _, settings := range providers {
		p := before.providers[settings.Name]
		if p == nil || !reflect.DeepEqual(p.Provider, settings) {
			p = s.newProvider(settings)
		}
		now.providers[p.Name] = p
		if path := string(p.BackchannelLogoutPath); now.paths[path] == nil { // earlier releases let other settings use the default
			now.paths[path] = func(x *exchange.Exchange) { s.logOutByProvider(x, p) }
		}
		now.paths[string(p.CallbackPath)] = func(x *exchange.Exchange) { s.finish(x, p) }
		now.paths[string(p.LogoutPath)] = func(x *exchange.Exchange) { s.logOut(x, p) }
	}
	s.settings.Store(now)
}

// Answer answers requests for the gateway's own paths, and reports whether the request was one.
func (s *Sessions) Answer(x *exchange.Exchange) bool {
	answer := s.own(x.Request.Target)
	if answer == nil {
		return false
	}
	answer(x)
	AddCookies(x)
	return true
}

// Owns reports whether Answer answers requests for a target.
func (s *Sessions) Owns(target []byte) bool { return s.own(target) != nil }

func (s *Sessions) own(target []byte) func(*exchange.Exchange) {
	now := s.settings.Load()
	if len(now.paths) == 0 {
		return nil
	}
	path, _, _ := bytes.Cut(target, []byte("?"))
	return now.paths[string(path)]
}

// Strip returns the step of a route that accepts no sessions. It removes the gateway's cookies from requests.
func (s *Sessions) Strip() exchange.Step {
	return exchange.Step{Name: "login", Request: func(x *exchange.Exchange) bool {
		s.settings.Load().take(x)
		return true
	}}
}

// Step returns the step of a route that accepts the sessions of a provider. If optional is true, requests without a session
// are let through.
func (s *Sessions) Step(provider string, optional bool) exchange.Step {
	return s.step(provider, optional, false)
}

// ForwardingStep is like Step, and also sends the session's access token to the backend, as a bearer token. Sessions
// keep this token only if a route needs it, because it makes the cookies much larger.
func (s *Sessions) ForwardingStep(provider string, optional bool) exchange.Step {
	s.forwarded.Store(provider, nil)
	return s.step(provider, optional, true)
}

func (s *Sessions) step(provider string, optional, access bool) exchange.Step {
	return exchange.Step{Name: "login", Request: func(x *exchange.Exchange) bool {
		now := s.settings.Load()
		cookies := now.take(x)
		if x.Identity != nil { // it has a token
			return true
		}
		p := now.providers[provider]
		if p == nil {
			return unavailable(x, "The login of this route is not configured.")
		}
		found := s.current(x, p, cookies, access)
		switch {
		case found != nil:
			x.Identity, x.Principal, x.Realm = found.identity, found.identity.Subject, found.identity.Realm(p.Issuer.Authority)
			return !access || forwardAccess(x, found, s.now())
		case optional:
			return true
		case x.DryRun != nil:
			s.explain(x, p)
			return true
		case !isPageView(&x.Request):
			x.Fail(errcode.LoginRequired.Problem("There is no session, or it has ended. Open the page in a browser to log in.",
				exchange.Field{Name: []byte("WWW-Authenticate"), Value: []byte("Bearer")}))
			return false
		}
		s.begin(x, p, cookies, access)
		return false
	}}
}

// explain describes the response to a request without a session. It sends nothing to the provider.
func (s *Sessions) explain(x *exchange.Exchange, p *provider) {
	switch {
	case !isPageView(&x.Request):
		errcode.LoginRequired.Predict(x, "The route needs a login. Only browsers that open a page (GET with Accept: text/html) are sent to the provider "+p.Name+".")
	case !p.isComplete() || !hasLogin(s.documents.Get(p.Name, p.Issuer.Authority)):
		errcode.LoginUnavailable.Predict(x, noEndpoints)
	default:
		x.DryRun.Refuse(http.StatusFound, "", "The route needs a login. The browser is sent to the login page of the provider "+p.Name+".")
	}
}

// unavailable refuses a request because nobody can log in.
func unavailable(x *exchange.Exchange, detail string) bool {
	x.Fail(errcode.LoginUnavailable.Problem(detail, exchange.Field{Name: []byte("Retry-After"), Value: []byte("5")}))
	return false
}

// isPageView reports whether a browser shows the response as a page. Scripts and WebSockets can't follow a redirect to a
// login page, and a page that is only prefetched may never be shown. Browsers send the Sec- fields only to https and
// localhost.
func isPageView(r *exchange.Request) bool {
	switch {
	case r.Method != http.MethodGet, r.Upgrade != "", !bytes.Contains(r.Fields.Get("Accept"), []byte("text/html")),
		r.Fields.Has("X-Requested-With"), r.Fields.Has("Sec-Purpose"):
		return false
	}
	mode := r.Fields.Get("Sec-Fetch-Mode")
	return mode == nil || string(mode) == "navigate"
}

// redirect sends a browser to another page. The response must not be stored, because it belongs to one login.
func redirect(x *exchange.Exchange, location string) {
	status := http.StatusFound
	if x.Request.Method == http.MethodPost {
		status = http.StatusSeeOther
	}
	x.Respond(status, "text/plain; charset=utf-8", nil)
	x.Response.Fields.Add("Location", []byte(location))
	forbidCaching(x)
}

// origin returns the scheme, host and port of the requested URL, as browsers write it in Origin.
func origin(r *exchange.Request) string {
	host := strings.ToLower(string(r.Authority))
	if r.Scheme == "https" {
		host = strings.TrimSuffix(host, ":443")
	} else {
		host = strings.TrimSuffix(host, ":80")
	}
	return r.Scheme + "://" + host
}

func forbidCaching(x *exchange.Exchange) { x.Response.Fields.Add("Cache-Control", []byte("no-store")) }
