package importer

import (
	"net/textproto"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// ChangeRequest adds a change that takes effect after the earlier ones. If the gateway doesn't allow the change, it is
// reported for from.
func (r *Route) ChangeRequest(from *source.Node, c proxydefaults.HeaderChange) {
	changes := &spec.Transforms{Request: onlyChange(c)}
	if (&spec.Route{Changes: changes}).SecretHeaders() != nil {
		r.Deny(from, "secret:NAME in the header %s would refer to a stored secret; store the whole value as a secret, and set the header to it", c.Name)
	} else if r.allows(from, changes) {
		c.AddTo(Ensure(&Ensure(&r.Changes).Request))
	} else if !slices.Contains([]string{"Connection", "Upgrade", "Keep-Alive", "Via"}, textproto.CanonicalMIMEHeaderKey(c.Name)) {
		r.Deny(from, "the backend would get the client's own header %s", c.Name)
	}
}

// ChangeResponse is like ChangeRequest, for the response.
func (r *Route) ChangeResponse(from *source.Node, c proxydefaults.HeaderChange) {
	if !r.allows(from, &spec.Transforms{Response: onlyChange(c)}) {
		return
	}
	exact := c.AddTo(Ensure(&Ensure(&r.Changes).Response))
	if !exact {
		r.builder.Note(from, "errors get all values of %s, because it also has a change for all responses", c.Name)
	}
}

func (r *Route) allows(from *source.Node, changes *spec.Transforms) bool {
	key := string(spec.Encode(changes)) // most routes have the same changes
	problem, known := r.builder.changes[key]
	if !known && from.Spend(len(key)) {
		if _, fault := check("gateway/routes/any", &spec.Route{Path: "/", Cluster: "any", Changes: changes}); fault != nil {
			problem = fault.Problem
		}
		Put(&r.builder.changes, key, problem)
	}
	if problem != "" {
		r.builder.Note(from, "not converted: %s", problem)
	}
	return problem == ""
}

// onlyChange returns the changes that consist of c alone.
func onlyChange(c proxydefaults.HeaderChange) *spec.HeaderChanges {
	h := new(spec.HeaderChanges)
	c.AddTo(h)
	return h
}

// noteRemoved adds a notice if the client's header of this name never reaches the setting from.
func (b *Builder) noteRemoved(from *source.Node, header string) {
	is := func(name string) bool { return strings.EqualFold(name, strings.ReplaceAll(header, "_", "-")) }
	switch {
	case proxydefaults.IsIdentity(header):
		b.Note(from, "the gateway removes the client's header %s before it chooses a route; see passHeaders and trustHeaders in gateway/config/identity", header)
	case slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Real-IP"}, is):
		b.Note(from, "the gateway removes or replaces the client's header %s; see trustedProxies in gateway/config/headers", header)
	}
}

// Put sets a key of a map, which may be nil.
func Put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
