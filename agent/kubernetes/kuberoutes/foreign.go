package kuberoutes

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/internal/base/xslices"
)

// ReasonUnprotected is the reason of an event about a route that is served without another controller's restriction.
const ReasonUnprotected = "RestrictionIgnored"

var (
	// controllers matches the domains of other controllers' annotations. restricting matches the annotation names that could
	// restrict access.
	controllers = regexp.MustCompile(`(?:^|\.)(?:ingress\.kubernetes\.io|nginx\.(?:org|com)|haproxy\.(?:org|com)|haproxy-ingress\.github\.io|konghq\.com|projectcontour\.io|apisix\.apache\.org)$`)
	restricting = regexp.MustCompile(`auth|allow|deny|white|black|block|source|cidr|snippet|middleware|plugin|polic|waf|security|jwt|oidc|options|` +
		`internal|private|^methods$|^headers\.|^conditions\.|^actions\.|client-(?:ca|crt|cert)|mtls|passthrough`)
	// internalBalancer matches NAME=VALUE of the annotations with which clouds keep a load balancer off the internet. It
	// also decides that our own Service is internal, so it must not match others, such as Hetzner's use-private-ip.
	internalBalancer = regexp.MustCompile(`(?i)(?:load-?balancer-(?:internal|internal-vpc|private)|internal-load-balancer|oraclecloud\.com/internal|hetzner\.cloud/disable-public-network)=(?:true|t|1|yes|0\.0\.0\.0/0)$|` +
		`load-?balancer-(?:scheme|type|network|address-type|cloud-provider-ip-type)=(?:internal|intranet|private)$|loadbalancer-internal-subnetid=.`)
)

// ForController reports whether an annotation is for another controller, and not for a tool such as Helm.
func ForController(annotation string) bool {
	domain, _, _ := strings.Cut(annotation, "/")
	return controllers.MatchString(domain)
}

// Restricts reports whether an annotation could restrict access with another controller. value is in lower case.
func Restricts(annotation, value string) bool {
	if plain, _, selects := Schemes(annotation, value); selects {
		return !plain
	}
	_, name, _ := strings.Cut(annotation, "/")
	return ForController(annotation) && (restricting.MatchString(name) || (name == "scheme" && value == "internal"))
}

// Schemes reports whether another controller would serve a route on its public listeners for HTTP and for HTTPS, if the
// annotation selects schemes or listeners. value is in lower case.
func Schemes(annotation, value string) (plain, secure, selects bool) {
	has := func(names ...string) bool {
		return slices.ContainsFunc(strings.Fields(strings.ReplaceAll(value, ",", " ")), func(word string) bool { return slices.Contains(names, word) })
	}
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
		return false, false, false
	}
	return plain, secure, true
}

// InternalBy returns the annotation that asks for an internal load balancer, or "".
func InternalBy(annotations map[string]string) string {
	if annotations["service.beta.kubernetes.io/aws-load-balancer-scheme"] == "internet-facing" { // it overrides the older annotation
		return ""
	}
	for name, value := range xslices.ByKey(annotations) {
		if internalBalancer.MatchString(name + "=" + strings.TrimSpace(value)) {
			return name
		}
	}
	return ""
}
