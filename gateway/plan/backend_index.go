package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/sortedmap"
	"grapevine/internal/base/xslices"
)

// This file finds the routes and clusters of a backend, without visiting the others.

// backendIndex has entries "BACKEND PLACE NAME", each with the number of times that it was added.
type backendIndex struct{ sortedmap.Map[int] }

// These are the places in a backendIndex, or how they begin.
const (
	// placeListing begins the places of the routes that name the backend, and of the clusters that list it. NAME is their key.
	placeListing = "="
	// A route's place is placeListing, or placeOfRestricted if it has access rules, followed by one of its PathStarts.
	placeOfRestricted = placeListing + "!"
	placeOfCluster    = placeListing + " "
	// placeOfSet has the BackendSet of the routes that state their access, and whose Listed backends include the backend.
	placeOfSet = "@ "
	// placeOfReplacement has the id of a cluster that tenants have in place of the backend.
	placeOfReplacement = "> "
	// placeOfReplaced has the id of a cluster in whose place tenants have the backend.
	placeOfReplaced = "< "
	// placeOfMerged links the clusters for which one tenant has the same cluster. Each has the name of their set, and that has each.
	placeOfMerged = "& "
)

// names yields the NAME of each entry that has one of the backends, and a PLACE that begins with one of places.
func (x backendIndex) names(backends []string, places ...string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, backend := range backends {
			for _, place := range places {
				for entry := range x.Under(backend + " " + place) {
					if !yield(entry[strings.LastIndexByte(entry, ' ')+1:]) {
						return
					}
				}
			}
		}
	}
}

// SharedEndpoints returns the sorted endpoints of a cluster that several routes or clusters list, or that its instances have and one
// lists.
func (p *Plan) SharedEndpoints(c *Cluster) (shared []string) {
	for i, endpoint := range c.Endpoints() {
		others := 0
		if c.isListed(i) {
			others = -1
		}
		for range p.keysListing(endpoint) {
			others++
			if others > 0 {
				shared = append(shared, endpoint)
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
	places := []string{placeListing + start, placeOfRestricted + start}
	for i := range len(start) - 1 {
		if start[i] == '/' {
			places = append(places, placeListing+start[:i+1]+" ", placeOfRestricted+start[:i+1]+" ")
		}
	}
	return p.backends.names(backends, places...)
}

// RestrictedAt yields the keys of the routes with access rules or allowAnonymous that name one of the backends. A key may occur several times.
func (p *Plan) RestrictedAt(backends []string) iter.Seq[string] {
	return p.backends.names(backends, placeOfRestricted)
}

// HasRoutesAt reports whether a route names one of the backends. The route with the key except doesn't count.
func (p *Plan) HasRoutesAt(backends []string, except string) bool {
	for key := range p.backends.names(backends, placeListing+"/", placeOfRestricted) {
		if key != except {
			return true
		}
	}
	return false
}

// WithClusters returns the sorted backends, and the ids of the named clusters that have a destination at one of them.
func (p *Plan) WithClusters(backends []string) []string {
	all := slices.Clone(backends)
	for key := range p.backends.names(backends, placeOfCluster) {
		all = append(all, IDOf(key))
	}
	for _, backend := range backends {
		all = append(all, p.instances()[backend]...)
	}
	return xslices.Distinct(all)
}

// findInstances returns the ids of the clusters that have announced or discovered instances, by the endpoints of these. They are
// not in the backendIndex, because they change often, and only writes ask for them.
func (p *Plan) findInstances() map[string][]string {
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

// BackendSetsAt returns the sorted results of BackendSet for the routes that state their access, and list one of the backends.
func (p *Plan) BackendSetsAt(backends []string) []string {
	return xslices.Distinct(slices.Collect(p.backends.names(backends, placeOfSet)))
}

// BackendSet returns a short name that is equal for all routes that name the same backends, or "" if r names none.
func (r *Route) BackendSet() string { return nameOfSet(r.appendDeliveries(nil, Configured).written()) }

func nameOfSet(backends []string) string {
	if len(backends) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(backends, " ")))
	return hex.EncodeToString(sum[:16])
}

// keysListing yields the keys of the routes and clusters that list an endpoint.
func (p *Plan) keysListing(endpoint string) iter.Seq[string] {
	return p.backends.names([]string{endpoint}, placeListing)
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
	p.indexCluster(key, old.GetCluster(), now.GetCluster())
	before, after := old.backendEntries(key), now.backendEntries(key)
	if slices.Equal(before, after) {
		return
	}
	for _, entry := range after {
		p.count(entry, 1)
	}
	for _, entry := range before {
		p.count(entry, -1)
	}
}

// count adds an entry to Plan.backends once (n is 1), or removes it once (n is -1). A set that names a cluster is also at each
// endpoint that the cluster lists.
func (p *planner) count(entry string, n int) {
	before := p.backendEdit.Get(entry)
	if before+n == 0 {
		p.backendEdit.Del(entry)
	} else {
		p.backendEdit.Set(entry, before+n)
	}
	backend, rest, _ := strings.Cut(entry, " ")
	comesOrGoes := before == 0 || before+n == 0
	if comesOrGoes && strings.HasPrefix(rest, placeOfSet) {
		for _, endpoint := range p.resultEdit.Get(ClusterPrefix + backend).GetCluster().ListedEndpoints() {
			p.count(endpoint+" "+rest, n)
		}
	}
}

// indexCluster updates the entries for the listed endpoints of a named cluster. old and now may be nil.
func (p *planner) indexCluster(key string, old, now *Cluster) {
	before, after := old.ListedEndpoints(), now.ListedEndpoints()
	if slices.Equal(before, after) {
		return
	}
	rests := []string{placeOfCluster + key}
	for set := range (backendIndex{p.backendEdit.Map}).names([]string{IDOf(key)}, placeOfSet) {
		rests = append(rests, placeOfSet+set)
	}
	for _, rest := range rests {
		for _, endpoint := range after {
			p.count(endpoint+" "+rest, 1)
		}
		for _, endpoint := range before {
			p.count(endpoint+" "+rest, -1)
		}
	}
}

// backendEntries returns the entries of Plan.backends for the result of a route or a tenant. v may be nil.
func (v *Result) backendEntries(key string) (entries []string) {
	if v == nil {
		return nil
	}
	if v.Tenant != nil {
		return v.Tenant.backendEntries()
	}
	for _, r := range v.Routes() {
		place := placeListing
		if r.Restricted || r.NeedsToken() || r.Protects() || r.IsPublic() {
			place = placeOfRestricted
		}
		backends := r.appendDeliveries(nil, Configured).written()
		if r.DecidesAccess() && slices.Contains(v.ProtectingRoutes(), r) {
			set := nameOfSet(backends)
			for _, backend := range backends {
				entries = append(entries, backend+" "+placeOfSet+set)
			}
		}
		if r.Cluster != nil && r.Cluster.Named { // it may take the place of the route's own backends
			backends = []string{r.Cluster.ID}
		}
		for _, start := range r.PathStarts() {
			for _, backend := range backends {
				entries = append(entries, backend+" "+place+start+" "+key)
			}
		}
	}
	return entries
}

// Routes returns all routes of a result that may get requests, or keep them from other routes. v may be nil.
func (v *Result) Routes() []*Route {
	if v == nil {
		return nil
	}
	routes := xslices.Except([]*Route{v.Route, v.Replaced, v.Disabled}, nil)
	if v.Route != nil {
		routes = append(routes, v.Route.SideRoutes()...)
	}
	return routes
}
