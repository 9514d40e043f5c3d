package httpcache

import (
	"cmp"
	"net/http"
	"net/url"

	"grapevine/gateway/exchange"
	"grapevine/internal/purge"
)

// Invalidate removes what a successful request with an unsafe method has changed, on this node (RFC 9111 §4.4).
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
	p.cache.purge(&selector{purge.Purge{URL: own.Path}, own})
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
			if err == nil && at.Host == own.Host { // one site must not empty the cache of another
				p.cache.purge(&selector{purge.Purge{URL: at.Path}, at})
			}
		}
	}
}
