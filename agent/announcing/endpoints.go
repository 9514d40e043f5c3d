package announcing

import (
	"fmt"
	"slices"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file stores endpoints: the methods and paths that an instance lists in its announcement. The list may be too large for the
// instance's value, so it is stored under separate keys, and the instance has only the list's digest. Instances of a route that
// announce the same list at this node share these keys.

// separateEndpoints replaces the endpoints of the instance by their digest, and checks the sizes of both parts.
func (a *Announcement) separateEndpoints() spec.Faults {
	i := &a.Instance
	fault := func(field, format string, values ...any) spec.Faults {
		return spec.Faults{{Key: string(a.Key), Field: field, Problem: fmt.Sprintf(format, values...)}}
	}
	if i.EndpointsDigest != "" {
		return fault("endpointsDigest", "is set by the agent: send endpoints instead")
	}
	if len(i.Endpoints) > 0 {
		moveAccessToEndpoints(i)
		a.endpoints = spec.Encode(i.Endpoints)
		i.EndpointsDigest = endpoints.Digest(a.endpoints)
	}
	i.Endpoints = nil
	if size := len(a.endpoints); size > spec.MaxValue {
		return fault("endpoints", "list of %d bytes is larger than %d", size, spec.MaxValue)
	}
	if size := len(spec.Encode(i)); size > spec.MaxEphemeralValue {
		return fault("", "value of %d bytes is larger than %d", size, spec.MaxEphemeralValue)
	}
	return nil
}

// moveAccessToEndpoints moves an instance's RequireAuth and Claims to those of its endpoints that are not anonymous. It does so only
// if some endpoint allows anonymous requests, because the route as a whole then can't require a token.
func moveAccessToEndpoints(i *spec.Instance) {
	if !slices.ContainsFunc(i.Endpoints, func(e spec.Endpoint) bool { return e.AllowAnonymous }) {
		return
	}
	for n := range i.Endpoints {
		if e := &i.Endpoints[n]; !e.AllowAnonymous {
			e.RequireAuth, e.Claims = e.RequireAuth || i.RequireAuth, slices.Concat(i.Claims, e.Claims)
		}
	}
	i.RequireAuth, i.Claims = false, nil
}

// storedList is a list of endpoints in the store.
type storedList struct {
	keys   []kv.Key // the keys of the list's parts
	leases int      // the number of leases that use the list
}

func (l *Leases) locationOf(a *Announcement) endpoints.Location {
	return endpoints.Location{Route: a.Route, Digest: a.Instance.EndpointsDigest, Owner: l.o.Node}
}

// storeEndpoints moves the endpoints of an announcement to the store, unless another lease has stored the same list.
// If it succeeds, releaseEndpoints must follow. The caller holds l.mu.
func (l *Leases) storeEndpoints(a *Announcement) error {
	at := l.locationOf(a)
	if at.Digest == "" {
		return nil
	}
	list := l.lists[at]
	if list == nil {
		list = new(storedList)
		for _, part := range at.Split(a.endpoints) {
			if err := l.o.Own.Put(part.Key, part.Value); err != nil {
				_ = l.o.Own.Withdraw(list.keys...) // withdrawing can't fail
				return err
			}
			list.keys = append(list.keys, part.Key)
		}
		l.lists[at] = list
	}
	list.leases++
	a.endpoints = nil
	return nil
}

// releaseEndpoints deletes the endpoints of an announcement if no other lease refers to them. The caller holds l.mu.
func (l *Leases) releaseEndpoints(a *Announcement) {
	at := l.locationOf(a)
	list := l.lists[at]
	if list == nil {
		return
	}
	if list.leases--; list.leases == 0 {
		delete(l.lists, at)
		_ = l.o.Own.Withdraw(list.keys...) // withdrawing can't fail
	}
}
