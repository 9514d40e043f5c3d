//go:build unix

package upgrade

import (
	"regexp"
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{what: "have a route that takes over from an announced service", needsAction: true, reason: closedHole, matches: keepsRestrictedServiceWhileItLingers},
	{what: "letting them lose the election", needsAction: true, reason: correctedResult, matches: otherDefinitionStandsIn},
	{what: "while a file has a cluster with its id", needsAction: true, reason: correctedResult, matches: fileTakesOverFromDrainedService},
}

func otherDefinitionStandsIn(d difference) bool {
	return d.before["error"] == "no-healthy-destination" && d.mayReach(func(elected object) bool {
		return d.mayReach(func(other object) bool {
			hasAnswered := other["address"] == d.scenario.backends[d.after["servers"]]
			return hasAnswered && other["routeId"] == elected["routeId"] && other["instanceId"] != elected["instanceId"]
		})
	})
}

// Only the service auth has the id of a file's cluster.
func fileTakesOverFromDrainedService(d difference) bool {
	return d.before["error"] == "no-destination" && d.after["servers"] == "auth" && d.mayReach(func(service object) bool {
		return service["routeId"] == "auth" && service["status"] == "draining"
	})
}

func keepsRestrictedServiceWhileItLingers(d difference) bool {
	isRestricted := d.mayReach(func(route object) bool {
		return route["instanceId"] != nil && restriction.MatchString(compact(route))
	})
	isRefused := slices.Contains([]string{"401", "403", "503"}, d.after["status"]) && d.after["backend request"] == ""
	return d.request.late && isRestricted && isRefused
}

var restriction = regexp.MustCompile(`"claims":|"requireAuth":true`)

// mayReach reports whether the request's path is that of a route or service for which holds returns true.
func (d difference) mayReach(holds func(route object) bool) bool {
	return slices.ContainsFunc(d.scenario.targets, func(to target) bool {
		literal, _, _ := strings.Cut(to.path, "/{")
		return strings.Contains(d.request.uri, literal) && holds(to.source)
	})
}
