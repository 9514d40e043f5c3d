package httpcache

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/routing"
	"grapevine/internal/base/notify"
)

// resource is what purges know of an entry or a fetch.
type resource struct {
	*scope
	at      purge.Location // with unescapedPath
	aliases []string       // other hosts than at.Host, see forwardedHosts
	tags    []string
}

func (r resource) withoutTags() resource {
	r.tags = nil
	return r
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

// unescapedPath returns the path by which responses are selected, because clients differ in whether they escape characters
// such as @ and (. Other nodes get the escaped one.
func unescapedPath(at purge.Location) string {
	path, _ := url.PathUnescape(at.Path) // it is canonical, so its escapes are valid
	return path
}

// label returns the path of a URL, and the parameters that count in this scope. They are unescaped, because clients differ
// in what they escape.
func (s *scope) label(at purge.Location) string {
	query := s.purgedQuery(at.Query)
	unescaped, _ := url.QueryUnescape(query) // "" if an escape is invalid
	return at.Path + cmp.Or(unescaped, query)
}

// labels returns the labels under which the index lists the resource: the URL without a host and with each of its hosts, and the tags.
func (r *resource) labels() []string {
	target := r.label(r.at)
	labels := []string{target}
	if r.at.Host != "" {
		labels = append(labels, r.at.Host+target)
	}
	for _, alias := range r.aliases {
		labels = append(labels, alias+target)
	}
	return append(labels, r.tags...)
}

// selector is a purge with its URL or prefix parsed.
type selector struct {
	purge.Purge
	at purge.Location
}

func (s *selector) selects(r *resource) bool {
	switch {
	case !s.Only.Has(r.route):
		return false
	case s.Route != "":
		return strings.EqualFold(s.Route, r.route)
	case s.Tag != "":
		return slices.Contains(r.tags, s.Tag)
	case s.at.Host != "" && s.at.Host != r.at.Host && !slices.Contains(r.aliases, s.at.Host):
		return false
	case s.URL == "":
		return strings.HasPrefix(r.at.Path, s.at.Path)
	}
	return s.at.Path == r.at.Path && r.label(s.at) == r.label(r.at)
}

// collectionSuffix turns the URL of an invalidation into the URL of a collection with all its members. No valid
// purge of an operator ends with it.
const collectionSuffix = "/#*"

// Purge removes responses, and keeps those that are being fetched from being stored. An invalid purge removes all.
func (c *Cache) Purge(p purge.Purge) {
	if !notify.IsClosed(c.used) {
		return
	}
	if collection, is := strings.CutSuffix(p.URL, collectionSuffix); is {
		c.Purge(purge.Purge{URL: collection, Only: p.Only})
		p = purge.Purge{Prefix: collection + "/", Only: p.Only}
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
	s.at.Path = unescapedPath(s.at)
	c.mu.Lock()
	for f := range c.fetches {
		f.purge(s)
	}
	c.mu.Unlock()
	candidates := c.entries.Values()
	if s.Tag != "" {
		candidates = slices.Values(c.index.find(s.Tag))
	} else if s.URL != "" {
		candidates = slices.Values(c.index.findURL(s.at))
	} else if s.Prefix != "" && !c.index.mayHaveBelow(s.at.Path) {
		return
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
	case !s.Only.Has(f.resource.route):
	case s.Tag != "" && !f.tagged && len(f.purgedTags) < maxTags:
		f.purgedTags = append(f.purgedTags, s.Tag)
	case s.Tag != "" && !f.tagged, s.selects(&f.resource):
		f.retire()
	}
}
