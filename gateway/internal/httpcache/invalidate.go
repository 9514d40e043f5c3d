package httpcache

import (
	"cmp"
	"net/http"
	"net/url"

	"grapevine/gateway/exchange"
	"grapevine/internal/feature/purge"
)

// Invalidate removes what a successful request with an unsafe method has changed (RFC 9111 §4.4).
func (p *Policy) Invalidate(x *exchange.Exchange) {
	switch x.Request.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, "QUERY":
		return
	}
	if x.Attempts == 0 || x.Response.Status >= 400 {
		return
	}
	own, err := p.scope.locate(x.AskedHost, x.Asked)
	if err != nil {
		return
	}
	p.invalidate(own)
	for _, name := range [...]string{"Location", "Content-Location"} {
		value := x.Response.Fields.Get(name)
		if value == nil {
			continue
		}
		base, err := url.ParseRequestURI(string(x.Asked))
		if err != nil {
			return
		}
		if other, err := base.Parse(string(value)); err == nil {
			at, err := p.scope.locate([]byte(cmp.Or(other.Host, string(x.AskedHost))), []byte(other.RequestURI()))
			if err == nil && at.Host == own.Host && at != own { // one site must not empty the cache of another
				p.invalidate(at)
			}
		}
	}
}

func (p *Policy) invalidate(at purge.Location) {
	p.cache.purge(&selector{purge.Purge{URL: at.Path}, at})
	if share := p.cache.share.Load(); share != nil && p.spec.InvalidateAllNodes {
		(*share)(at.URL())
	}
}

// OnInvalidation sets the function that gets the URLs which routes with invalidateAllNodes have removed.
func (c *Cache) OnInvalidation(share func(url string)) { c.share.Store(&share) }
