package plan

import (
	"fmt"
	"slices"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
)

// This file handles the endpoints of announced instances. An endpoint is a method and a path that an instance lists, such as GET
// /orders/{id}, and it may require a token. The list is stored apart from the announcement, which contains only its digest.

// readEndpoints adds the endpoints of a valid instance to its service. It returns why they can't be read, or "". The
// instance must then get no requests, because the claims of its endpoints are unknown.
func (p *planner) readEndpoints(f *Service, i *Instance) (problem string) {
	digest := i.Spec.EndpointsDigest
	if len(i.Spec.Endpoints) > 0 {
		return "endpoints: must be announced to an agent, which stores them separately"
	}
	if digest == "" || f.lists[digest] != nil {
		return ""
	}
	var list *endpoints.List
	if p.before != nil {
		list = p.before.Results.Get(InstancePrefix + f.ID).GetService().EndpointsOf(i)
	}
	if list == nil {
		var err error
		at := endpoints.Location{Route: f.ID, Digest: digest, Owner: i.Ownership.Owner}
		if list, err = at.Read(p.View); err != nil {
			return err.Error()
		}
	}
	if f.lists == nil {
		f.lists = map[string]*endpoints.List{}
	}
	f.lists[digest] = list
	return ""
}

// EndpointsOf returns the endpoints of an instance, or nil if it has none. f may be nil.
func (f *Service) EndpointsOf(i *Instance) *endpoints.List {
	if f == nil || i.Spec == nil {
		return nil
	}
	return f.lists[i.Spec.EndpointsDigest]
}

// FormerEndpoints returns the endpoints that the last instances of a service had. It returns nil if they
// accepted all requests, or if the service has destinations. f may be nil.
func (f *Service) FormerEndpoints() *endpoints.Table {
	if f == nil {
		return nil
	}
	return f.formerEndpoints
}

// lastEndpoints returns the endpoints that the next version of the service remembers if it has no destinations: the endpoints of f's
// destinations or, if f has none, the endpoints that f remembers. It returns nil if a destination accepts all requests.
func (f *Service) lastEndpoints() *endpoints.Table {
	if !f.hasDestinations() {
		return f.formerEndpoints
	}
	var lists []*endpoints.List
	for _, d := range f.destinations {
		if d.Endpoints == nil {
			return nil
		}
		if !slices.Contains(lists, d.Endpoints) {
			lists = append(lists, d.Endpoints)
		}
	}
	return endpoints.NewTable(lists)
}

// OverridesEndpoints reports whether the operator has decided that the route ignores requireAuth and claims of
// endpoints.
func (r *Route) OverridesEndpoints() bool {
	auth := r.Spec.Auth
	if r.Layer == LayerAnnounced { // settings add to the rules of a service, unless they say otherwise
		s := r.parts().settings
		return s != nil && s.Spec.Auth != nil && s.Spec.Auth.OverrideEndpoints
	}
	if r.Spec.AllowAnonymous {
		return true
	}
	return auth != nil && (auth.OverrideEndpoints || auth.Mode == spec.ModeObserve)
}

// acceptTokensForEndpoints makes a route identify callers by their tokens, if endpoints of its clusters require that.
func (p *planner) acceptTokensForEndpoints(r *Route, v *Result) {
	needed := r.Cluster.ProtectsEndpoints() || slices.ContainsFunc(r.Split, (*ClusterRef).ProtectsEndpoints)
	if s := r.side(); s != nil {
		needed = s.service.protectedLists() != nil
	}
	if !needed || r.Invalid || r.OverridesEndpoints() || identifiesByToken(r) {
		return
	}
	provider, problem := p.provider("")
	if problem != "" {
		v.Notices = append(v.Notices, spec.Fault{
			Key: r.Key, Problem: fmt.Sprintf("endpoints that require a token respond with 503, because the route %s", problem),
		})
		return
	}
	r.Tokens = &jwtauth.Rule{Provider: provider, Mode: spec.ModeOptional}
}

// ProtectsEndpoints reports whether an endpoint requires a token. c may be nil.
func (c *ClusterRef) ProtectsEndpoints() bool { return c != nil && c.protectsEndpoints }
