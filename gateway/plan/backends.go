package plan

import (
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file finds the backends of a route, and the routes of a backend. A backend is named by the id of a cluster, or by an endpoint
// such as 10.0.0.5:80.
//
// Plan.backends has an entry "BACKEND PLACE KEY" for each backend that a route or a cluster lists. A route's PLACE is one of its
// PathStarts, after guardMark if the route has access rules. A cluster's PLACE is empty.

const guardMark = "!"

// ListedBackends returns the sorted ids of a route's clusters, and the endpoints that operators have listed for them. The addresses
// of instances don't count, because a service could otherwise close any backend by announcing its address.
func (p *Plan) ListedBackends(r *Route) []string {
	backends := p.WrittenBackends(r)
	add := func(id spec.ClusterID) {
		backends = append(backends, p.Results.Get(ClusterPrefix+string(id)).GetCluster().ListedEndpoints()...)
	}
	if r.Spec.Cluster != "" {
		add(r.Spec.Cluster)
	}
	for _, share := range r.Spec.Split {
		add(share.Cluster)
	}
	return xslices.Distinct(backends)
}

// WrittenBackends is like ListedBackends without the endpoints of clusters, so the result stays the same when these move.
func (p *Plan) WrittenBackends(r *Route) (backends []string) {
	for _, address := range r.Spec.Backends {
		backends = append(backends, Destination{Address: address}.Endpoint())
	}
	if r.Spec.Cluster != "" {
		backends = append(backends, string(r.Spec.Cluster))
	} else if len(r.Spec.Backends) > 0 && p.Results.Get(r.Key) != nil && p.Results.Get(r.Key).Replaced == r {
		backends = append(backends, r.ID) // the instances of the service with its id stand in for them
	}
	for _, share := range r.Spec.Split {
		backends = append(backends, string(share.Cluster))
	}
	return xslices.Distinct(backends)
}

// ReachedBackends returns the backends to which a route forwards, with the addresses of instances, in no particular order.
func (p *Plan) ReachedBackends(r *Route) (backends []string) {
	for _, c := range p.ClustersOf(r) {
		if c.Named {
			backends = append(backends, c.ID)
		}
		backends = append(backends, c.Endpoints()...)
	}
	return backends
}

// Endpoints returns the endpoints of all destinations. c may be nil.
func (c *Cluster) Endpoints() []string {
	if c == nil {
		return nil
	}
	return xslices.Map(c.Destinations, Destination.Endpoint)
}

// ListedEndpoints returns the endpoints that an operator has listed. c may be nil.
func (c *Cluster) ListedEndpoints() (endpoints []string) {
	if c == nil || c.Discovery != nil {
		return nil
	}
	for _, d := range c.Destinations {
		if d.Instance == nil {
			endpoints = append(endpoints, d.Endpoint())
		}
	}
	return endpoints
}

// SharedEndpoints returns the sorted endpoints of a cluster that several routes or clusters list, or that its instances have and one
// lists.
func (p *Plan) SharedEndpoints(c *Cluster) (shared []string) {
	for _, d := range c.Destinations {
		others := -1
		if d.Instance != nil || c.Discovery != nil {
			others = 0
		}
		for range p.keysListing(d.Endpoint()) {
			others++
			if others > 0 {
				shared = append(shared, d.Endpoint())
				break
			}
		}
	}
	return xslices.Distinct(shared)
}

// RoutesTo yields the keys of the routes that name one of the backends, or a cluster that lists it. A key may occur several times.
// The cost doesn't depend on the number of other routes.
func (p *Plan) RoutesTo(backends []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		var keys []string
		for _, backend := range backends {
			keys = append(keys, ClusterPrefix+backend)
			keys = slices.AppendSeq(keys, p.keysListing(backend))
		}
		for _, key := range xslices.Distinct(keys) {
			if strings.HasPrefix(key, RoutePrefix) && !yield(key) {
				return
			}
			for user := range p.RoutesUsing(key) {
				if !yield(user) {
					return
				}
			}
		}
	}
}

// RoutesAtPath yields the keys of the routes that name one of the backends, and may have a path that begins with start, which is one
// of the PathStarts of a route. A key may occur several times. The cost doesn't depend on the number of routes for other paths.
func (p *Plan) RoutesAtPath(backends []string, start string) iter.Seq[string] {
	places := []string{start, guardMark + start}
	for i := range len(start) - 1 {
		if start[i] == '/' {
			places = append(places, start[:i+1]+" ", guardMark+start[:i+1]+" ")
		}
	}
	return p.keysAt(backends, places...)
}

// GuardsAt yields the keys of the routes with access rules that name one of the backends. A key may occur several times.
func (p *Plan) GuardsAt(backends []string) iter.Seq[string] { return p.keysAt(backends, guardMark) }

