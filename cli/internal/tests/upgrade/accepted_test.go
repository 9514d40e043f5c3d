//go:build unix

package upgrade

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{"cache a route that adds `Authorization`", closedHole, stopsSharingWithCookies},
	{"have an Ingress whose path is no valid expression", correctedResult, reopensHostWithLiteralPath},
	{"serve files below the path of a service", correctedResult, servesFilesWithoutInstances},
	{"have a provider with `allowUncheckedBinding`", correctedResult, checksTokensWithSchemeDPoP},
	{"have an Ingress that restricts access", closedHole, readsPathLiterallyBesideRestriction},
	{"have `sendFile` on a route whose cluster", closedHole, refusesFileOfReplacedBackend},
	{"have [quotas]", correctedResult, advisesAgainstRetries},
	{"have [quotas]", correctedResult, countsRequestOfAnnouncedRoute},
	{"set `static.cacheControl`", correctedResult, treatsNamedIndexAsPage},
	{"name one [policy]", correctedResult, countsOnceInAPolicy},
}

// countsOnceInAPolicy also holds on other routes with that policy, because they share its counts.
func countsOnceInAPolicy(d difference) bool {
	wasRefused := d.before["status"] == "429"
	if !wasRefused && !slices.Equal(d.aspects(), []string{"header Ratelimit"}) {
		return false
	}
	beforeRoutes := compact(d.scenario.all("config")["edge"]) + compact(d.scenario.all("listeners")) + compact(d.scenario.all("tenants"))
	return slices.ContainsFunc(d.scenario.targets, func(to target) bool {
		first, _ := lookUp(to.source, "limits", "rate").(string)
		second, _ := lookUp(to.source, "limits", "secondRate").(string)
		return slices.ContainsFunc([]string{first, second}, func(name string) bool {
			isTwice := first == second || strings.Contains(beforeRoutes, `"rate":`+strconv.Quote(name))
			return name != "" && isTwice && strings.Contains(d.before["header Ratelimit"], `\"`+name+`\"`)
		})
	})
}

func treatsNamedIndexAsPage(d difference) bool {
	const header = "header Cache-Control"
	restored := maps.Clone(d.after)
	restored[header] = d.before[header]
	return maps.Equal(restored, d.before) && d.mayReach(func(route object) bool {
		return slices.ContainsFunc([]string{"static", "staticFirst"}, func(field string) bool {
			index, _ := lookUp(route, field, "index").(string)
			return index != "" && lookUp(route, field, "cacheControl") != nil && strings.Contains(d.request.uri, index)
		})
	})
}

func countsRequestOfAnnouncedRoute(d difference) bool {
	const header = "header Ratelimit-Policy"
	isAnnounced := d.mayReach(func(route object) bool { return route["instanceId"] != nil })
	hasQuota := strings.Contains(d.after[header], "/month") || strings.Contains(d.after[header], "/day")
	return isAnnounced && hasQuota && d.before[header] == "" && d.after["status"] == "429"
}

func advisesAgainstRetries(d difference) bool {
	const header = "header X-Should-Retry"
	others := maps.Clone(d.after)
	delete(others, header)
	return d.after["status"] == "429" && d.after[header] != "" && maps.Equal(others, d.before)
}

func stopsSharingWithCookies(d difference) bool {
	status := d.before["header Cache-Status"]
	wasShared := status == "hit" || strings.Contains(status, "stored")
	isForwarded := d.after["answer to"] == d.request.header(numberHeader) && !strings.Contains(d.after["header Cache-Status"], "stored")
	hasCookie := d.after["backend header Cookie"] != ""
	return wasShared && isForwarded && hasCookie && d.mayReach(func(route object) bool {
		return route["cache"] != nil && addsCredential(d.scenario, route)
	})
}

func addsCredential(s *scenario, route object) bool {
	identity := compact(s.all("config")["identity"])
	for _, change := range []string{"set", "append"} {
		added, _ := lookUp(route, "transforms", "request", change).(object)
		for name := range added {
			name = strings.ReplaceAll(name, "_", "-")
			isBuiltIn := slices.Contains([]string{"Authorization", "X-API-Key", "X-User-Id", "X-Tenant-Id"}, name)
			if isBuiltIn || strings.Contains(strings.ReplaceAll(identity, "_", "-"), strconv.Quote(name)) {
				return true
			}
		}
	}
	return false
}

