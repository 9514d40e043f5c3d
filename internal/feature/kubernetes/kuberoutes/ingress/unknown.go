package ingress

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// unsupported matches the annotations in the source of ingress-nginx that we lack, and without which a request could
	// get further. hostWide is the one that applies to all paths of a host.
	unsupported = regexp.MustCompile(`^(?:ssl-passthrough|enable-modsecurity|enable-owasp-core-rules|modsecurity-snippet|stream-snippet|auth-proxy-set-headers|custom-headers)$`)
	hostWide    = "ssl-passthrough"
	// controllers matches the domains of other controllers' annotations, and restricting those of their names that could
	// restrict access.
	controllers = regexp.MustCompile(`(?:^|\.)(?:ingress\.kubernetes\.io|nginx\.(?:org|com)|haproxy\.(?:org|com)|haproxy-ingress\.github\.io|konghq\.com|projectcontour\.io|apisix\.apache\.org)$`)
	restricting = regexp.MustCompile(`auth|allow|deny|white|black|block|source|cidr|snippet|middleware|plugin|polic|waf|security|jwt|oidc|options|` +
		`internal|private|^methods$|^headers\.|^conditions\.|^actions\.|client-(?:ca|crt|cert)|mtls|passthrough`)
)

// unknown handles an annotation that was not read. Those of tools such as Helm and cert-manager are not for a controller.
func (a *annotations) unknown(annotation string) {
	domain, name, _ := strings.Cut(annotation, "/")
	value := strings.ToLower(strings.TrimSpace(a.rest[annotation]))
	isTrue, notBoolean := strconv.ParseBool(value)
	_, translated := a.Metadata.Annotations[prefix+name]
	switch ours := domain+"/" == prefix; {
	case ours && unsupported.MatchString(name) && (isTrue || notBoolean != nil):
		a.settings.closesHosts = a.settings.closesHosts || name == hostWide
		a.close("the annotation %s is not supported, and could restrict access; remove it, or replace it", annotation)
	case ours:
		a.warn(reasonIgnored, "the annotation %s is not supported, and has no effect", annotation)
	case a.confine(annotation, value):
	case !controllers.MatchString(domain) || translated:
	case restricting.MatchString(name) || name == "scheme" && value == "internal":
		a.close("the annotation %s is for another controller, and could restrict access; remove it, or replace it", annotation)
	default:
		a.warn(reasonIgnored, "the annotation %s is for another controller, and has no effect", annotation)
	}
}

// confine applies an annotation of another controller that selects schemes or listeners. It returns false for any other.
func (a *annotations) confine(annotation, value string) bool {
	has := func(names ...string) bool {
		return slices.ContainsFunc(words(value), func(word string) bool { return slices.Contains(names, word) })
	}
	var plain, secure bool
	switch annotation {
	case "kubernetes.io/ingress.allow-http":
		plain, secure = !has("false", "f", "0"), true
	case "traefik.ingress.kubernetes.io/router.tls":
		plain, secure = !has("true"), true
	case "traefik.ingress.kubernetes.io/router.entrypoints", "traefik.ingress.kubernetes.io/frontend-entry-points":
		plain, secure = has("web", "http") || value == "", has("websecure", "https")
	case "konghq.com/protocols":
		plain, secure = has("http", "grpc"), has("https", "grpcs")
	case "nginx.org/listen-ports", "nginx.org/listen-ports-ssl":
		plain = has("80", "443")
	default:
		return false
	}
	if !plain && !secure {
		a.close("the annotation %s keeps it off the public listeners of another controller; remove it, or use the class of an internal installation", annotation)
	}
	a.settings.forceHTTPS = a.settings.forceHTTPS || !plain
	return true
}
