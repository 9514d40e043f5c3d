package plan

import (
	"cmp"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file says where a route sends its requests. A backend is named by the id of a named cluster, or by an endpoint such as
// 10.0.0.5:80. backend_index.go answers the opposite question.

// Reason says why a route sends requests to a cluster. It is a set.
type Reason uint8

const (
	// Forward is for the route's cluster or backends.
	Forward Reason = 1 << iota
	// Share is for a part of its split.
	Share
	// Mirror is for the cluster that gets its copies.
	Mirror
	// OfTenant is added for a cluster that a tenant has in place of one of those.
	OfTenant
	// Unserved is added if the route is disabled or invalid, and so only names the cluster.
	Unserved
)

const (
	// Direct selects the clusters that answer the route's requests, unless a tenant replaces them.
	Direct = Forward | Share
	// Configured is like Direct, but includes a route that is not served.
	Configured = Direct | Unserved
)

// Delivery is one cluster to which a route sends requests.
type Delivery struct {
	Route  *Route
	Reason Reason
	// ID is the id of the cluster. The cluster of a route's backends has the route's id.
	ID string
	// Cluster has the destinations. Unless the reason is only Forward or Share, it is nil if the cluster doesn't exist.
	Cluster *Cluster
	// Replaces is the cluster for which a tenant has Cluster, or nil.
	Replaces *Cluster
	// Share is the part of the route's split, or nil.
	Share *spec.Share

	ref *ClusterRef // nil if the route has not looked the cluster up
}

// Deliveries is a list of deliveries of one route.
type Deliveries []Delivery

// Deliveries returns the deliveries of a route that have no other reasons than the wanted ones, in the order of its fields. Those of
// tenants are last, once for each cluster however many tenants have it, and cost nothing unless they are wanted. r may be nil, or
// belong to another plan.
func (p *Plan) Deliveries(r *Route, wanted Reason) Deliveries {
	all := r.appendDeliveries(nil, wanted)
	for i := range all {
		d := &all[i]
		if d.ref != nil {
			d.Cluster = p.Resolve(d.ref)
		} else if !d.isToOwnBackends() {
			d.Cluster = p.Results.Get(ClusterPrefix + d.ID).GetCluster()
		}
	}
	if wanted&OfTenant == 0 || p.Settings.Tenancy == nil {
		return all
	}
	for _, shared := range all {
		for id := range p.backends.names([]string{shared.ID}, placeOfReplacement) {
			all = append(all, p.replaced(shared, ClusterPrefix+id))
		}
	}
	return all
}

// TenantDeliveries returns the deliveries that answer the requests of one tenant. replacements is its Tenant.Replacements.
func (p *Plan) TenantDeliveries(r *Route, replacements map[string]string) Deliveries {
	all := p.Deliveries(r, Direct).keepForTenant(replacements)
	for i, d := range all {
		if key := replacements[d.ID]; key != "" {
			all[i] = p.replaced(d, key)
		}
	}
	return all
}

// keepForTenant deletes the parts of a split that a tenant doesn't reach. One that replaces some parts reaches none of the others.
func (ds Deliveries) keepForTenant(replacements map[string]string) Deliveries {
	if !slices.ContainsFunc(ds, func(d Delivery) bool { return replacements[d.ID] != "" }) {
		return ds
	}
	return slices.DeleteFunc(ds, func(d Delivery) bool { return replacements[d.ID] == "" })
}

// replaced returns the delivery for a tenant that has the cluster with a key in place of the cluster of shared.
func (p *Plan) replaced(shared Delivery, key string) Delivery {
	return Delivery{
		Route: shared.Route, Reason: shared.Reason | OfTenant, Share: shared.Share,
		ID: IDOf(key), Cluster: p.Results.Get(key).GetCluster(), Replaces: shared.Cluster,
	}
}

// appendDeliveries appends the wanted deliveries that follow from the route alone, without their field Cluster. r may be nil.
func (r *Route) appendDeliveries(all Deliveries, wanted Reason) Deliveries {
	if r == nil {
		return all
	}
	var unserved Reason
	if r.Forwards() == nil {
		unserved = Unserved
	}
	add := func(reason Reason, id string, ref *ClusterRef, share *spec.Share) {
		reason |= unserved
		if reason&wanted == reason {
			all = append(all, Delivery{Route: r, Reason: reason, ID: id, Share: share, ref: ref})
		}
	}
	s := r.Spec
	if r.Cluster != nil {
		add(Forward, r.Cluster.ID, r.Cluster, nil)
	} else if s.Cluster != "" || len(s.Backends) > 0 {
		add(Forward, cmp.Or(string(s.Cluster), r.ID), nil, nil)
	}
	for i := range s.Split {
		var ref *ClusterRef
		if r.Split != nil {
			ref = r.Split[i]
		}
		add(Share, string(s.Split[i].Cluster), ref, &s.Split[i])
	}
	if own := r.OwnMirror(); own != nil {
		add(Mirror, string(s.Mirror.Cluster), own.Ref, nil)
	} else if s.Mirror != nil {
		add(Mirror, string(s.Mirror.Cluster), nil, nil)
	}
	return all
}

// Forwards returns references to the clusters of the route's Direct deliveries. It needs no plan. r may be nil.
func (r *Route) Forwards() []*ClusterRef {
	switch {
	case r == nil || r.Invalid:
		return nil
	case r.Cluster != nil:
		return []*ClusterRef{r.Cluster}
	}
	return r.Split
}

// ClustersOf returns the clusters of a route's Direct deliveries. r may be nil.
func (p *Plan) ClustersOf(r *Route) []*Cluster { return xslices.Map(r.Forwards(), p.Resolve) }

// Path returns the paths that the cluster receives.
func (d Delivery) Path() spec.Template { return d.Route.ForwardedPath() }

// isToOwnBackends reports whether the delivery follows from the route's field backends.
func (d Delivery) isToOwnBackends() bool {
	return d.Reason&^Unserved == Forward && len(d.Route.Spec.Backends) > 0
}

// IDs returns the ids of the clusters.
func (ds Deliveries) IDs() []string { return xslices.Map(ds, func(d Delivery) string { return d.ID }) }

// written returns the sorted backends that the route itself names. They stay the same when the destinations of a cluster move.
func (ds Deliveries) written() (backends []string) {
	for _, d := range ds {
		if !d.isToOwnBackends() {
			backends = append(backends, d.ID)
			continue
		}
		for _, address := range d.Route.Spec.Backends {
			backends = append(backends, Destination{Address: address}.Endpoint())
		}
		if d.Route.isReplaced || (d.ref != nil && d.ref.Named) { // a service or a cluster with its id may stand in for them
			backends = append(backends, d.ID)
		}
	}
	return xslices.Distinct(backends)
}

// Listed returns the sorted backends that operators have chosen: those that the route names, and the endpoints that its clusters
// list. The addresses of instances don't count, because a service could otherwise close any backend by announcing its address.
func (ds Deliveries) Listed() []string {
	backends := ds.written()
	for _, d := range ds {
		if d.isNamed() {
			backends = append(backends, d.Cluster.ListedEndpoints()...)
		}
	}
	return xslices.Distinct(backends)
}

// Reached returns the backends that get the requests: for each cluster its id, if it is named, and the endpoints of all its
// destinations, including instances.
func (ds Deliveries) Reached() (backends []string) {
	for _, d := range ds {
		if d.isNamed() {
			backends = append(backends, d.ID)
		}
		backends = append(backends, d.Cluster.Endpoints()...)
	}
	return backends
}

// Reaches reports whether one of some backends gets the requests.
func (ds Deliveries) Reaches(backends []string) bool {
	wanted := make(map[string]bool, len(backends))
	for _, backend := range backends {
		wanted[backend] = true
	}
	return slices.ContainsFunc(ds.Reached(), func(backend string) bool { return wanted[backend] })
}

// Meets reports whether both lists reach one backend.
func (ds Deliveries) Meets(others Deliveries) bool {
	isSameCluster := func(d Delivery) bool { // a cluster may have thousands of destinations
		return slices.ContainsFunc(others, func(other Delivery) bool { return other.ID == d.ID && d.isNamed() && other.isNamed() })
	}
	return slices.ContainsFunc(ds, isSameCluster) || ds.Reaches(others.Reached())
}

func (d Delivery) isNamed() bool { return d.Cluster != nil && d.Cluster.Named }

// Receiving returns Direct deliveries without the parts of a split that get no requests. If no part can get any, it returns all.
// canServe says whether a cluster has a destination for requests, as Cluster.HasDestination does.
func (ds Deliveries) Receiving(canServe func(*Cluster) bool) Deliveries {
	receiving := xslices.Without(ds, func(d Delivery) bool {
		return d.Share != nil && (!d.Share.CanBeChosen() || (d.Share.Optional && !canServe(d.Cluster)))
	})
	if len(receiving) == 0 {
		return ds
	}
	return receiving
}

// ReceiverIDs returns the ids of the clusters that get requests of a route, which may be nil.
func (p *Plan) ReceiverIDs(r *Route) []string {
	return p.Deliveries(r, Direct).Receiving((*Cluster).HasDestination).IDs()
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
	for i := 0; c != nil && i < len(c.Destinations); i++ {
		if c.isListed(i) {
			endpoints = append(endpoints, c.Destinations[i].Endpoint())
		}
	}
	return endpoints
}

// isListed reports whether the destination with an index is neither announced nor discovered.
func (c *Cluster) isListed(i int) bool {
	return c.Discovery == nil && c.Destinations[i].Instance == nil
}
