package instanceservice

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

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
	// ToleratesErrors lets an instance count that only answers with errors.
	ToleratesErrors bool
}

// Losses describes the requests to a service that a gateway can serve now, but not after the removal.
func (all Reports) Losses(service string, r Removal) (losses []string) {
	stays := func(node string) bool { return r.Stays == nil || r.Stays(node) }
	seen := all.sightings(service)
	found := map[string]bool{}
	for _, leaving := range seen {
		if !r.Leaves(service, leaving.ID) || leaving.Down != "" || leaving.service.Idle != "" {
			continue
		}
		var others []sighting
		why, isReplaced := "", false
		for _, s := range seen {
			// The clients of a gateway that leaves move to any other one.
			if r.Leaves(service, s.ID) || !stays(s.gateway.Node) || stays(leaving.gateway.Node) && s.gateway != leaving.gateway {
				continue
			}
			isReplaced = isReplaced || leaving.Standby && !r.Done && !s.Standby && s.isUsable() && stays(s.Owner)
			problem := cmp.Or(s.Out, s.Down)
			if !r.ToleratesErrors && leaving.Failing == "" { // if both fail, the cause is elsewhere
				problem = cmp.Or(problem, s.Failing)
			}
			if !stays(s.Owner) {
				problem = cmp.Or(problem, "its node is drained, or doesn't answer")
			}
			if problem == "" {
				others = append(others, s)
			} else if why == "" {
				why = fmt.Sprintf(" (%s, for gateway %s: %s)", s.ID, s.gateway.Name, problem)
			}
		}
		if what, lost := uncovered(leaving, others); lost && !isReplaced && !found[what] {
			found[what] = true
			losses = append(losses, service+what+why)
		}
	}
	return losses
}

// uncovered names requests that an instance serves, but none of the others. The name is empty if that concerns all requests.
func uncovered(own sighting, others []sighting) (what string, lost bool) {
	narrow := func(fits func(sighting) bool) bool {
		others = xslices.Without(others, func(s sighting) bool { return !fits(s) })
		return len(others) == 0
	}
	switch {
	case len(others) == 0:
		return "", true
	case narrow(func(s sighting) bool {
		return s.Version == own.Version || own.Version == "" && own.service.DefaultVersion == ""
	}):
		return " with the version " + cmp.Or(own.Version, `""`), own.Version != "" // nobody can ask for the empty version
	case narrow(func(s sighting) bool { return s.Path.Template().Shape() == own.Path.Template().Shape() }):
		return " with the path " + string(own.Path), true
	case narrow(func(s sighting) bool { return hasHosts(s.Hosts, own.Hosts) }):
		return " for " + cmp.Or(strings.Join(xslices.Strings(own.Hosts), " and "), "all hosts"), true
	case narrow(func(s sighting) bool { return own.NeedsToken || !s.NeedsToken }):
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
func (all Reports) Backends() (found []string) {
	for _, g := range all.Gateways {
		found = append(found, g.Backends...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}
