package failure

import (
	"cmp"
	"strings"
)

// The keys of the objects that serve a request, for exchange.DryRun.GovernedBy.
const (
	InRoute   = " in gateway/routes/{route}"
	InCluster = " in gateway/clusters/{cluster}"
	InTenant  = " in gateway/tenants/{tenant}"
)

// Endpoints is the setting for requests that match no announced endpoint.
const Endpoints = "endpoints in the announcements of route {route}"

const (
	inProvider = " of the provider in gateway/config/auth"
	inTimeouts = " in gateway/config/timeouts"
	inHTTPS    = " in gateway/config/https"
	// client is for requests that are wrong whatever the configuration is.
	client = "none; the client must send a different request"
)

// settings names the settings that govern each error code. The codes of invalid HTTP have none, except for those here.
var settings = map[string]string{
	"bad_path":         "pathPolicy" + InRoute,
	"ambiguous_header": "headers" + InRoute,
	"ambiguous_query":  "query and transforms.query" + InRoute,
	"no_route":         "hosts, path and the conditions in gateway/routes/",
	"no_endpoint":      Endpoints,
	"loop_detected":    "backends" + InRoute,

	"method_not_allowed": "methods" + InRoute,
	"route_quarantined":  "gateway/routes/{route}; agent status lists its faults",
	"not_ready":          "require in gateway/config/ready",
	"internal_error":     "none; the log has the details",
	"maintenance":        "gateway/maintenance or gateway/maintenance/{cluster}; agent maintenance off ends it",
	"fault_injected":     "fault" + InRoute,

	"credentials_missing":   "credentials" + InRoute,
	"credentials_ambiguous": "credentials" + InRoute,
	"credentials_wrong":     "keys, password and enabled in gateway/consumers/",
	"consumer_not_allowed":  "routes in gateway/consumers/",
	"too_many_passwords":    "trustedProxies in gateway/config/headers, if a proxy hides the clients' addresses",

	"login_required":       "auth.login" + InRoute,
	"login_expired":        "login.domain and login.callbackPath" + inProvider,
	"login_denied":         "the user's access to the application, at the provider",
	"login_failed":         "login.clientId and login.clientSecret" + inProvider,
	"login_unavailable":    "authority and login" + inProvider + "; agent doctor tries them",
	"logout_refused":       "login.logoutPath" + inProvider,
	"logout_token_invalid": "authority and login.clientId" + inProvider,
	"session_too_large":    "login.claims" + inProvider,

	"authorization_ambiguous": "auth.tokenQuery" + InRoute,
	"token_missing":           "requireAuth and auth" + InRoute + ", or mode" + inProvider,
	"token_invalid":           "issuers, audience, algorithms and clockSkew" + inProvider,
	"claim_missing":           "auth.claims" + InRoute + ", or the claims that its instances announce",
	"token_key_unknown":       "authority" + inProvider,
	"token_keys_unavailable":  "authority and ca" + inProvider + "; agent doctor tries them",
	"introspection_failed":    "introspection" + inProvider + "; agent doctor tries it",
	"forward_auth_failed":     "forwardAuth" + InRoute,

	"tenant_missing":            "requireTenant" + InRoute + ", or required and resolvers in gateway/config/tenancy",
	"tenant_unknown":            "gateway/tenants/, and acceptUnknown in gateway/config/tenancy",
	"tenant_disabled":           "enabled" + InTenant,
	"tenant_override_forbidden": "override, adminClaim and allowedClaim in gateway/config/tenancy",
	"tenant_quarantined":        "gateway/tenants/ or gateway/config/tenancy; agent status lists their faults",

	"client_not_allowed":          "ipAllowList and ipDenyList" + InRoute + " and in gateway/config/access; behind a proxy, trustedProxies in gateway/config/headers",
	"client_certificate_required": "clientCertificates.allowPlainHttp" + inHTTPS,
	"misdirected_request":         "clientCertificates" + inHTTPS,
	"http1_required":              "http2" + inHTTPS,
	"origin_not_allowed":          "cors.origins" + InRoute + ", or origins in gateway/config/cors",

	"file_not_found":        "static" + InRoute,
	"file_unavailable":      "static" + InRoute + ", and the process's limit on open files",
	"precondition_failed":   client,
	"range_not_satisfiable": client,

	"request_timeout":      "clientHead and clientBody" + inTimeouts,
	"head_too_large":       "maxHeadBytes" + inTimeouts,
	"body_too_large":       "limits.maxBodyBytes" + InRoute,
	"rate_limited":         "limits.rate" + InRoute + ", or gateway/config/edge",
	"overloaded":           "limits.maxConcurrent" + InRoute + ", maxConcurrent or adaptiveConcurrency" + InCluster + ", or gateway/config/edge",
	"too_many_connections": "limits.maxLongLived" + InRoute + ", maxLongLived" + InCluster + ", or gateway/config/edge",

	"no_destination":         "destinations" + InCluster + ", or its announced instances",
	"no_healthy_destination": "backends" + InRoute + ", or destinations and health" + InCluster,
	"circuit_open":           "resilience.circuitBreaker" + InCluster + "; agent clusters reset-breaker closes it",
	"tunnel_disconnected":    "hold" + InRoute,
	"bad_response":           "the scheme of the destination, and http2" + InCluster,
	"connect_timeout":        "connect" + inTimeouts,
	"timeout":                "timeout" + InRoute + ", or in gateway/config/timeouts",
	"response_broken":        "idleTimeout" + InRoute + ", if the backend was silent",
	"client_gone":            "none; the client closed the connection",
	"forward_auth_refused":   "the rules of the service in forwardAuth" + InRoute,
	"deadline_exceeded":      "none; the client sets the deadline with grpc-timeout",
}

// Owners are the ids of the objects that served a request. Each may be "".
type Owners struct{ Route, Cluster, Tenant string }

// Setting names the settings that govern an error code. specific is used instead, unless it is "".
func Setting(code, specific string, o Owners) string {
	ids := strings.NewReplacer("{route}", cmp.Or(o.Route, "ROUTE"), "{cluster}", cmp.Or(o.Cluster, "CLUSTER"), "{tenant}", cmp.Or(o.Tenant, "TENANT"))
	return ids.Replace(cmp.Or(specific, settings[code], client))
}
