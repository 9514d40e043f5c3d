package gateway

import (
	"bytes"
	"net/http"
	"slices"
	"sync"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

func (g *Gateway) resourceMetadataFeature() feature {
	return feature{finish: func(c *compiler) { c.resourcePaths = sync.OnceValue(c.Table.findResourcePaths) }}
}

// resource is what a route with auth.resourceMetadata needs to serve its metadata.
type resource struct {
	*jwtauth.Resource
	// addresses refuses the clients that the route refuses by their address. It may be the zero Step.
	addresses exchange.Step
}

func describesResource(s *spec.Route) bool { return s.Auth != nil && s.Auth.ResourceMetadata }

// newResource returns nil if the route has no metadata.
func (c *compiler) newResource(r *route) *resource {
	s, rule := r.planned.Spec, r.planned.Tokens
	if r.planned.Invalid || !describesResource(s) || rule == nil {
		return nil
	}
	provider := c.plan.Settings.Auth.Providers[spec.Name(rule.Provider)] // without it, the route is invalid
	return &resource{jwtauth.NewResource(s, rule.Claims, provider), c.clientAddresses(r, s)}
}

// resourceChallenge returns the step that names the route's metadata in WWW-Authenticate.
func resourceChallenge(s *spec.Route) exchange.Step {
	if !describesResource(s) {
		return exchange.Step{}
	}
	return exchange.Step{Name: "resource metadata", Response: jwtauth.NameResource}
}

// answerResource responds to a request for the metadata of a route, and reports whether it was one. Other requests for
// these paths go to the routes, whose backends may have their own metadata.
func (t *Table) answerResource(x *exchange.Exchange) bool {
	path, is := bytes.CutPrefix(x.Request.Target, []byte(jwtauth.ResourcePath))
	if !is || len(t.resourcePaths()) == 0 {
		return false
	}
	var found *resource
	if path, _, _ = bytes.Cut(path, []byte("?")); len(path) == 0 || string(path) == "/" {
		found, path = t.mainResource(&x.Request)
	} else {
		found = t.resourceAt(&x.Request, path)
	}
	if found == nil {
		return false
	}
	if admit := found.addresses.Request; admit == nil || admit(x) {
		found.Describe(x, path)
		x.Response.Routed = true // else gateway/config/cors would replace its fields
	}
	return true
}

// mainResource returns the resource for the well-known path itself, and its path: the resource at /, or else the only
// one of the host.
func (t *Table) mainResource(req *exchange.Request) (only *resource, path []byte) {
	if root := t.resourceAt(req, []byte("/")); root != nil {
		return root, nil
	}
	paths := t.resourcePaths()
	if len(paths) > maxResourcePaths {
		return nil, nil
	}
	for _, base := range paths {
		if found := t.resourceAt(req, []byte(base)); found != nil && found != only {
			if only != nil {
				return nil, nil
			}
			only, path = found, []byte(base)
		}
	}
	return only, path
}

// maxResourcePaths limits the searches for a route that one request for the well-known path causes.
const maxResourcePaths = 64

// findResourcePaths implements Table.resourcePaths. It stops after more than maxResourcePaths.
func (t *Table) findResourcePaths() (paths []string) {
	for _, r := range t.routes.Under("") {
		if !describesResource(r.configured().planned.Spec) {
			continue
		}
		if base := jwtauth.BasePath(r.configured().planned.Spec); !slices.Contains(paths, base) {
			if paths = append(paths, base); len(paths) > maxResourcePaths {
				break
			}
		}
	}
	return paths
}

// resourceAt returns the resource of the route for a path on the request's host, or nil. The method, headers and query
// of the client's later requests are unknown, so conditions on them don't exclude a route.
func (t *Table) resourceAt(req *exchange.Request, target []byte) *resource {
	path, _, ok := t.routedPath(target)
	host, err := routing.Hostname(req.Authority, nil)
	if !ok || err != nil {
		return nil
	}
	q := &routing.Request{Method: http.MethodGet, Host: host, Path: path.Canonical, Client: req.Client.Unmap().WithZone(""), Listener: spec.ListenerName(req.Listener), Clock: t.now}
	q.Forwarded = &req.Forwarded
	for _, c := range t.trie.Candidates(q) {
		r, err := t.routeFor(q, routing.Match{Rule: c.Rule})
		if err != nil {
			return nil
		}
		s := routeOf(c.Rule).planned.Spec
		if !c.Rule.Conditions.AdmitsClient(q) {
			continue
		}
		if r.resource != nil || len(s.Methods)+len(s.Headers)+len(s.Query) == 0 {
			return r.resource
		}
	}
	return nil
}
