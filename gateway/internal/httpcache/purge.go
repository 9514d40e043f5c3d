package httpcache

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/internal/purge"
)

// resource is what purges know of an entry or a fetch.
type resource struct {
	*scope
	at      purge.Location
	aliases []string // other hosts than at.Host, see forwardedHosts
	tags    []string
}

// forwardedHosts returns the hosts in X-Forwarded-Host, except for own. Behind a proxy that changes Host, purges name
// one of them.
func forwardedHosts(fields exchange.Fields, own string) (hosts []string) {
	for _, authority := range words(fields, "X-Forwarded-Host") {
		if host, err := routing.Hostname([]byte(authority), nil); err == nil && string(host) != own {
			hosts = append(hosts, string(host))
		}
	}
	return hosts
}

// label returns the URL for the index. It has no query if the route removes parameters, which a purge may still have.
func (r *resource) label() string {
	if r.filters() {
		return r.at.Path
	}
	return r.at.Path + "?" + r.at.Query
}

// selector is a purge with its URL or prefix parsed.
type selector struct {
	purge.Purge
	at purge.Location
}

func (s *selector) selects(r *resource) bool {
	switch {
	case s.Route != "":
		return strings.EqualFold(s.Route, r.route)
	case s.Tag != "":
		return slices.Contains(r.tags, s.Tag)
	case s.at.Host != "" && s.at.Host != r.at.Host && !slices.Contains(r.aliases, s.at.Host):
		return false
	case s.URL == "":
		return strings.HasPrefix(r.at.Path, s.at.Path)
	}
	return s.at.Path == r.at.Path && string(r.appendTarget(nil, []byte("?"+s.at.Query))) == string(r.appendTarget(nil, []byte("?"+r.at.Query)))
}

// Purge removes responses, and keeps those that are being fetched from being stored. An invalid purge removes all.
func (c *Cache) Purge(p purge.Purge) {
	if !isClosed(c.used) {
		return
	}
	s := &selector{Purge: p}
	if text := cmp.Or(p.URL, p.Prefix); text != "" {
		var err error
		if s.at, err = purge.Parse(text); err != nil {
			s = new(selector)
		}
	}
	c.purge(s)
}

func (c *Cache) purge(s *selector) {
	c.mu.Lock()
	for f := range c.fetches {
		f.purge(s)
	}
	c.mu.Unlock()
	candidates := c.entries.Values()
	if s.Tag != "" {
		candidates = slices.Values(c.index.find(s.Tag))
	} else if s.URL != "" {
		candidates = slices.Values(c.index.find(s.at.Path, s.at.Path+"?"+s.at.Query))
	}
	for e := range candidates {
		if s.selects(&e.resource) {
			c.remove(e)
		}
	}
}

// purge keeps the response from being stored and from further clients, if s selects it. The caller holds Cache.mu.
func (f *fetch) purge(s *selector) {
	switch {
	case s.Tag != "" && !f.tagged && len(f.purgedTags) < maxTags:
		f.purgedTags = append(f.purgedTags, s.Tag)
	case s.Tag != "" && !f.tagged, s.selects(&f.resource):
		f.retire()
	}
}

// Invalidate removes what a successful request with an unsafe method has changed, on this node (RFC 9111 §4.4).
func (p *Policy) Invalidate(x *exchange.Exchange) {
	switch x.Request.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, "QUERY":
		return
	}
	if x.Attempts == 0 || x.Response.Status >= 400 {
		return
	}
	own, err := purge.LocationOf(x.AskedHost, x.Asked)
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
			at, err := purge.LocationOf([]byte(cmp.Or(other.Host, string(x.AskedHost))), []byte(other.RequestURI()))
			if err == nil && at.Host == own.Host { // one site must not empty the cache of another
				p.cache.purge(&selector{purge.Purge{URL: at.Path}, at})
			}
		}
	}
}
