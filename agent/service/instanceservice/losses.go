package instanceservice

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Removal describes the instances that are to go.
type Removal struct {
	// Leaves reports whether an instance goes. It may be draining already.
	Leaves func(service, instance string) bool
	// Stays reports whether the gateway and the instances of a node stay. Nil: all do.
	Stays func(node string) bool
	// Done means that the instances are out already, so that they may have lost the election for that reason.
	Done bool
}

func (r Removal) stays(node string) bool { return r.Stays == nil || r.Stays(node) }

// removalOf returns the removal of some instances of a service, on nodes that stay.
func removalOf(instances ...string) Removal {
	return Removal{Leaves: func(_, id string) bool { return slices.Contains(instances, id) }}
}

// Losses describes the requests to a service that a gateway can serve now, but not after the removal.
func (all Reports) Losses(service string, r Removal) []string {
	return r.losses(service, all.sightings(service))
}

// lastUsable returns the ids of the instances of a service that get requests, some of which no other instance could serve.
func (all Reports) lastUsable(service string) (ids []string) {
	seen := all.sightings(service)
	inUse := xslices.Without(seen, func(s sighting) bool { return s.Out != "" })
	for _, id := range xslices.Distinct(xslices.Map(inUse, func(s sighting) string { return s.ID })) {
		if len(removalOf(id).losses(service, seen)) > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

func (r Removal) losses(service string, seen []sighting) (losses []string) {
	found := map[string]bool{}
	for _, leaving := range seen {
		serves := leaving.Down == "" && leaving.service.Idle == ""
		if !serves || !r.Leaves(service, leaving.ID) {
			continue
		}
		others := r.alternatives(leaving, seen)
		if r.isIdleStandby(leaving, others) {
			continue
		}
		working, why := r.working(leaving, others)
		if what, lost := uncovered(leaving, working); lost && !found[what] {
			found[what] = true
			losses = append(losses, service+what+why)
		}
	}
	return losses
}

// alternatives returns the instances that remain for the clients of a leaving one. The clients of a gateway that stays remain
// there. Those of a gateway that leaves move to any other one.
func (r Removal) alternatives(leaving sighting, seen []sighting) (others []sighting) {
	clientsMove := !r.stays(leaving.gateway.Node)
	for _, s := range seen {
		getsClients := s.gateway == leaving.gateway || clientsMove
		if getsClients && r.stays(s.gateway.Node) && !r.Leaves(s.service.ID, s.ID) {
			others = append(others, s)
		}
	}
	return others
}

// isIdleStandby reports whether a leaving instance serves nothing, because an elected one works and stays.
func (r Removal) isIdleStandby(leaving sighting, others []sighting) bool {
	isElected := func(s sighting) bool { return !s.Standby && s.isUsable() && r.stays(s.Owner) }
	return leaving.Standby && !r.Done && slices.ContainsFunc(others, isElected)
}

// working returns those of the others that can take requests from a leaving instance. why explains the first one that can't.
func (r Removal) working(leaving sighting, others []sighting) (working []sighting, why string) {
	for _, s := range others {
		problem := cmp.Or(s.Out, s.Down)
		if leaving.Failing == "" { // if both fail, the cause is elsewhere
			problem = cmp.Or(problem, s.Failing)
		}
		if !r.stays(s.Owner) {
			problem = cmp.Or(problem, "its node is drained, or doesn't answer")
		}
		if problem == "" {
			working = append(working, s)
		} else if why == "" {
			why = fmt.Sprintf(" (%s, for gateway %s: %s)", s.ID, s.gateway.Name, problem)
		}
	}
	return working, why
}

// uncovered names requests that an instance serves, but none of the others. The name is empty if that concerns all requests.
func uncovered(own sighting, others []sighting) (what string, lost bool) {
	narrowOthers := func(fits func(sighting) bool) bool {
		others = xslices.Without(others, func(s sighting) bool { return !fits(s) })
		return len(others) == 0
	}
	switch {
	case len(others) == 0:
		return "", true
	case narrowOthers(func(s sighting) bool {
		return s.Version == own.Version || own.Version == "" && own.service.DefaultVersion == ""
	}):
		return " with the version " + cmp.Or(own.Version, `""`), own.Version != "" // nobody can ask for the empty version
	case narrowOthers(func(s sighting) bool { return s.Path.Template().Shape() == own.Path.Template().Shape() }):
		return " with the path " + string(own.Path), true
	case narrowOthers(func(s sighting) bool { return hasHosts(s.Hosts, own.Hosts) }):
		return " for " + cmp.Or(strings.Join(xslices.Strings(own.Hosts), " and "), "all hosts"), true
	case narrowOthers(func(s sighting) bool { return own.NeedsToken || !s.NeedsToken }):
		return " for clients without a token", true
	case slices.ContainsFunc(others, func(s sighting) bool { return s.Endpoints == nil }):
		return "", false
	case own.Endpoints == nil:
		return " for unlisted endpoints", true
	}
	for _, shape := range slices.Sorted(maps.Keys(own.Endpoints)) {
		if !slices.ContainsFunc(others, func(s sighting) bool { return s.Endpoints[shape] != "" }) {
			return " with the endpoint " + own.Endpoints[shape], true
		}
	}
	return "", false
}

// hasHosts reports whether a list includes the wanted hosts. An empty list means all hosts.
func hasHosts(list, wanted []spec.Host) bool {
	return len(list) == 0 || len(wanted) > 0 && !slices.ContainsFunc(wanted, func(h spec.Host) bool { return !slices.Contains(list, h) })
}

// Backends returns the configured backends that any gateway has found.
func (all Reports) Backends() (found []gateway.HostBackend) {
	for _, g := range all.Gateways {
		found = append(found, g.Backends...)
	}
	slices.SortFunc(found, func(a, b gateway.HostBackend) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Cluster, b.Cluster))
	})
	return slices.Compact(found)
}
