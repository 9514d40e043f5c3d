//go:build unix

package upgrade

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{
		what: "have an open route inside a protected one", needsAction: true, reason: closedHole,
		matches: func(d difference) bool {
			isRefused := slices.Contains([]string{"302", "401", "403", "404"}, d.after["status"])
			hasPassedCheck := d.before["status"] == d.after["status"] && d.before["servers"] == d.after["servers"]
			return (isRefused || hasPassedCheck) && d.hasOtherGuard()
		},
	},
	{
		what: "behind a proxy that is not in `trustedProxies`", needsAction: true, reason: closedHole,
		matches: func(d difference) bool {
			forwardsPublic := slices.ContainsFunc([]string{"X-Forwarded-For", "X-Real-IP", "Forwarded"}, func(name string) bool {
				return strings.Contains(d.request.header(name), "192.0.2.")
			})
			isRefused := d.after["status"] == "403" && d.before["error"] != "client-not-allowed"
			routes := compact(d.request.target.source) + compact(d.scenario.all("routes")) // the former may be from appsettings.json
			hasClients := strings.Contains(routes, `"clients"`)                            // another route may get the request
			return forwardsPublic && (isRefused || hasClients)
		},
	},
	{
		what: "replaces only some clusters of a `split`", needsAction: true, reason: closedHole,
		matches: func(d difference) bool {
			for id, tenant := range d.scenario.all("tenants") {
				replaced, _ := tenant.(object)["clusters"].(object)
				replacesSome := (replaced["one"] == nil) != (replaced["two"] == nil)
				wasServed := d.before["backend header X-Tenant-Id"] == fmt.Sprintf("[%q]", id)
				isElsewhere := d.before["servers"] != d.after["servers"] || d.before["status"] != d.after["status"]
				if replacesSome && wasServed && isElsewhere && strings.Contains(compact(d.scenario.all("routes")), `"split"`) {
					return true
				}
			}
			return false
		},
	},
	{
		what: "to take a service's old host or path out of use", needsAction: true, reason: correctedResult,
		matches: difference.isForOneOfTwoDefinitions,
	},
}

// isForOneOfTwoDefinitions reports whether the request has the path of an instance, and another instance of that service lacks the
// path or has other hosts.
func (d difference) isForOneOfTwoDefinitions() bool {
	sent, _ := url.PathUnescape(d.request.uri) // an invalid path reaches no route
	hasPath := func(instance object) bool {
		return strings.Contains(sent, strings.TrimSuffix(instance["path"].(string), "/{**rest}"))
	}
	for _, own := range d.scenario.announcements {
		lacksRequest := func(other object) bool {
			return other["routeId"] == own["routeId"] && (!hasPath(other) || compact(other["hosts"]) != compact(own["hosts"]))
		}
		if !d.request.late && hasPath(own) && slices.ContainsFunc(d.scenario.announcements, lacksRequest) {
			return true
		}
	}
	return false
}

// hasOtherGuard reports whether a route with a check has the path of the request, although another one may get the request: the one
// that it is meant for, or one with the same path.
func (d difference) hasOtherGuard() bool {
	sent, _ := url.PathUnescape(d.request.uri) // an invalid path reaches no route
	paths := strings.ToLower(sent + " " + d.before["backend request"])
	for _, value := range d.scenario.all("routes") {
		route := value.(object)
		hasField := func(name string) bool { return route[name] != nil }
		hasCheck := slices.ContainsFunc([]string{"credentials", "forwardAuth", "requireAuth", "auth", "clientCertificate", "ipAllowList", "clients"}, hasField)
		literal, _, _ := strings.Cut(routeTarget(route).path, "/{")
		removed, _ := route["pathRemovePrefix"].(string)
		forwarded := strings.TrimPrefix(literal, removed)
		hasPath := strings.Contains(paths, strings.TrimSuffix(literal, "/")) || (len(forwarded) > 1 && strings.Contains(paths, forwarded))
		if hasCheck && hasPath && (compact(route) != compact(d.request.target.source) || d.hasTwin(route)) {
			return true
		}
	}
	return false
}

// hasTwin reports whether another route has the same path template as a route.
func (d difference) hasTwin(route object) bool {
	for _, value := range d.scenario.all("routes") {
		if other := value.(object); route["path"] != nil && other["path"] == route["path"] && compact(other) != compact(route) {
			return true
		}
	}
	return false
}
