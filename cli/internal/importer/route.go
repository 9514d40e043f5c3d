package importer

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// AllPaths is the template that matches every path.
const AllPaths spec.Path = "/{**rest}"

// Route is a route that is being converted. Without a path, it matches all paths.
type Route struct {
	spec.Route
	ID   string
	From *source.Node

	builder *Builder
	closed  bool
	denied  []spec.CIDR
	users   []user
}

// NewRoute returns an empty route whose id is similar to name.
func (b *Builder) NewRoute(name string, from *source.Node) *Route {
	return &Route{ID: b.ID("routes", name), From: from, builder: b}
}

// Deny makes the route refuse all clients, because the value n can't be converted.
func (r *Route) Deny(n *source.Node, format string, args ...any) {
	r.builder.Note(n, "route %s is closed: %s", r.ID, fmt.Sprintf(format, args...))
	r.Refuse()
}

// Refuse is like Deny, but leaves the notice to the caller.
func (r *Route) Refuse() {
	r.closed = true
	r.DenyClients(nil)
}

// DenyClients adds client addresses that the route rejects, also after the user has opened it.
func (r *Route) DenyClients(ranges []spec.CIDR) {
	r.denied = append(r.denied, ranges...)
	r.IPDenyList = r.denied
	if r.closed {
		r.IPDenyList = Unique(append([]spec.CIDR{"0.0.0.0/0", "::/0"}, r.denied...))
		r.Description = "Closed by agent config import. Add what was not converted, then remove ipDenyList."
	}
	if r.closed && r.denied != nil {
		r.Description = "Closed by agent config import. Add what was not converted, then remove the first two items of ipDenyList."
	}
}

// IsClosed reports whether Close was called.
func (r *Route) IsClosed() bool { return r.IPDenyList != nil && (r.closed || r.denied == nil) }

// IsProtected reports whether the route refuses some clients.
func (r *Route) IsProtected() bool {
	return r.IPDenyList != nil || r.IPAllowList != nil || r.ForwardAuth != nil || r.Credentials != nil
}

// CloseIfUnread closes the route if a value below n was not read.
func (r *Route) CloseIfUnread(n *source.Node) {
	for _, unread := range n.Unread() {
		r.Deny(unread, "this setting is not converted, and it may restrict access")
	}
}

// ApplyDefaults makes the route behave as the old proxy does where its files say nothing.
func (r *Route) ApplyDefaults(defaults proxydefaults.Defaults) {
	if slices.ContainsFunc(r.Hosts, IsInvalidHost) { // the route will be closed, and lose its hosts
		defaults.ForwardsProbes = false
	}
	defaults.Apply(&r.Route)
}

// complete adds the fields that every route needs, and removes those that only a forwarding route can have.
func (r *Route) complete() {
	r.Hosts, r.Methods = Unique(r.Hosts), Unique(r.Methods)
	if r.Path == "" && r.PathRegex == "" {
		r.Path = AllPaths
	}
	switch {
	case r.Redirect != nil:
		r.Respond = nil
	case r.Respond != nil, r.Static != nil:
	case r.OnlyRedirects():
	case r.Cluster == "" && r.Split == nil && r.Backends == nil:
		r.Respond = &spec.Respond{Status: 503}
	default:
		return
	}
	r.Cluster, r.Split, r.Mirror, r.Retry, r.Timeout, r.IdleTimeout = "", nil, nil, nil, 0, 0
	r.Rewrite, r.PathPrefix, r.Backends, r.Cache, r.StaticFirst, r.SendFile, r.ReplaceLocation = nil, "", nil, nil, nil, nil, nil
	if r.Static == nil && (r.Redirect == nil || !r.Redirect.AppendPath) {
		r.PathRemovePrefix = ""
	}
	if r.PathPolicy != nil {
		r.PathPolicy.Keep = nil
	}
	if r.Limits != nil {
		r.Limits = &spec.Limits{Rate: r.Limits.Rate, SecondRate: r.Limits.SecondRate, MaxConcurrentPerClient: r.Limits.MaxConcurrentPerClient}
	}
	if r.Changes != nil {
		r.Changes.Request, r.Changes.Query, r.Changes.ForwardPrefix = nil, nil, false
		if r.Changes.Response == nil {
			r.Changes = nil
		}
	}
}

// cleared reports that an invalid field was cleared. It closes the route unless the field has no effect on access.
func (r *Route) cleared(f spec.Fault) {
	switch topField(f) {
	case "cache", "compression", "cors", "errorPages", "idleTimeout", "mirror", "retry", "timeout":
		r.builder.Note(r.From, "not converted: %v", f)
	case "ipDenyList":
		r.denied = nil
		r.Deny(r.From, "%v", f)
	case "order":
		r.From.Fail("there are too many routes with different priorities")
	default:
		r.Deny(r.From, "%v", f)
	}
	r.complete()
}

// Unique returns the items in their order, without duplicates.
func Unique[T comparable](items []T) []T {
	seen := map[T]bool{}
	return xslices.Without(items, func(item T) bool {
		again := seen[item]
		seen[item] = true
		return again
	})
}

// Ensure returns *p. If that is nil, it first sets it to a new value.
func Ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// Intersect returns the items of each list that an item of the other list covers. A nil list covers everything. If the
// lists have nothing in common, the result is empty but not nil.
func Intersect[T comparable](a, b []T, covers func(outer, inner T) bool) []T {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	both := []T{}
	for _, x := range a {
		for _, y := range b {
			if covers(x, y) {
				both = append(both, y)
			} else if covers(y, x) {
				both = append(both, x)
			}
		}
	}
	return Unique(both)
}

// IsInvalidHost reports whether a route can't have the host.
func IsInvalidHost(host spec.Host) bool { return new(spec.Host).UnmarshalText([]byte(host)) != nil }

// CoversHost reports whether outer matches all names that inner matches.
func CoversHost(outer, inner spec.Host) bool {
	domain, wildcard := outer.Wildcard()
	return outer == inner || wildcard && strings.HasSuffix(string(inner), "."+domain)
}

// keptInPaths restores the characters that package url escapes, but that canonical paths contain unescaped.
var keptInPaths = strings.NewReplacer("%21", "!", "%27", "'", "%28", "(", "%29", ")", "%2A", "*", "%25", "%")

// EscapePath returns a part of a path in the encoding that routes match. It keeps existing escapes.
func EscapePath(text string) string {
	return keptInPaths.Replace((&url.URL{Path: text}).EscapedPath())
}

// Literal returns the replacement of a rewrite that stands for the text itself.
func Literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }
