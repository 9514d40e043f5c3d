package httpcache

import (
	"cmp"
	"crypto/sha256"
	"net/http"
	"net/url"
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/httpsyntax"
)

// Route is what the cache needs of a route.
type Route struct {
	// ProtectedAs returns the clusters whose requirements apply to a request. They are a part of the key, so
	// that a response doesn't outlast the address which protects it.
	ProtectedAs func(*exchange.Exchange) []string

	ID string
	// Cluster returns the cluster that gets a request, and Send sends the request to it.
	Cluster func(*exchange.Exchange) *upstream.Cluster
	Send    func(*exchange.Exchange)
	// Identifies is set if all requests count as having an identity. Otherwise the requests with IdentityHeaders do, and the requests
	// whose caller the gateway knows.
	Identifies      bool
	IdentityHeaders *identity.Names
	// CredentialHeaders are the headers that can carry a credential, and KeyQuery and TokenQuery such parameters, or "".
	CredentialHeaders    *identity.Names
	KeyQuery, TokenQuery string
	// Consumers is set if all requests have a verified API key or password.
	Consumers bool
	// Sessions has the names of the session cookies, if the route accepts sessions.
	Sessions [][]byte
	// RemovesFields is set if a step before the cache may remove or replace a credential.
	RemovesFields bool
	// OwnFields has a name for each field that the route adds to all requests. They say nothing about a caller.
	OwnFields []string
	// Secrets is a digest of the secrets in these fields.
	Secrets [sha256.Size]byte
	// FromRequest has the names of the fields that the route makes of parts of the request. They are in the key.
	FromRequest []string
	// FileHeader is the header with which a response names a file to send instead, or "".
	FileHeader string
	// TenantHeader is the header with the tenant, or "".
	TenantHeader string
}

// Policy is the cache of one route. It is immutable.
type Policy struct {
	Route
	cache   *Cache
	spec    *spec.Cache
	scope   *scope
	maxBody int64
	// keysToken is set if the token in the query is a part of the key, like other parameters.
	keysToken bool
	// ownCredential is set if one of OwnFields is an identity header. The backend can then take any cookie for the user
	// on whose behalf the gateway asks, and rely on that header to keep the response out of shared caches (RFC 9111 §3.5).
	ownCredential bool
}

// NewPolicy returns the policy of a route. It takes over the entries of same, which may be nil, unless a secret has changed.
func (c *Cache) NewPolicy(s *spec.Cache, r Route, same *Policy) *Policy {
	c.opened.Do(c.open)
	p := &Policy{Route: r, cache: c, spec: s, maxBody: min(int64(cmp.Or(s.MaxResponseBytes, spec.DefaultCacheResponse)), c.size/8)}
	if same != nil && same.Secrets == r.Secrets {
		p.scope = same.scope
	} else {
		p.scope = &scope{id: c.scopes.Add(1), route: r.ID, query: s.Query, ignored: s.IgnoreQuery, misses: new(misses)}
		p.scope.credentials = slices.DeleteFunc([]string{r.KeyQuery, r.TokenQuery}, func(name string) bool { return name == "" })
		p.scope.filter = filterOf(*p.scope)
	}
	p.keysToken = r.TokenQuery != "" && p.scope.keys(exchange.Parameter{Name: []byte(url.QueryEscape(r.TokenQuery))})
	p.ownCredential = slices.ContainsFunc(r.OwnFields, func(name string) bool { return r.IdentityHeaders.Has([]byte(name)) })
	return p
}

// Reads reports whether the cache may have a response for the request's method.
func Reads(x *exchange.Exchange) bool {
	return x.Request.Method == http.MethodGet || x.Request.Method == http.MethodHead
}

// unfiltered keeps a stream out of the cache, even if its route then replaces the header Accept.
var unfiltered exchange.Slot[bool]

// FilterStep returns the step that removes the parameters which are not in the key, and the ignored cookies. Otherwise
// one client could use them to change the response for all.
func (p *Policy) FilterStep() exchange.Step {
	if p == nil || (!p.scope.filtersKey() && len(p.spec.IgnoreCookies) == 0) {
		return exchange.Step{}
	}
	return exchange.Step{Name: "cache key", Request: func(x *exchange.Exchange) bool {
		if !Reads(x) || limit.IsLongLived(&x.Request) { // these bypass the cache
			unfiltered.Set(x, true)
			return true
		}
		if p.scope.filtersKey() {
			x.Request.Target = x.Keep(p.scope.appendKeyed(x.Scratch(), x.Request.Target))
		}
		if len(p.spec.IgnoreCookies) > 0 {
			p.removeCookies(x)
		}
		return true
	}}
}

// Serve responds with a stored response, or with the backend's. There is no response if the exchange has ended.
func (p *Policy) Serve(x *exchange.Exchange) {
	l, _ := p.look(x)
	switch {
	case l != nil:
		for attempt := 0; !l.serve(attempt); attempt++ {
		}
	case Reads(x):
		p.Send(x)
		setStatus(x, exchange.CacheBypass, "fwd=bypass")
	default:
		p.Send(x)
		setStatus(x, exchange.CacheBypass, "fwd=method")
	}
}

// ServeStored responds as if the backend failed, without a request to it. It returns false if it has no response.
// why is the detail in Cache-Status.
func (p *Policy) ServeStored(x *exchange.Exchange, why string) bool {
	l, _ := p.look(x)
	return l != nil && l.serveInsteadOfError("hit", why)
}

// look returns the lookup for a request, or why it must bypass the cache.
func (p *Policy) look(x *exchange.Exchange) (_ *lookup, why string) {
	r := &x.Request
	cluster := p.Cluster(x)
	switch {
	case !Reads(x):
		return nil, "only GET and HEAD use it"
	case r.Body != nil && r.ContentLength != 0: // with HTTP/2, net/http gives each request a body
		return nil, "the request has a body"
	case limit.IsLongLived(r) || unfiltered.Get(x):
		return nil, "the request is for a long-lived connection"
	case cluster.IsBound(r) || slices.ContainsFunc(r.Fields, authenticatesConnection):
		return nil, "the request authenticates its connection"
	case r.Fields.Has("If-Match") || r.Fields.Has("If-Unmodified-Since"):
		return nil, "the request has a condition for the backend"
	}
	l := lookups.Get().(*lookup)
	l.x = x
	l.policy = p
	l.cluster = cluster
	x.OnFinish(l)
	l.readRequest()
	if len(l.key) > maxKey {
		return nil, "the key is too long"
	}
	return l, ""
}

func authenticatesConnection(f exchange.Field) bool {
	return exchange.EqualName(f.Name, "Authorization") && httpsyntax.NamesConnectionAuth(f.Value)
}