// borrowingIngresses returns the Ingresses of the request's host whose paths are expressions only because of another.
func borrowingIngresses(d difference) (borrowing []object) {
	all := d.ingresses()
	for _, ingress := range all {
		annotations := child(ingress, "metadata", "annotations")
		target := annotations[annotationPrefix+"rewrite-target"]
		rewrites := target != nil && target != ingressPath(ingress)["path"]
		asks := rewrites || annotations[annotationPrefix+"use-regex"] == "true"
		if !asks || annotations[annotationPrefix+"canary"] != nil {
			borrowing = append(borrowing, ingress)
		}
	}
	if len(borrowing) == len(all) {
		return nil
	}
	return borrowing
}

func reopensHostWithLiteralPath(d difference) bool {
	hasInvalidPath := slices.ContainsFunc(borrowingIngresses(d), func(ingress object) bool {
		_, err := regexp.Compile(ingressPath(ingress)["path"].(string))
		return err != nil
	})
	wasClosed := d.before["status"] == "503" && d.before["servers"] == ""
	// If all routes need a token, the closed one shows only by its id in the realm.
	wasRefused := strings.Contains(d.before["header Www-Authenticate"], `Bearer realm=\"k8s.ing`)
	// The gateway answered these paths itself while their route was closed.
	wasProbe := d.before["servers"] == "" && regexp.MustCompile(`^/(health|ready|alive)\b`).MatchString(d.request.uri)
	return hasInvalidPath && (wasClosed || wasRefused || wasProbe)
}

// restricting matches the annotations that restrict access to an Ingress, or close it if they are invalid.
var restricting = regexp.MustCompile(`source-range|/auth-|snippet|/limit-|ssl-|modsecurity|body-size|FCGI|-redirect`)

func readsPathLiterallyBesideRestriction(d difference) bool {
	hasRestriction := slices.ContainsFunc(d.ingresses(), func(ingress object) bool {
		return restricting.MatchString(compact(ingress["metadata"]))
	})
	requested, _, _ := strings.Cut(d.request.uri, "?")
	return hasRestriction && slices.ContainsFunc(borrowingIngresses(d), func(ingress object) bool {
		entry := ingressPath(ingress)
		written := entry["path"].(string)
		literal := regexp.QuoteMeta(written)
		if entry["pathType"] == "Prefix" || strings.HasSuffix(written, "/") {
			literal = strings.TrimRight(literal, "/") + "(/|$)"
		}
		return beginsWith(requested, "(?i)"+written) != beginsWith(requested, literal)
	})
}

func beginsWith(path, expression string) bool {
	matches, err := regexp.MatchString("^(?:"+expression+")", path)
	return err == nil && matches
}

func refusesFileOfReplacedBackend(d difference) bool {
	sendsFiles := d.mayReach(func(route object) bool { return route["sendFile"] != nil })
	isReplaceable := d.mayReach(func(route object) bool {
		return route["cluster"] != nil || route["split"] != nil || route["instanceId"] != nil
	})
	hasSameBackend := d.after["backend request"] != "" && d.before["servers"] == d.after["servers"]
	wasSent := d.before["header Last-Modified"] != "" // only files have it
	return sendsFiles && isReplaceable && hasSameBackend && wasSent && d.after["status"] == "404"
}

func servesFilesWithoutInstances(d difference) bool {
	isGone := d.request.late || d.mayReach(d.scenario.isDisplaced)
	isRead := d.request.method == "GET" || d.request.method == "HEAD"
	hadEndpoints := d.mayReach(func(route object) bool { return route["endpoints"] != nil })
	hasFiles := d.mayReach(func(route object) bool { return route["static"] != nil })
	wasRefused := slices.Contains([]string{"401", "403", "503"}, d.before["status"])
	reachesBackend := d.before["backend request"] != "" || d.after["backend request"] != ""
	return isGone && isRead && hadEndpoints && hasFiles && wasRefused && !reachesBackend
}

func checksTokensWithSchemeDPoP(d difference) bool {
	isAllowed := strings.Contains(compact(d.scenario.all("config")["auth"]), `"allowUncheckedBinding":true`)
	hasScheme := strings.HasPrefix(d.request.header("Authorization"), "DPoP ")
	wasIgnored := d.before["error"] != "token-invalid"
	return isAllowed && hasScheme && wasIgnored
}