// HasRoutesAt reports whether a route names one of the backends. The route with the key except doesn't count.
func (p *Plan) HasRoutesAt(backends []string, except string) bool {
	for key := range p.keysAt(backends, "/", guardMark) {
		if key != except {
			return true
		}
	}
	return false
}

// ClustersListing returns the sorted ids of the named clusters that list one of the endpoints.
func (p *Plan) ClustersListing(endpoints []string) []string {
	return xslices.Distinct(xslices.Map(slices.Collect(p.keysAt(endpoints, " ")), IDOf))
}

// UnlistedEndpoints returns the ids of the clusters that have announced or discovered instances, by the endpoints of these.
func (p *Plan) UnlistedEndpoints() map[string][]string {
	prefix := InstancePrefix // there may be many more clusters than services
	if p.Counts.Discovering > 0 {
		prefix = ClusterPrefix
	}
	ids := map[string][]string{}
	for key := range p.Results.Under(prefix) {
		c := p.Results.Get(ClusterPrefix + IDOf(key)).GetCluster()
		if c != nil && (c.Layer == LayerAnnounced || c.Discovery != nil) {
			for _, endpoint := range c.Endpoints() {
				ids[endpoint] = append(ids[endpoint], c.ID)
			}
		}
	}
	return ids
}

// keysListing yields the keys of the routes and clusters that list an endpoint.
func (p *Plan) keysListing(endpoint string) iter.Seq[string] { return p.keysAt([]string{endpoint}, "") }

// keysAt yields the keys in those entries of Plan.backends that have one of the backends, and a PLACE that begins with one of places.
func (p *Plan) keysAt(backends []string, places ...string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, backend := range backends {
			for _, place := range places {
				for entry := range p.backends.Under(backend + " " + place) {
					if !yield(entry[strings.LastIndexByte(entry, ' ')+1:]) {
						return
					}
				}
			}
		}
	}
}

// PathStarts returns how all paths of a route begin: as clients send them and, if that differs, as its backend receives them.
func (r *Route) PathStarts() []string {
	sent := startOf(string(r.Spec.Path))
	if !r.ChangesPath() {
		return []string{sent}
	}
	forwarded := ""
	for _, segment := range r.ForwardedPath().Segments {
		if segment.Kind != spec.Literal {
			break
		}
		forwarded += "/" + segment.Text
	}
	return slices.Compact([]string{sent, startOf(forwarded)})
}

// startOf returns the first whole segments of a path template in lower case, such as /shop/ for /Shop/{id}. It ends before a
// parameter, and before a segment that can be spelled in several ways.
func startOf(path string) string {
	path = strings.ToLower("/" + strings.Trim(path, "/") + "/")
	plain := len(path) - len(strings.TrimLeft(path, "abcdefghijklmnopqrstuvwxyz0123456789-._~/"))
	return strings.ReplaceAll(path[:strings.LastIndexByte(path[:plain], '/')+1], "//", "/")
}

// indexBackends updates Plan.backends for a key whose result changes. old and now may be nil.
func (p *planner) indexBackends(key string, old, now *Result) {
	before, after := old.backendEntries(key), now.backendEntries(key)
	if slices.Equal(before, after) {
		return
	}
	for _, entry := range before {
		p.backendEdit.Del(entry)
	}
	for _, entry := range after {
		p.backendEdit.Set(entry, struct{}{})
	}
}

// backendEntries returns the entries of Plan.backends for a key and its result, which may be nil.
func (v *Result) backendEntries(key string) (entries []string) {
	if v == nil {
		return nil
	}
	for _, endpoint := range v.Cluster.ListedEndpoints() {
		entries = append(entries, endpoint+"  "+key)
	}
	for _, r := range v.Routes() {
		mark := ""
		if r.Restricted || r.NeedsToken() || r.Protects() {
			mark = guardMark
		}
		for _, backend := range r.namedBackends() {
			for _, start := range r.PathStarts() {
				entries = append(entries, backend+" "+mark+start+" "+key)
			}
		}
	}
	return entries
}

// Routes returns all routes of a result that may get requests, or keep them from other routes.
func (v *Result) Routes() []*Route {
	routes := xslices.Except([]*Route{v.Route, v.Replaced, v.Disabled}, nil)
	if v.Route != nil {
		routes = append(routes, v.Route.SideRoutes()...)
	}
	return routes
}

// namedBackends returns the ids of the named clusters to which a route forwards, or else the endpoints of its own backends. It also
// works for a route that is disabled or invalid.
func (r *Route) namedBackends() []string {
	switch {
	case r.Cluster != nil && r.Cluster.Named:
		return []string{r.Cluster.ID}
	case r.Spec.Cluster != "":
		return []string{string(r.Spec.Cluster)}
	case len(r.Spec.Split) > 0:
		return xslices.Map(r.Spec.Split, func(share spec.Share) string { return string(share.Cluster) })
	}
	return xslices.Map(r.Spec.Backends, func(address spec.Address) string { return Destination{Address: address}.Endpoint() })
}
