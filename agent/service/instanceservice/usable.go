package instanceservice

import (
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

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

// noOtherInstance returns a notice if no other instance can take the requests of the one at key. Call it after the change, so
// that it sees a concurrent one. undo is a subcommand of agent instances, with %s for the instance.
func (h *Handler) noOtherInstance(c *operation.Call, key kv.Key, undo string) []spec.Fault {
	name := strings.TrimPrefix(string(key), plan.InstancePrefix)
	route, instance, _ := strings.Cut(name, "/")
	reports := h.Reporter.Ask(c.R.Context(), Question{Services: []string{route}})
	losses := reports.Losses(route, Removal{Leaves: func(_, id string) bool { return id == instance }, Done: true})
	if len(reports.Gateways) == 0 && !slices.ContainsFunc(h.usableInstances(route), func(id string) bool { return id != instance }) {
		losses = []string{route}
	}
	if len(losses) == 0 {
		return nil
	}
	text := "there is no other usable instance of " + strings.Join(losses, ", ") + ", so its requests can fail; start one, or undo this with agent instances "
	return []spec.Fault{{Key: string(key), Problem: text + strings.Replace(undo, "%s", name, 1)}}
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
