package instanceservice

import (
	"slices"

	"grapevine/gateway/plan"
)

// This file judges instances by what this node knows. It is the fallback for a cluster in which no gateway answers reports.

// usableInstances returns the ids of a service's instances that can get requests. A node without a gateway knows only what
// they announce.
func (h *Handler) usableInstances(route string) (ids []string) {
	offered, works := h.offeredInstances(route)
	for _, i := range offered {
		if len(works) == 0 || works[i.Instance] {
			ids = append(ids, i.Instance)
		}
	}
	return ids
}

// offeredInstances returns a service's instances that ask for requests. works has what this node's gateway knows, by id.
func (h *Handler) offeredInstances(route string) (offered []Instance, works map[string]bool) {
	works = map[string]bool{}
	if h.Gateway != nil {
		table := h.Gateway.Table()
		cluster, _ := table.Cluster(route)
		allWork := true
		for _, d := range cluster.Destinations {
			works[d.Instance] = d.Health != "unhealthy" && d.Health != "ejected"
			allWork = allWork && works[d.Instance]
		}
		if f := table.Plan().Results.Get(plan.InstancePrefix + route).GetService(); f != nil {
			for _, id := range f.IdleStandbys {
				works[id] = allWork // a failing instance that still asks for requests keeps them from these standbys
			}
		}
	}
	for entry := range h.Store.View().Under(plan.InstancePrefix + route + "/") {
		i := newInstance(entry, nil)
		isOffered := !i.Draining && !i.placeholder && i.Weight > 0 && i.State != "unhealthy"
		if isOffered {
			offered = append(offered, i)
		}
	}
	return offered, works
}

// HasInstanceAt reports whether one of some nodes announces a usable instance of a service. That includes an instance that this
// node doesn't use now, such as a standby or one on another host's loopback address.
func (h *Handler) HasInstanceAt(route string, nodes []string) bool {
	offered, works := h.offeredInstances(route)
	return slices.ContainsFunc(offered, func(i Instance) bool {
		ok, known := works[i.Instance]
		return slices.Contains(nodes, i.OwnerID) && (ok || !known)
	})
}
