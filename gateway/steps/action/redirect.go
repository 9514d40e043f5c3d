package action

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// Redirect responds with a redirect.
type Redirect struct {
	status   int
	template spec.Template
	to       spec.TargetParts
	// With appendPath, the request's path follows, without its first segments.
	appendPath bool
	remove     int
	// With the request's host, the origin is scheme + host + port.
	ownHost      bool
	scheme, port string
}

var _ exchange.Handler = (*Redirect)(nil)

// NewRedirect returns the redirect of a route that has one.
func NewRedirect(r *spec.Route) *Redirect {
	redirect := &Redirect{
		status:   cmp.Or(r.Redirect.Status, http.StatusPermanentRedirect),
		template: r.Path.Template(), to: r.Redirect.To.Parts(),
		appendPath: r.Redirect.AppendPath, remove: len(r.PathRemovePrefix.Template().Segments),
	}
	redirect.scheme, redirect.port, redirect.ownHost = strings.Cut(redirect.to.Origin, "{host}")
	return redirect
}

// Serve takes the path and query from the request's target, as they would be forwarded.
func (r *Redirect) Serve(x *exchange.Exchange) {
	path, query := splitTarget(x.Request.Target)
	var host []byte
	if r.ownHost {
		if host = requestedHost(x); host == nil {
			return
		}
	}
	redirect(x, r.status, r.location(host, x.PathPrefix, path, query))
}

// requestedHost returns the request's host without its port. If there is no valid host, it responds with an
// error and returns nil.
func requestedHost(x *exchange.Exchange) []byte {
	host, err := routing.Hostname(x.Request.Authority, nil)
	if err != nil || len(host) == 0 {
		x.Fail(errcode.BadHost.Problem("The redirect needs the request's host, but the request has none."))
		return nil
	}
	return host
}

func redirect(x *exchange.Exchange, status int, location []byte) {
	x.Respond(status, "text/plain; charset=utf-8", append(append([]byte("See "), location...), '\n'))
	x.Response.Fields = append(x.Response.Fields, exchange.Field{Name: []byte("Location"), Value: location})
	if x.Request.Method == http.MethodHead {
		x.Response.Body = nil
	}
}

// RedirectToSlash redirects a request to the same URL with a slash at the end of its path. The new URL is relative. The
// client therefore keeps the host, and also a prefix that this or another proxy has removed from the path.
func RedirectToSlash(x *exchange.Exchange) {
	path, query := splitTarget(x.Request.Target)
	if len(path) <= len("/") { // the client's path is only the prefix that was removed
		path, _ = splitTarget(x.OriginalTarget)
	}
	location := appendEscaped([]byte("./"), path[bytes.LastIndexByte(path, '/')+1:])
	redirect(x, http.StatusMovedPermanently, appendEscaped(append(location, '/'), query))
}

// RedirectToHTTPS redirects a request to the same URL with the scheme https and the given port. Unless host is
// empty, it replaces the request's host.
func RedirectToHTTPS(x *exchange.Exchange, status int, host string, port int) {
	to := []byte(host)
	if host == "" {
		if to = requestedHost(x); to == nil {
			return
		}
	}
	location := append([]byte("https://"), to...)
	if port != 443 {
		location = strconv.AppendInt(append(location, ':'), int64(port), 10)
	}
	redirect(x, status, appendEscaped(location, x.Request.Target))
}

func splitTarget(target []byte) (path, query []byte) {
	if mark := bytes.IndexByte(target, '?'); mark >= 0 {
		return target[:mark], target[mark:]
	}
	return target, nil
}

// location returns the value of Location. It contains the client's bytes as sent, except that bytes which are
// invalid in a URL are escaped, because clients may misread them.
//
// A path on the gateway's own hosts begins with prefix, see exchange.Exchange.PathPrefix.
func (r *Redirect) location(host, prefix, path, query []byte) []byte {
	captures := Captures(r.template, path)
	to := make([]byte, 0, len(r.to.Origin)+len(path)+len(query)+64)
	if r.ownHost {
		to = append(append(append(to, r.scheme...), host...), r.port...)
	} else {
		to = append(to, r.to.Origin...)
	}
	if r.ownHost {
		to = append(to, prefix...)
	}
	for _, piece := range r.to.Path {
		if piece.Placeholder {
			to = appendEscaped(to, captures[piece.Text])
		} else {
			to = append(to, piece.Text...)
		}
	}
	if r.appendPath {
		if rest := httpsyntax.CutSegments(path, r.remove); len(rest) > 0 {
			to = appendEscaped(bytes.TrimSuffix(to, []byte("/")), rest)
		}
	}
	if r.to.Origin == "" {
		if to = oneSlash(to); len(prefix) > 0 {
			to = slices.Concat(prefix, to)
		}
	}
	switch r.to.Query {
	case "":
		to = appendEscaped(to, query)
	case "?": // no query
	default:
		to = append(to, r.to.Query...)
	}
	return append(to, r.to.Fragment...)
}

// oneSlash ensures that a path begins with exactly one slash. An empty capture could otherwise produce //host,
// which is a URL of another host (RFC 3986 §4.2).
func oneSlash(path []byte) []byte {
	return append([]byte("/"), bytes.TrimLeft(path, "/")...)
}

// appendEscaped escapes bytes that are invalid in a URL. Browsers treat "\" as "/".
func appendEscaped(to, raw []byte) []byte {
	const hex = "0123456789ABCDEF"
	for _, c := range raw {
		if c <= ' ' || c >= 0x7f || bytes.IndexByte([]byte("\"#<>\\^`{|}"), c) >= 0 {
			to = append(to, '%', hex[c>>4], hex[c&15])
			continue
		}
		to = append(to, c)
	}
	return to
}
