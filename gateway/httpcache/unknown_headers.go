package httpcache

import (
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
)

// A backend that gives a response no lifetime may not expect a cache, and so may omit Vary. If it recognizes users by a header
// such as Remote-User, one user's response would be served to all. So such a response implicitly varies by every request header
// that is not known to be impersonal. A URL gets these variants only once a request for it has had such a header.

// unknownVary stands for all unknown headers in entry.vary. No header can have this name.
const unknownVary = " unknown"

// impersonal lists headers that don't identify a user, in addition to those in aboutTheRequest. It must not match the headers in
// which proxies name a user, such as Cf-Access-*, CloudFront-Viewer-Cert-* and X-Amzn-Oidc-*.
var impersonal = identity.NewNames(
	// Clients
	"User-Agent", "Sec-CH-*", "Sec-GPC", "Sec-Purpose", "Purpose", "DNT", "Save-Data", "TE", "Connection", "Host",
	// The gateway and other proxies
	headers.Correlation, headers.Attempt, "X-Real-Ip", "Via", "CDN-Loop", "True-Client-IP", "X-Request-Start", "X-Envoy-External-Address",
	// Cloudflare
	"CF-Ray", "CF-Connecting-IP*", "CF-IP*", "CF-Visitor", "CF-Region*", "CF-Postal-Code", "CF-Metro-Code", "CF-Timezone",
	// AWS
	"X-Amz-Cf-Id", "CloudFront-Forwarded-Proto", "CloudFront-Is-*", "CloudFront-Viewer-Address", "CloudFront-Viewer-ASN",
	"CloudFront-Viewer-City", "CloudFront-Viewer-Country*", "CloudFront-Viewer-Latitude", "CloudFront-Viewer-Longitude",
	"CloudFront-Viewer-Metro-Code", "CloudFront-Viewer-Postal-Code", "CloudFront-Viewer-Time-Zone", "CloudFront-Viewer-Header-*",
	"CloudFront-Viewer-Http-Version", "CloudFront-Viewer-JA*", "CloudFront-Viewer-TLS",
	// Fastly
	"Fastly-Client", "Fastly-Client-IP", "Fastly-FF", "Fastly-SSL", "Fastly-Orig-Accept-Encoding", "X-Timer", "X-Varnish",
	// Google Cloud and Azure
	"X-Cloud-Trace-Context", "X-Azure-Ref", "X-Azure-ClientIP", "X-Azure-SocketIP",
	// Tracers
	"Baggage", "Sentry-Trace", "X-Datadog-*", "Newrelic",
)

// requestIDs are the last words in the names of headers with which proxies identify a request.
var requestIDs = [...]string{"request-id", "trace-id", "log-id", "requestid", "traceid", "logid"}

// isRequestID reports whether a header's name ends in one of requestIDs, as whole words: X-Log-Id does, and X-Blog-Id doesn't.
func isRequestID(name []byte) bool {
	for _, words := range requestIDs {
		start := len(name) - len(words)
		beginsWord := start == 0 || (start > 0 && name[start-1] == '-')
		if beginsWord && exchange.EqualName(name[start:], words) {
			return true
		}
	}
	return false
}

// isUnknown reports whether a backend may recognize callers by a header that the cache doesn't consider otherwise.
func (r *request) isUnknown(name []byte) bool {
	if aboutTheRequest.Has(name) || redirecting.Has(name) || impersonal.Has(name) || isRequestID(name) {
		return false
	}
	p := r.policy
	isInKey := exchange.EqualName(name, p.TenantHeader)
	// A proof and the signed identity differ in each request, and the caller's token is in the key where it matters.
	isOfCaller := r.who >= identified && (exchange.EqualName(name, "DPoP") || exchange.EqualName(name, spec.IdentityHeader))
	return !isInKey && !isOfCaller && !p.IdentityHeaders.Has(name)
}

func (r *request) hasUnknown() bool {
	return slices.ContainsFunc(r.forwarded, func(f exchange.Field) bool { return r.isUnknown(f.Name) })
}

func (e *entry) variesByUnknown() bool { return slices.Contains(e.vary, unknownVary) }
