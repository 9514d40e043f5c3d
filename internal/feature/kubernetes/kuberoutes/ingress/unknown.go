package ingress

import (
	"regexp"
	"strings"
)

var (
	// harmless matches the unsupported annotations of ingress-nginx without which a request gets no further than with them.
	harmless = regexp.MustCompile(`^(?:proxy-(?:buffer|max-temp|busy-buffers|request-buffering|connect-timeout|next-upstream|http-version|cookie-|redirect-).*|` +
		`client-body-buffer-size|session-cookie-.*|affinity-.*|upstream-hash-by.*|load-balance|service-upstream|connection-proxy-header|` +
		`limit-(?:rps|rpm|connections|rate.*|burst-multiplier|whitelist|allowlist)|enable-(?:access-log|rewrite-log|opentelemetry|opentracing|global-auth)|` +
		`opentelemetry-.*|auth-(?:cache-.*|keepalive.*|realm|always-set-cookie|signin.*|response-headers)|satisfy|app-root|from-to-www-redirect|server-alias|` +
		`custom-http-errors|default-backend|mirror-.*|preserve-trailing-slash|use-port-in-redirects|http2-push-preload|proxy-ssl-.*)$`)
	// hostWide matches those that apply to all paths of a host, also in other Ingresses.
	hostWide = regexp.MustCompile(`^(?:server-snippet|auth-tls-.*|ssl-passthrough)$`)

	// controllers matches the domains of other controllers' annotations, and restricting those of their names that could
	// restrict access.
	controllers = regexp.MustCompile(`(?:^|\.)(?:ingress\.kubernetes\.io|nginx\.(?:org|com)|haproxy\.(?:org|com)|haproxy-ingress\.github\.io|konghq\.com|projectcontour\.io|apisix\.apache\.org)$`)
	restricting = regexp.MustCompile(`auth|allow|deny|white|black|block|source|cidr|snippet|middleware|plugin|polic|waf|security|jwt|oidc|options`)
)

// unknown handles an annotation that was not read. Those of tools such as Helm and cert-manager are not for a controller.
func (a *annotations) unknown(annotation string) {
	domain, name, _ := strings.Cut(annotation, "/")
	_, translated := a.Metadata.Annotations[prefix+name]
	switch ours := domain+"/" == prefix; {
	case ours && !harmless.MatchString(name) && !strings.EqualFold(a.rest[annotation], "false"):
		a.settings.closesHosts = a.settings.closesHosts || hostWide.MatchString(name)
		a.close("the annotation %s is not supported, and could restrict access; remove it, or replace it", annotation)
	case ours:
		a.warn(reasonIgnored, "the annotation %s is not supported, and has no effect", annotation)
	case !controllers.MatchString(domain) || translated:
	case restricting.MatchString(name):
		a.close("the annotation %s is for another controller, and could restrict access; remove it, or replace it", annotation)
	default:
		a.warn(reasonIgnored, "the annotation %s is for another controller, and has no effect", annotation)
	}
}
