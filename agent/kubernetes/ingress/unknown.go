package ingress

import (
	"regexp"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
)

var (
	// unsupported matches the annotations in the source of ingress-nginx that we lack, and without which a request could
	// get further. hostWide is the one that applies to all paths of a host.
	unsupported = regexp.MustCompile(`^(?:ssl-passthrough|enable-modsecurity|enable-owasp-core-rules|modsecurity-snippet|stream-snippet|auth-proxy-set-headers|custom-headers)$`)
	hostWide    = "ssl-passthrough"
)

// unknown handles an annotation that was not read. The annotations of tools such as Helm and cert-manager are not for a controller.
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
		a.ignore("the annotation %s is not supported, and has no effect", annotation)
	case a.confine(annotation, value):
	case !kuberoutes.ForController(annotation) || translated:
	case kuberoutes.Restricts(annotation, value):
		a.close("the annotation %s is for another controller, and could restrict access; remove it, or replace it", annotation)
	default:
		a.ignore("the annotation %s is for another controller, and has no effect", annotation)
	}
}

// confine applies an annotation of another controller that selects schemes or listeners. It returns false for any other.
func (a *annotations) confine(annotation, value string) bool {
	plain, secure, selects := kuberoutes.Schemes(annotation, value)
	if !selects {
		return false
	}
	if !plain && !secure {
		a.close("the annotation %s keeps it off the public listeners of another controller; remove it, or use the class of an internal installation", annotation)
	}
	a.settings.forceHTTPS = a.settings.forceHTTPS || !plain
	return true
}
