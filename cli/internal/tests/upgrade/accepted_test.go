//go:build unix

package upgrade

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{
		what: "have a route with a check, or one that responds with 401 or 403", needsAction: true, reason: closedHole,
		matches: func(d difference) bool {
			isRefused := slices.Contains([]string{"302", "400", "401", "403", "404"}, d.after["status"])
			hasPassedCheck := d.before["status"] == d.after["status"] && strings.HasSuffix(d.after["servers"], d.before["servers"])
			return (isRefused || hasPassedCheck) && (d.hasOtherGuard() || (d.after["error"] == "no-route" && d.hasTranslatedGuard()))
		},
	},
}

// hasOtherGuard reports whether a route with a check has the request's path, beside the route for which the request was made.
func (d difference) hasOtherGuard() bool {
	sent, _ := url.PathUnescape(d.request.uri) // an invalid path reaches no route
	paths := strings.ToLower(sent + " " + d.before["backend request"])
	for _, value := range d.scenario.all("routes") {
		route := value.(object)
		hasField := func(name string) bool { return route[name] != nil }
		hasCheck := slices.ContainsFunc([]string{"credentials", "forwardAuth", "requireAuth", "auth", "clientCertificate", "ipAllowList", "clients", "listeners"}, hasField)
		literal, _, _ := strings.Cut(routeTarget(route).path, "/{")
		removed, _ := route["pathRemovePrefix"].(string)
		forwarded := strings.TrimPrefix(literal, removed)
		hasPath := strings.Contains(paths, strings.TrimSuffix(literal, "/")) || (len(forwarded) > 1 && strings.Contains(paths, forwarded))
		for _, field := range []string{"static", "staticFirst"} {
			files, _ := route[field].(object)
			name := fmt.Sprint(cmp.Or(files["directory"], files["file"]))
			hasFile := strings.Contains(paths, "/"+path.Base(literal)) || strings.Contains(paths, "/"+path.Base(name))
			if hasCheck && files != nil && hasFile {
				return true
			}
		}
		if hasCheck && hasPath && compact(route) != compact(d.request.target.source) {
			return true
		}
	}
	return false
}

// hasTranslatedGuard reports whether a manifest has given a route with a check. Its translation is in a file, so that route protects its path.
func (d difference) hasTranslatedGuard() bool {
	translation, err := os.ReadFile(filepath.Join(d.scenario.dir, translationFile))
	return err == nil && regexp.MustCompile(`(credentials|forwardAuth|ipAllowList|clientCertificate):`).Match(translation)
}
