//go:build unix

package upgrade

import (
	"fmt"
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
}
