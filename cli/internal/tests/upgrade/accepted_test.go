//go:build unix

package upgrade

import (
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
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
}
