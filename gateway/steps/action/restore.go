package action

import (
	"bytes"
	"cmp"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// restore replaces the backend's own paths and addresses in its responses with the public ones, which clients use.
type restore struct {
	removed int    // number of leading segments that are removed from a request's path
	prefix  []byte // added before the path for the backend; may be empty
	own     []string
}

// NewRestore returns the step for restorePaths, or the zero Step if the route doesn't have it. own are the names
// of the gateway's own cookies, which are not changed.
func NewRestore(r *spec.Route, own []string) exchange.Step {
	if r.Changes == nil || !r.Changes.RestorePaths {
		return exchange.Step{}
	}
	t := NewTarget(r)
	return exchange.Step{Name: "restore paths", Response: (&restore{removed: t.remove, prefix: t.prefix, own: own}).apply}
}

func (r *restore) apply(x *exchange.Exchange) {
	if responder(x) == "" { // the gateway's own responses already have paths for clients
		return
	}
	for i := range x.Response.Fields {
		f := &x.Response.Fields[i]
		location := exchange.EqualName(f.Name, "Location") || exchange.EqualName(f.Name, "Content-Location")
		if !location && !exchange.EqualName(f.Name, "Set-Cookie") {
			continue
		}
		removed, rest := r.split(x)
		if location {
			f.Value = r.location(x, removed, rest, f.Value)
		} else {
			f.Value = r.cookie(removed, f.Value)
		}
	}
}

// responder returns the destination that has sent the response, or "".
func responder(x *exchange.Exchange) string { return cmp.Or(x.Response.StoredFrom, x.Destination) }

// split splits the client's path into the removed segments and the rest. The removed segments are the PathPrefix and
// the segments that the route removes.
func (r *restore) split(x *exchange.Exchange) (removed, rest []byte) {
	path, _ := splitTarget(x.OriginalTarget)
	if normal, err := routing.Canonical(path); err == nil && normal.Restructured {
		path = normal.Canonical
	}
	rest = httpsyntax.CutSegments(path, bytes.Count(x.PathPrefix, []byte("/"))+r.removed)
	return path[:len(path)-len(rest)], rest
}

// location restores a URL or a path. URLs of other servers are not changed.
func (r *restore) location(x *exchange.Exchange, removed, rest, value []byte) []byte {
	path := value
	if scheme, authority, after, ok := cutAuthority(value); ok {
		if len(scheme) == 0 {
			scheme = []byte(x.Request.Scheme)
		}
		if !isBackend(x, scheme, authority) {
			return value
		}
		path = after
		if len(path) == 0 || path[0] != '/' {
			path = append([]byte("/"), path...)
		}
	}
	switch {
	case len(path) > 0 && path[0] == '/':
		if restored, ok := r.path(removed, path); ok {
			return restored
		}
	case len(rest) == 0 && len(r.prefix) == 0 && isName(path):
		// Relative paths must be changed here, because the two have different bases: the client requested /shop,
		// and the backend got /.
		return slices.Concat(removed, []byte("/"), path)
	}
	return value
}

// cutAuthority splits a URL after its authority. scheme is empty if there is none, as in //host/path.
func cutAuthority(url []byte) (scheme, authority, after []byte, ok bool) {
	before, rest, found := bytes.Cut(url, []byte("//"))
	scheme, colon := bytes.CutSuffix(before, []byte(":"))
	if !found || len(before) > 0 && !colon || bytes.ContainsAny(scheme, "/?#") {
		return nil, nil, nil, false
	}
	end := len(rest)
	if i := bytes.IndexAny(rest, "/?#"); i >= 0 {
		end = i
	}
	return scheme, rest[:end], rest[end:], true
}

// isName reports whether a relative reference begins with a name, and not with a scheme, query, fragment or dot
// segment.
func isName(reference []byte) bool {
	first := reference
	if end := bytes.IndexAny(reference, "/?#"); end >= 0 {
		first = reference[:end]
	}
	return len(first) > 0 && first[0] != '.' && bytes.IndexByte(first, ':') < 0
}

// isBackend reports whether an authority is the destination that responded. Servers also refer to themselves by
// the Host or X-Forwarded-Host of the request, with the port of either side.
func isBackend(x *exchange.Exchange, scheme, authority []byte) bool {
	_, destination, _ := bytes.Cut([]byte(responder(x)), []byte("://"))
	if _, ok := spec.Address(responder(x)).Socket(); ok {
		destination = []byte(spec.SocketHost)
	}
	host, port := hostPort(scheme, authority)
	fields := x.Request.Fields
	itsHost, itsPort := false, bytes.Equal(port, fields.Get("X-Forwarded-Port"))
	for _, own := range [][]byte{destination, x.Request.Authority, fields.Get("X-Forwarded-Host")} {
		ownHost, ownPort := hostPort(scheme, own)
		itsHost = itsHost || bytes.EqualFold(host, ownHost)
		itsPort = itsPort || bytes.Equal(port, ownPort)
	}
	return itsHost && itsPort && len(host) > 0
}

// hostPort splits an authority. If it has no port, the scheme's default port is returned.
func hostPort(scheme, authority []byte) (host, port []byte) {
	if colon := bytes.LastIndexByte(authority, ':'); colon > bytes.LastIndexByte(authority, ']') {
		return authority[:colon], authority[colon+1:]
	}
	if bytes.EqualFold(scheme, []byte("https")) {
		return authority, []byte("443")
	}
	return authority, []byte("80")
}

// path replaces the route's prefix by removed. It returns false for a path without that prefix, which clients
// can't reach through this route.
func (r *restore) path(removed, path []byte) (restored []byte, ok bool) {
	rest, ok := bytes.CutPrefix(path, r.prefix)
	if !ok || len(r.prefix) > 0 && len(rest) > 0 && bytes.IndexByte([]byte("/?#"), rest[0]) < 0 {
		return nil, false
	}
	restored = slices.Concat(removed, rest)
	if len(restored) == 0 || restored[0] != '/' {
		restored = append([]byte("/"), restored...)
	}
	return restored, true
}

// cookie restores the Path of a Set-Cookie (RFC 6265 §4.1.2.4).
func (r *restore) cookie(removed, value []byte) []byte {
	name, _, _ := bytes.Cut(value, []byte("="))
	name = bytes.TrimSpace(name)
	if slices.Contains(r.own, string(name)) || hostOnly(name) {
		return value
	}
	parts := bytes.Split(value, []byte(";"))
	for i, part := range parts[1:] {
		attribute, path, _ := bytes.Cut(part, []byte("="))
		if !exchange.EqualName(bytes.TrimSpace(attribute), "Path") {
			continue
		}
		if restored, ok := r.cookiePath(removed, bytes.Trim(path, " \t\"")); ok { // older servers quote it
			parts[i+1] = append([]byte(" Path="), restored...)
		}
	}
	return bytes.Join(parts, []byte(";"))
}

// hostOnly reports whether browsers refuse a cookie with this name unless its path is / (RFC 6265bis §4.1.3.2).
func hostOnly(name []byte) bool {
	const prefix = "__Host-"
	return len(name) >= len(prefix) && bytes.EqualFold(name[:len(prefix)], []byte(prefix))
}

func (r *restore) cookiePath(removed, path []byte) (restored []byte, ok bool) {
	if len(path) == 0 || path[0] != '/' {
		return nil, false
	}
	if above := bytes.TrimSuffix(path, []byte("/")); len(above) > 0 && bytes.HasPrefix(r.prefix, append(above[:len(above):len(above)], '/')) {
		path = r.prefix // the cookie is for all paths of the route
	}
	if restored, ok = r.path(removed, path); len(restored) > 1 { // the path /shop includes /shop/
		restored = bytes.TrimSuffix(restored, []byte("/"))
	}
	return restored, ok
}
