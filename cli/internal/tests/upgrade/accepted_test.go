//go:build unix

package upgrade

import (
	"fmt"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{what: "responds with a fixed error", needsAction: true, reason: closedHole, matches: keepsPrivatePath},
}

// keepsPrivatePath matches a new 404 for a path that has both a fixed error and a route on other listeners.
func keepsPrivatePath(d difference) bool {
	hasError, isPrivate := false, false
	for _, value := range d.scenario.all("routes") {
		route, _ := value.(object)
		start, _, _ := strings.Cut(routeTarget(route).path, "/{")
		if !strings.HasPrefix(strings.ToLower(d.request.uri), start) {
			continue
		}
		respond, _ := route["respond"].(object)
		hasError = hasError || strings.HasPrefix(fmt.Sprint(respond["status"]), "4")
		if listeners := route["listeners"]; listeners != nil {
			isPrivate = isPrivate || !strings.Contains(fmt.Sprint(listeners), d.request.listener)
		}
	}
	isNew404 := d.before["status"] != "404" && d.after["status"] == "404"
	return isNew404 && hasError && isPrivate
}
