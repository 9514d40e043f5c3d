package httpcache

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
)

// written returns the location of a request with an unsafe method that has succeeded. So may one that has ended without a
// response, because backends go on when their client leaves.
func (p *Policy) written(x *exchange.Exchange) (own purge.Location, ok bool) {
	switch x.Request.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, "QUERY", "PROPFIND", "REPORT", "SEARCH":
		return own, false
	}
	unsent := x.Attempts == 0 || (x.Response.Status == 0 && !x.Reached)
	if unsent || x.Response.Status >= 400 {
		return own, false
	}
	own, err := p.scope.locate(x.OriginalHost, x.OriginalTarget)
	return own, err == nil
}

// InvalidateOwn removes the URL of a write (RFC 9111 §4.4). It must precede the steps that replace the backend's response.
func (p *Policy) InvalidateOwn(x *exchange.Exchange) {
	if own, ok := p.written(x); ok {
		p.invalidate(own)
	}
}

// InvalidateOthers removes the other URLs that a write has changed.
func (p *Policy) InvalidateOthers(x *exchange.Exchange) {
	own, ok := p.written(x)
	if !ok {
		return
	}
	for _, name := range [...]string{"Location", "Content-Location"} {
		if at, ok := p.resolve(x, own, x.Response.Fields.Get(name)); ok && at != own {
			p.invalidate(at)
		}
	}
	if x.Request.Method == "MOVE" || x.Request.Method == "COPY" {
		p.invalidateTransfer(x, own)
	}
	// Only WebDAV's ways to name a collection count, because other APIs delete often, and removing members is slow.
	if x.Request.Method == http.MethodDelete && (strings.HasSuffix(own.Path, "/") || x.Request.Fields.Has("Depth")) {
		p.invalidateMembers(x, own)
	}
}

// resolve returns the location of a URL in a header. ok is false for a host that differs from the host of own, because one site
// must not empty the cache of another.
func (p *Policy) resolve(x *exchange.Exchange, own purge.Location, reference []byte) (at purge.Location, ok bool) {
	if reference == nil {
		return at, false
	}
	base, err := url.ParseRequestURI(string(x.OriginalTarget))
	if err != nil {
		return at, false
	}
	other, err := base.Parse(string(reference))
	if err != nil {
		return at, false
	}
	at, err = p.scope.locate([]byte(cmp.Or(other.Host, string(x.OriginalHost))), []byte(other.RequestURI()))
	if slices.Contains(forwardedHosts(x.Request.Fields, own.Host), at.Host) { // the site's name at a proxy that changes Host
		at.Host = own.Host
	}
	return at, err == nil && at.Host == own.Host
}

// invalidateTransfer removes what a MOVE or COPY of WebDAV has changed besides its own URL (RFC 4918 §9.8, §9.9).
func (p *Policy) invalidateTransfer(x *exchange.Exchange, own purge.Location) {
	var changed []purge.Location
	if destination, ok := p.resolve(x, own, x.Request.Fields.Get("Destination")); ok {
		changed = append(changed, destination)
		// The header is forwarded as it is, so the backend may take it for one of its own paths.
		if forwarded, err := purge.LocationOf(nil, x.Request.Target); err == nil {
			destination.Path = publicPath(destination.Path, own.Path, forwarded.Path)
			changed = slices.Compact(append(changed, destination))
		}
	}
	for _, at := range changed {
		p.invalidate(at)
	}
	if x.Request.Method == "MOVE" {
		changed = append(changed, own)
	}
	// Any of them may be a collection, because clients often omit the slash at its end.
	p.invalidateMembers(x, changed...)
}

// invalidateMembers removes all URLs below some collections.
func (p *Policy) invalidateMembers(x *exchange.Exchange, collections ...purge.Location) {
	// Many backends answer any method with 200. Their clients must not be able to empty the cache.
	if status := x.Response.Status; status != http.StatusCreated && status != http.StatusNoContent && status != http.StatusMultiStatus {
		return
	}
	for _, at := range collections {
		if path := strings.TrimSuffix(at.Path, "/"); path != "" {
			collection := purge.Location{Host: at.Host, Path: path}.URL() + collectionSuffix
			exchange.WillBlock(x.Context())
			p.cache.Purge(purge.Purge{URL: collection})
			p.share(collection)
		}
	}
}

// publicPath returns the path with which clients request a path of the backend. It reverses the change that has turned
// asked into forwarded, so it needs no knowledge of prefixes, tenants and rewrites.
func publicPath(path, asked, forwarded string) string {
	asked, forwarded = strings.TrimSuffix(asked, "/"), strings.TrimSuffix(forwarded, "/")
	for forwarded != "" {
		last := forwarded[max(strings.LastIndexByte(forwarded, '/'), 0):]
		if !strings.HasSuffix(asked, last) {
			break
		}
		asked, forwarded = strings.TrimSuffix(asked, last), strings.TrimSuffix(forwarded, last)
	}
	if !strings.HasPrefix(path+"/", forwarded+"/") {
		return path
	}
	return cmp.Or(asked+path[len(forwarded):], "/")
}

func (p *Policy) invalidate(at purge.Location) {
	p.cache.purge(&selector{purge.Purge{URL: at.Path}, at})
	url, _, _ := strings.Cut(at.URL(), "#") // a client must not add collectionSuffix
	p.share(url)
}

func (p *Policy) share(url string) {
	if share := p.cache.share.Load(); share != nil && p.spec.InvalidateAllNodes {
		(*share)(url)
	}
}

// OnInvalidation sets the function that gets the URLs which routes with invalidateAllNodes have removed.
func (c *Cache) OnInvalidation(share func(url string)) { c.share.Store(&share) }

// InvalidateFor removes what a write on a route without a cache has changed. keyQuery is that route's parameter for API keys, or "".
func (p Policy) InvalidateFor(x *exchange.Exchange, keyQuery string) {
	if keyQuery != "" {
		p.scope = &scope{credentials: append(slices.Clip(p.scope.credentials), keyQuery)}
	}
	p.InvalidateOwn(x)
	p.InvalidateOthers(x)
}
