//go:build unix

package upgrade

import (
	"regexp"
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{"have a route that takes over from an announced service", closedHole, keepsRestrictedServiceWhileItLingers},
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
