//go:build unix

package upgrade

import (
	"slices"
	"strings"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{what: "have a provider without `audience`", needsAction: true, reason: closedHole, matches: refusesAudience},
	{what: "without the tenant's claim", needsAction: true, reason: closedHole, matches: refusesTokenWithoutTenant},
	{what: "adds its own changing header", needsAction: true, reason: closedHole, matches: separatesByUnknownHeader},
	{what: "a response that wasn't stored keeps only its own variant out of the cache", reason: correctedResult, matches: storesOtherVariant},
}

// sendsToken reports whether a request has a token. All of them name an audience.
func sendsToken(r *request) bool {
	scheme, _, _ := strings.Cut(r.header("Authorization"), " ")
	return scheme == "Bearer" || scheme == "DPoP"
}

func refusesAudience(d difference) bool {
	providers, _ := lookUp(d.scenario.all("config"), "auth", "providers").(object)
	lacksAudience := slices.ContainsFunc(sortedNames(providers), func(name string) bool { return lookUp(providers, name, "audience") == nil })
	if !lacksAudience || !sendsToken(d.request) {
		return false
	}
	isRefused := d.after["status"] == "401" && strings.Contains(d.after["header Www-Authenticate"], "must set audience")
	// Where no token is required, an invalid one with the scheme DPoP passes, and identifies nobody.
	isAnonymous := strings.HasPrefix(d.request.header("Authorization"), "DPoP ") && d.after["status"] == d.before["status"] &&
		d.after["backend header X-User-Id"] == "" && d.before["backend header X-User-Id"] != ""
	return isRefused || isAnonymous
}

func refusesTokenWithoutTenant(d difference) bool {
	tenancy := lookUp(d.scenario.all("config"), "tenancy")
	if tenancy == nil || lookUp(tenancy, "override") == "allowlist" || !sendsToken(d.request) {
		return false
	}
	claim, isNamed := lookUp(tenancy, "claim").(string)
	hasClaim := isNamed && strings.Contains(withoutChance(d.request.header("Authorization")), `"`+claim+`":`)
	return !hasClaim && d.after["status"] == "403" && d.after["error"] == "tenant-override-forbidden"
}

// unknownHeaders are those of the requests that the cache doesn't know.
var unknownHeaders = []string{answerHeader, "X-A", "X_A", "Proxy", "Ssl-Client-Verify", "Access-Control-Request-Method"}

func separatesByUnknownHeader(d difference) bool {
	earlier, wasCached := d.cachedFrom(d.before)
	if !wasCached || strings.Contains(d.before["header Cache-Control"], "max-age") {
		return false
	}
	return slices.ContainsFunc(unknownHeaders, func(name string) bool { return earlier.header(name) != d.request.header(name) })
}

func storesOtherVariant(d difference) bool {
	const status = "header Cache-Status"
	isNewlyStored := slices.Equal(d.aspects(), []string{status}) && d.before[status] == `["grapevine; fwd=miss"]` &&
		d.after[status] == `["grapevine; fwd=miss; stored"]`
	if !isNewlyStored || !strings.Contains(d.after["header Cache-Control"], "max-age") {
		return false
	}
	return slices.ContainsFunc(d.scenario.requests, func(other request) bool {
		return other.uri == d.request.uri && other.header(answerHeader) != d.request.header(answerHeader)
	})
}
